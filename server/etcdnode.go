package server

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"zebu/internal/data/datadir"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/status"
)

// The methods in this file implement gateway.Node.

// etcdCall is a call from package gateway. Calls are reused.
type etcdCall struct {
	replica.Call
	done    chan struct{} // gets a token when the call has been answered
	timeout *time.Timer   // stops the call after requestTimeout
}

var etcdCalls = sync.Pool{New: func() any {
	return &etcdCall{done: make(chan struct{}, 1), timeout: time.NewTimer(requestTimeout)}
}}

// requestTimeout is how long a call waits for the ensemble. It is the timeout of etcd with default
// settings.
const requestTimeout = 7 * time.Second

// retryPause is the time between two attempts of a call while some servers do not know the new
// leader yet. Other waits poll at this interval too.
const retryPause = 5 * time.Millisecond

// call sends a call to the loop and returns the answer. While there is no leader, it tries again,
// as etcd does, until ctx ends or requestTimeout has passed. That is safe for a mutation too,
// because without a leader it has not been accepted.
//
// It also tries again if the leader has changed during the call. A mutation or a reconfiguration is
// not repeated in that case, because it may have been committed.
func (s *Server) call(ctx context.Context, asked replica.Call) (replica.Call, error) {
	c := etcdCalls.Get().(*etcdCall)
	c.timeout.Reset(requestTimeout)
	for {
		begun := s.service.started()
		c.Call = asked
		answered, err := s.callOnce(ctx, c)
		if !answered {
			return replica.Call{}, err // the loop may still use c
		}
		if err != mvcc.ErrNoLeader && (err != mvcc.ErrFenced || asked.Kind == replica.Propose || asked.Kind == replica.Reconfigure) {
			answer := c.Call
			c.timeout.Stop()
			c.Call = replica.Call{}
			etcdCalls.Put(c)
			return answer, err
		}
		select {
		case <-begun:
			select {
			case <-time.After(retryPause):
			case <-ctx.Done():
				return replica.Call{}, ctx.Err()
			}
		case <-ctx.Done():
			return replica.Call{}, ctx.Err()
		case <-c.timeout.C:
			return replica.Call{}, rpctypes.ErrGRPCTimeout
		case <-s.stopped:
			return replica.Call{}, errStopped
		}
	}
}

// callOnce sends a call to the loop once and waits for the answer. answered is false if there was
// none.
func (s *Server) callOnce(ctx context.Context, c *etcdCall) (answered bool, err error) {
	if s.Stalled() {
		return false, errStalled
	}
	c.Handle = c
	if !s.loop.in.push([]item{{kind: itemCall, call: c}}) {
		return false, errStopped
	}
	select {
	case <-c.done:
		return true, c.Err
	case <-ctx.Done():
		return false, ctx.Err()
	case <-c.timeout.C:
		return false, rpctypes.ErrGRPCTimeout
	case <-s.stopped:
		return false, errStopped
	}
}

var errStopped = grpcstatus.Error(codes.Unavailable, "etcdserver: server stopped")

// answerCalls wakes the callers whose calls have been answered.
func (s *Server) answerCalls() {
	if counts := s.rep.LeaseCounts(); counts != *s.leases.Load() {
		s.leases.Store(&counts)
	}
	for _, c := range s.rep.TakeCalls() {
		if e, ok := c.Handle.(*etcdCall); ok {
			e.done <- struct{}{}
		}
	}
}

// Propose proposes a mutation to the leader and waits until this server has applied it.
func (s *Server) Propose(ctx context.Context, r mvcc.Record) (mvcc.Result, error) {
	if err := s.etcd.committer.requireRoom(r.Request); err != nil {
		return mvcc.Result{}, err
	}
	n := min(int64(r.Request.Size())+callBytes, maxProposedBytes)
	if err := s.etcd.proposals.acquire(ctx, n); err != nil {
		return mvcc.Result{}, err
	}
	defer s.etcd.proposals.release(n)
	if grant, ok := r.Request.(*pb.LeaseGrantRequest); ok {
		complete := func(store *mvcc.Store) {
			store.CompleteGrant(grant, datadir.MinLeaseTTL, rand.Uint64()) //nolint:gosec // an id, no secret
		}
		// If there is no state yet, there will be one when the call has waited for a leader.
		if !s.Read(complete) {
			complete(&mvcc.Store{})
		}
	}
	b, err := r.Encode()
	if err != nil {
		return mvcc.Result{}, err
	}
	c, err := s.call(ctx, replica.Call{Kind: replica.Propose, Record: b})
	return c.Result, err
}

