// Package gatewaytest provides a server for tests of gateways. It is a complete [gateway.Node], but
// it has no ensemble and keeps everything in memory. Other fakes embed it.
package gatewaytest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/internal/monitor/status"
	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/server/gateway"
)

// The defaults of etcd.
const (
	minTTL           = 2 // seconds
	progressInterval = 10 * time.Minute
	expiredAtOnce    = 500
	compactAtOnce    = 1000
)

// maxQueue is the number of responses in a stream's queue at which the stream is blocked.
const maxQueue = 1000

// Options configures a [Node]. Zero values mean etcd's defaults.
type Options struct {
	ID       proto.ServerID // default 1
	Config   *quorum.Config // the configuration to report; nil: none
	Mvcc     mvcc.Options   // the node sets Authority
	Users    etcdauth.Options
	Progress time.Duration // the time between progress notifications
	// Leaderless makes the node start without a leader. SetLeader sets one.
	Leaderless bool
}

// Node is a server that stores its state in [mvcc.Memory]. One lock guards everything.
type Node struct {
	options Options
	keeper  *etcdauth.Keeper
	started time.Time
	stop    context.CancelFunc
	done    sync.WaitGroup
	wake    chan struct{} // wakes keepTime

	mu      sync.RWMutex
	storage *storage
	store   *mvcc.Store
	hub     *mvcc.Hub
	lessor  *mvcc.Lessor
	zxid    proto.Zxid
	leader  proto.ServerID
	lost    bool
	config  *quorum.Config
	streams map[mvcc.StreamID]*watches
	last    mvcc.StreamID
	changed chan struct{} // closed when a lease changes
	failure error         // why the node can no longer be used

	readPoints atomic.Int64
}

var _ gateway.Node = (*Node)(nil)

// storage allows several goroutines to take views.
type storage struct {
	mu     sync.Mutex
	memory mvcc.Memory
}

func (s *storage) View() mvcc.View {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.memory.View()
}

func (s *storage) commit(b *mvcc.Batch) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.memory.Commit(b)
}

// New makes an empty node, which runs until [Node.Close].
func New(o Options) (*Node, error) {
	if o.ID == 0 {
		o.ID = 1
	}
	if o.Progress == 0 {
		o.Progress = progressInterval
	}
	keeper, err := etcdauth.New(o.Users)
	if err != nil {
		return nil, err
	}
	o.Mvcc.Authority = keeper.Authority
	n := &Node{
		options: o,
		keeper:  keeper,
		started: time.Now(),
		wake:    make(chan struct{}, 1),
		storage: &storage{},
		zxid:    1 << 32,
		leader:  o.ID,
		config:  o.Config,
		streams: map[mvcc.StreamID]*watches{},
		changed: make(chan struct{}),
	}
	if o.Leaderless {
		n.leader = proto.NoServer
	}
	if n.store, err = mvcc.Open(n.storage, o.Mvcc); err != nil {
		return nil, err
	}
	n.hub = mvcc.NewHub(n.store.Revision())
	n.lessor = mvcc.NewLessor(n.now(), nil, 0)
	ctx, stop := context.WithCancel(context.Background())
	n.stop = stop
	n.done.Go(func() { n.keepTime(ctx) })
	return n, nil
}

// Keeper returns the keeper of the node's users.
func (n *Node) Keeper() *etcdauth.Keeper { return n.keeper }

// Close stops the node and ends all its streams.
func (n *Node) Close() {
	n.stop()
	n.done.Wait()
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, w := range n.streams {
		w.end(rpctypes.ErrGRPCStopped)
	}
	n.failure = rpctypes.ErrGRPCStopped
}

func (n *Node) now() proto.Millis { return proto.Millis(time.Since(n.started).Milliseconds()) }

// SetLeader sets the leader. With proto.NoServer there is none, and all proposals and read indexes
// fail.
func (n *Node) SetLeader(id proto.ServerID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.leader = id
}

// SetLost sets whether the node has lost its state and waits for a new one.
func (n *Node) SetLost(lost bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lost = lost
}

// ready returns an error if the node cannot accept proposals or read indexes.
func (n *Node) ready(ctx context.Context) error {
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case n.failure != nil:
		return n.failure
	case n.leader == proto.NoServer, n.lost:
		return rpctypes.ErrGRPCNoLeader
	}
	return nil
}