// ReadPoint returns when this server has applied everything that was committed before the call.
func (s *Server) ReadPoint(ctx context.Context) error {
	if s.ensemble == nil {
		return nil // a standalone server acknowledges nothing before it has applied it
	}
	_, err := s.call(ctx, replica.Call{Kind: replica.ReadPoint})
	return err
}

// Read calls f with the keys. It returns false and does not call f if this server has no key space,
// has closed it, or must not serve it.
func (s *Server) Read(f func(*mvcc.Store)) bool { return !s.keysDiffer() && s.ReadUsers(f) }

// ReadUsers is like Read, but also works while the keys differ from those of other members. Their
// users and roles still protect the server. f must look at nothing else.
func (s *Server) ReadUsers(f func(*mvcc.Store)) bool {
	s.state.RLock()
	defer s.state.RUnlock()
	store := s.rep.Etcd()
	if store == nil || s.etcd.closing {
		return false
	}
	f(store)
	return true
}

// Renew renews a lease. It returns the time to live in seconds.
func (s *Server) Renew(ctx context.Context, id mvcc.LeaseID) (int64, error) {
	c, err := s.call(ctx, replica.Call{Kind: replica.Renew, Lease: id})
	return c.Value, err
}

// Remaining returns how many seconds a lease has left.
func (s *Server) Remaining(ctx context.Context, id mvcc.LeaseID) (int64, error) {
	c, err := s.call(ctx, replica.Call{Kind: replica.Remaining, Lease: id})
	return c.Value, err
}

// Term returns the current epoch and its leader.
func (s *Server) Term() (proto.Epoch, proto.ServerID) {
	p := s.role.Load()
	switch {
	case p == nil:
		return 1, datadir.StandaloneID
	case !p.serving || p.state == proto.Looking || s.progress.stalled(s.now()):
		return p.current, proto.NoServer
	}
	return p.current, p.leader
}

// Status returns the role of this server and the size of its key space.
func (s *Server) Status() status.Etcd {
	var size int64
	if s.etcd != nil {
		size = s.etcdSize.get(func() int64 { return vfs.DiskUsage(s.etcd.root) })
	}
	st := status.Etcd{ServerID: datadir.StandaloneID, Quota: max(0, s.cfg.Etcd.Quota), Serving: !s.ending.Load()}
	if s.cfg.Etcd.Quota == 0 {
		st.Quota = mvcc.DefaultQuota
	}
	st.Epoch, st.Leader = s.Term()
	st.KeysDiffer = s.keysDiffer()
	if p := s.role.Load(); p != nil {
		st.ServerID, st.Config = s.cfg.Quorum.ServerID, p.config
		st.Serving, st.Observer = p.serving && st.Leader != proto.NoServer, p.mode == status.Observer
	}
	readable := s.lockForReport()
	st.Serving = st.Serving && readable && !s.Stalled()
	if !readable {
		return st
	}
	defer s.state.RUnlock()
	st.Applied = s.rep.Applied()
	st.Proposed = max(proto.Zxid(s.proposed.Load()), st.Applied)
	if store := s.rep.Etcd(); store != nil && !s.etcd.closing {
		st.InUse = store.Size()
		st.Size = max(size, st.InUse, 1) // clients divide by it
		st.Leases = store.NumLeases()
		counts := s.leases.Load()
		st.LeasesGranted, st.LeasesRevoked, st.LeasesRenewed = counts.Granted, counts.Revoked, counts.Renewed
		st.Revision, st.Compact = store.Revision(), store.Compacted()
		s.watchMu.Lock()
		st.Watches = s.rep.EtcdHub().Watches()
		s.watchMu.Unlock()
	}
	return st
}

// Members returns the committed configuration of the ensemble.
func (s *Server) Members() *quorum.Config {
	if p := s.role.Load(); p != nil && p.config != nil {
		return p.config
	}
	return &s.cfg.Quorum.Config
}