// Proposer is the part of gateway.Node that [Propose] needs.
type Proposer interface {
	Propose(context.Context, mvcc.Record) (mvcc.Result, *mvcc.Values, error)
}

// Propose makes a write without a gateway. The response has all its values.
func Propose(ctx context.Context, n Proposer, r mvcc.Record) (mvcc.Result, error) {
	result, values, err := n.Propose(ctx, r)
	defer values.Close()
	if err == nil && values != nil {
		err = values.Fill(func(int) error { return nil })
	}
	return result, err
}

// Propose implements gateway.Node.
func (n *Node) Propose(
	ctx context.Context, r mvcc.Record,
) (mvcc.Result, *mvcc.Values, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.ready(ctx); err != nil {
		return mvcc.Result{}, nil, err
	}
	if grant, ok := r.Request.(*pb.LeaseGrantRequest); ok {
		n.store.CompleteGrant(grant, minTTL, rand.Uint64())
	}
	result, values, err := n.apply(r)
	if err != nil {
		values.Close()
		return mvcc.Result{}, nil, err
	}
	return result, values, nil
}

// apply applies a record as a server does after the commit. The caller holds mu, and closes the
// values; records of leases have none.
func (n *Node) apply(r mvcc.Record) (mvcc.Result, *mvcc.Values, error) {
	body, err := r.Encode()
	if err != nil {
		return mvcc.Result{}, nil, err
	}
	n.zxid++
	result, values, err := n.store.StartApply(n.zxid, body)
	if err == nil {
		err = n.publish(result)
	}
	if err != nil {
		n.failure = fmt.Errorf("apply: %w", err)
		return mvcc.Result{}, values, n.failure
	}
	n.noteLease(r, result)
	n.save()
	for n.store.Compacting() {
		n.store.CompactStep(compactAtOnce)
		n.save()
	}
	return result, values, n.catchUp()
}

func (n *Node) publish(result mvcc.Result) error {
	list, err := n.hub.Publish(result.Revision, result.Events, n.store)
	n.enqueue(list)
	return err
}

func (n *Node) save() {
	for b := n.store.TakeBatch(); b != nil; b = n.store.TakeBatch() {
		n.storage.commit(b)
		n.store.BatchCommitted(b)
	}
}

// noteLease updates the expiry times after a change of leases.
func (n *Node) noteLease(r mvcc.Record, result mvcc.Result) {
	if result.Err != nil {
		return
	}
	switch q := r.Request.(type) {
	case *pb.LeaseGrantRequest:
		n.lessor.Granted(n.now(), mvcc.LeaseID(q.ID), q.TTL)
	case *pb.LeaseRevokeRequest:
		n.lessor.Revoked(mvcc.LeaseID(q.ID))
	case *pb.LeaseCheckpointRequest:
		for _, c := range q.Checkpoints {
			n.lessor.Checkpointed(n.now(), mvcc.LeaseID(c.ID), c.Remaining_TTL)
		}
	default:
		return
	}
	close(n.changed)
	n.changed = make(chan struct{})
	n.notify()
}

func (n *Node) notify() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// keepTime revokes expired leases and sends progress notifications.
func (n *Node) keepTime(ctx context.Context) {
	progress := time.NewTicker(n.options.Progress)
	defer progress.Stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-progress.C:
			n.mu.Lock()
			n.enqueue(n.hub.ProgressTick())
			n.mu.Unlock()
		case <-n.wake:
			timer.Reset(n.tick())
		case <-timer.C:
			timer.Reset(n.tick())
		}
	}
}

// tick revokes expired leases and stores lease checkpoints. It returns the time until the next
// call.
func (n *Node) tick() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, id := range n.lessor.Expired(n.now(), expiredAtOnce) {
		r := mvcc.NewRecord(&pb.LeaseRevokeRequest{ID: int64(id)})
		r.Epoch = n.zxid.Epoch()
		if _, _, err := n.apply(r); err != nil {
			return time.Hour // the node has failed
		}
	}
	if list := n.lessor.Checkpoints(n.now(), expiredAtOnce); len(list) > 0 {
		record := mvcc.NewRecord(&pb.LeaseCheckpointRequest{Checkpoints: list})
		if _, _, err := n.apply(record); err != nil {
			return time.Hour
		}
	}
	next, ok := n.lessor.Next()
	if !ok {
		return time.Hour
	}
	return time.Duration(max(1, next-n.now())) * time.Millisecond
}

// ReadIndex implements gateway.Node.
func (n *Node) ReadIndex(ctx context.Context) error {
	n.readPoints.Add(1)
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.ready(ctx)
}

// ReadIndexCalls returns the number of calls of ReadIndex.
func (n *Node) ReadIndexCalls() int64 { return n.readPoints.Load() }

// Read implements gateway.Node.
func (n *Node) Read(f func(*mvcc.Store)) bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if !n.lost {
		f(n.store)
	}
	return !n.lost
}

// ReadUsers implements gateway.Node.
func (n *Node) ReadUsers(f func(*mvcc.Store)) bool { return n.Read(f) }

// Stalled implements gateway.Node. The node never stalls.
func (n *Node) Stalled() bool { return false }

// Responsive implements gateway.Node.
func (n *Node) Responsive() bool { return true }

// RefusesPuts implements gateway.Node. The node has no disk.
func (n *Node) RefusesPuts() bool { return false }

// CountReads implements gateway.Node. The node has no such metrics.
func (n *Node) CountReads(_, _ int) {}

// Renew implements gateway.Node.
func (n *Node) Renew(ctx context.Context, id mvcc.LeaseID) (int64, error) {
	for {
		n.mu.Lock()
		ttl, outcome := int64(0), mvcc.Missing
		err := n.ready(ctx)
		if err == nil {
			ttl, outcome = n.lessor.Renew(n.now(), id)
		}
		if err == nil && outcome == mvcc.HasCheckpoint {
			list := []*pb.LeaseCheckpoint{{ID: int64(id)}}
			_, _, err = n.apply(mvcc.NewRecord(&pb.LeaseCheckpointRequest{Checkpoints: list}))
		}
		changed := n.changed
		n.mu.Unlock()
		switch {
		case err != nil:
			return 0, err
		case outcome == mvcc.Renewed || outcome == mvcc.Missing:
			n.notify()
			return ttl, nil
		case outcome == mvcc.HasCheckpoint:
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, ctx.Err()
		}
	}
}

// Remaining implements gateway.Node.
func (n *Node) Remaining(ctx context.Context, id mvcc.LeaseID) (int64, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.ready(ctx); err != nil {
		return 0, err
	}
	return n.lessor.Remaining(n.now(), id), nil
}

// Term implements gateway.Node.
func (n *Node) Term() (proto.Epoch, proto.ServerID) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.zxid.Epoch(), n.leader
}

// Status implements gateway.Node.
func (n *Node) Status() status.Etcd {
	n.mu.RLock()
	defer n.mu.RUnlock()
	quota := n.options.Mvcc.Quota
	if quota == 0 {
		quota = mvcc.DefaultQuota
	}
	return status.Etcd{
		ServerID: n.options.ID,
		Leader:   n.leader,
		Serving:  n.leader != proto.NoServer,
		Epoch:    n.zxid.Epoch(),
		Proposed: n.zxid,
		Applied:  n.zxid,
		Config:   n.config,
		Size:     n.store.Size(),
		InUse:    n.store.Size(),
		Quota:    quota,
		Watches:  n.hub.Watches(),
		Leases:   len(n.store.Leases()),
	}
}

// Reconfigure implements gateway.Node. It changes only the reported configuration.
func (n *Node) Reconfigure(ctx context.Context, joining, leaving string) (string, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.ready(ctx); err != nil {
		return "", err
	}
	if n.config == nil {
		return "", errors.New("this server is standalone")
	}
	r := &proto.ReconfigRequest{JoiningServers: []byte(joining), LeavingServers: []byte(leaving)}
	next, err := n.config.Next(r, quorum.Rules{})
	if err != nil {
		return "", err
	}
	n.zxid++
	n.store.Advance(n.zxid)
	next.Version = n.zxid
	n.config = next
	return next.String(), nil
}

// MoveLeader implements gateway.Node. It changes only the reported leader.
func (n *Node) MoveLeader(ctx context.Context, to proto.ServerID) error {
	n.SetLeader(to)
	return ctx.Err()
}

// Snapshot implements gateway.Node.
func (n *Node) Snapshot(ctx context.Context) (mvcc.View, error) {
	return n.storage.View(), ctx.Err()
}

// Defragment implements gateway.Node.
func (n *Node) Defragment(ctx context.Context) error { return ctx.Err() }

// Metrics implements gateway.Node.
func (n *Node) Metrics(w io.Writer) error {
	_, err := io.WriteString(w, "# TYPE test_node gauge\ntest_node 1\n")
	return err
}