// SetEtcdURL sets the client URL of the etcd API, which the other servers learn. It must be called
// before [Server.Run].
func (s *Server) SetEtcdURL(url string) {
	if s.ensemble != nil {
		s.ensemble.m.SetClientURL(url)
	}
}

// EtcdURLs asks the leader for the client URLs of the etcd API. The result contains the servers
// that have sent theirs to the leader.
func (s *Server) EtcdURLs(ctx context.Context) (map[proto.ServerID]string, error) {
	if s.ensemble == nil {
		return nil, nil
	}
	c, err := s.call(ctx, replica.Call{Kind: replica.ClientURLs})
	return replica.ParseClientURLs(c.URLs), err
}

// Reconfigure changes the members of the ensemble. The arguments have the format of ZooKeeper's
// reconfig. It returns the new configuration.
func (s *Server) Reconfigure(ctx context.Context, joining, leaving string) (string, error) {
	if s.ensemble == nil {
		return "", grpcstatus.Error(codes.Unimplemented,
			"zebu: a standalone server cannot be reconfigured")
	}
	c, err := s.call(ctx, replica.Call{Kind: replica.Reconfigure, Joining: joining, Leaving: leaving})
	if err != nil {
		return "", err
	}
	switch c.Code {
	case proto.OK:
		return c.Config, nil
	case proto.ErrReconfigDisabled:
		return "", grpcstatus.Error(codes.FailedPrecondition, "zebu: reconfigEnabled is false on the leader")
	case proto.ErrNewConfigNoQuorum:
		return "", rpctypes.ErrGRPCUnhealthy
	case proto.ErrReconfigInProgress:
		return "", grpcstatus.Error(codes.Unavailable,
			"zebu: another reconfiguration is in progress")
	}
	return "", grpcstatus.Errorf(codes.InvalidArgument, "zebu: reconfig: %v", c.Code)
}

var errSnapshotIncomplete = grpcstatus.Error(codes.FailedPrecondition, "etcdserver: this member "+
	"has no leader, and a snapshot could lack writes of its log. Save it with 'zebu backup', or "+
	"continue with 'zebu recover' or --force-new-cluster; see docs/recovery.md")

// lacksLoggedWrites reports whether the key space may lack writes that this member has or had in
// its log. The caller holds the state lock.
func (s *Server) lacksLoggedWrites() bool {
	role := s.role.Load()
	switch {
	case s.rep.EtcdWaiting() > 0:
		return true
	case role == nil, role.serving && role.state != proto.Looking:
		return false
	}
	// Between two elections, the log may be ahead of the state. An empty member may have lost both.
	return role.state != proto.Looking || s.rep.Applied() == 0
}

// Snapshot returns a view of the key space in its current state.
func (s *Server) Snapshot(ctx context.Context) (mvcc.View, error) {
	if s.keysDiffer() {
		return nil, mvcc.ErrKeysDiffer
	}
	views := make(chan mvcc.View)
	s.state.Lock()
	p := s.etcd.space
	if p == nil || s.etcd.closing {
		s.state.Unlock()
		return nil, mvcc.ErrNoLeader
	}
	if s.lacksLoggedWrites() {
		s.state.Unlock()
		return nil, errSnapshotIncomplete
	}
	s.etcd.commitThen(takeAll(p.store.ForceTake), func() {
		v := p.backend.View()
		select {
		case views <- v:
		case <-ctx.Done():
			v.Close()
		case <-s.stopped:
			v.Close()
		}
	})
	s.state.Unlock()
	select {
	case v := <-views:
		return v, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-s.etcd.committer.ended:
		return nil, errStopped
	case <-s.stopped:
		return nil, errStopped
	}
}

// Defragment returns unused disk space to the file system, including that of the last compaction.
func (s *Server) Defragment(ctx context.Context) error {
	s.state.RLock()
	p := s.etcd.space
	if p == nil || s.etcd.closing {
		s.state.RUnlock()
		return mvcc.ErrNoLeader
	}
	release := p.backend.Retain()
	s.state.RUnlock()
	defer release()
	if err := p.backend.CheckRoom(0); err != nil {
		return err // there is no room to write the compaction either
	}
	if err := s.etcd.finishCompaction(ctx, 0); err != nil {
		return err
	}
	// The latest view keeps everything that has been deleted since it was opened.
	p.backend.Refresh()
	return p.backend.Collect()
}
