package gateway

import (
	"cmp"
	"context"
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/admission"
	"zebu/server/etcdmetrics"
)

// ClusterID is the cluster id in the headers of all responses. It is the same for every ensemble,
// because the id must not change when the configuration does. [Options.Membership] can replace it.
const ClusterID = 0x7a656275

// MemberID returns the member id of a server for the etcd API. It is the server id if that is
// positive. It is never 0.
func MemberID(id proto.ServerID) uint64 {
	if id > 0 {
		return uint64(id)
	}
	return uint64(id) ^ 1<<63
}

// serverID is the inverse of MemberID.
func serverID(member uint64) proto.ServerID {
	if id := proto.ServerID(member); id > 0 {
		return id
	}
	return proto.ServerID(member ^ 1<<63)
}

// fill sets all fields of a response header except the revision.
func (s *Server) fill(h *pb.ResponseHeader) {
	epoch, _ := s.Node.Term()
	h.ClusterId, h.MemberId = s.Membership.ClusterID(), s.member
	// A standalone server has epoch 0, but clients of etcd take term 0 for none.
	h.RaftTerm = max(1, uint64(max(0, epoch)))
}

// header returns a response header with the current revision.
func (s *Server) header() *pb.ResponseHeader {
	h := &pb.ResponseHeader{}
	s.fill(h)
	s.Node.Read(func(state *mvcc.Store) { h.Revision = state.Revision() })
	return h
}

// caller identifies the user that sent a request.
type caller struct {
	user     string
	revision uint64
}

func (s *Server) identify(ctx context.Context) (caller, error) {
	user, revision, err := s.Authenticator.Identify(ctx)
	return caller{user, revision}, err
}

// readState calls f with the state. It returns errNoState if the server has no state, and
// errStalled if the server hangs with it.
func (s *Server) readState(f func(*mvcc.Store) error) error {
	var err error
	hasState := s.Node.Read(func(state *mvcc.Store) { err = f(state) })
	switch {
	case hasState:
		return err
	case s.Node.Stalled():
		return errStalled
	case s.Node.Status().KeysDiffer:
		return mvcc.ErrKeysDiffer
	}
	return errNoState
}

// readIfAny calls f with the state if the server has one. It fails only if the server hangs.
func (s *Server) readIfAny(ctx context.Context, f func(*mvcc.Store)) error {
	return s.retryRefused(ctx, func() error {
		hasState := s.Node.Read(f)
		if !hasState && s.Node.Stalled() {
			return errStalled
		}
		return nil
	})
}

// read calls f with the state if the caller has permission for the request.
func (s *Server) read(ctx context.Context, r mvcc.Message, f func(*mvcc.Store) error) error {
	return s.retryRefused(ctx, func() error { return s.readOnce(ctx, r, f) })
}

func (s *Server) readOnce(ctx context.Context, r mvcc.Message, f func(*mvcc.Store) error) error {
	if s.Node.Stalled() {
		return errStalled
	}
	c, err := s.identify(ctx)
	if err != nil {
		return err
	}
	ifPermitted := func(state *mvcc.Store) error {
		if err := s.Authenticator.Permit(state, c.user, c.revision, r); err != nil {
			return err
		}
		return f(state)
	}
	if maySelectMany(r) {
		return s.selectInTurn(ctx, r, ifPermitted)
	}
	return s.readState(ifPermitted)
}

// permit checks the caller's permission for a request that does not read the state.
func (s *Server) permit(ctx context.Context, r mvcc.Message) error {
	err := s.read(ctx, r, func(*mvcc.Store) error { return nil })
	// An operator needs the status and the members just when the keys differ.
	if errors.Is(err, mvcc.ErrKeysDiffer) {
		c, idErr := s.identify(ctx)
		if idErr != nil {
			return idErr
		}
		s.Node.ReadUsers(func(state *mvcc.Store) {
			err = s.Authenticator.Permit(state, c.user, c.revision, r)
		})
	}
	return err
}

// readIndex waits until this server has applied everything that was committed before the call.
func (s *Server) readIndex(ctx context.Context) error {
	return s.retryRefused(ctx, func() error {
		err := s.Node.ReadIndex(ctx)
		if err != nil && !etcdmetrics.IsRepeat(ctx) {
			ctx = etcdmetrics.AsRepeat(ctx)
		}
		return err
	})
}

// timedOut returns etcd's timeout error if the server's own timeout has passed. If the client's
// context ctx has ended, it returns err unchanged.
func timedOut(ctx context.Context, err error) error {
	if err == context.DeadlineExceeded && ctx.Err() == nil {
		return rpctypes.ErrGRPCTimeout
	}
	return err
}

// recordOverhead is roughly the number of bytes that the log adds to a request.
const recordOverhead = 16

// propose proposes a request with the caller's user. The caller's permission is checked when the
// request is applied. The response header contains only the revision; see fill.
func (s *Server) propose(ctx context.Context, request mvcc.Message) (mvcc.Result, error) {
	c, err := s.identify(ctx)
	if err != nil {
		return mvcc.Result{}, err
	}
	if request.Size()+len(c.user)+recordOverhead > s.MaxRequestBytes {
		return mvcc.Result{}, rpctypes.ErrGRPCRequestTooLarge
	}
	record := mvcc.NewRecord(request)
	record.User, record.AuthRevision = c.user, c.revision
	return s.submit(ctx, record)
}

// submit proposes a record. If applying it failed, it returns that error too.
func (s *Server) submit(ctx context.Context, r mvcc.Record) (mvcc.Result, error) {
	if c := s.clientOf(ctx); c != nil {
		ctx = admission.NewContext(ctx, c)
	}
	var result mvcc.Result
	var values *mvcc.Values
	err := s.retryRefused(ctx, func() (err error) {
		result, values, err = s.Node.Propose(ctx, r)
		if err != nil && !etcdmetrics.IsRepeat(ctx) {
			ctx = etcdmetrics.AsRepeat(ctx)
		}
		return err
	})
	defer values.Close()
	if err == nil && values != nil {
		values.LimitReads(ctx.Done())
		err = s.completeResponse(ctx, &result, values)
	}
	return result, cmp.Or(err, result.Err)
}

// checkQuota checks the storage quota before a request is proposed. If the quota is exceeded, it
// raises the alarm NOSPACE for the whole ensemble.
func (s *Server) checkQuota(ctx context.Context, request mvcc.Message) error {
	var err error
	raised := false
	refusal := s.readIfAny(ctx, func(state *mvcc.Store) {
		if err = state.CheckQuota(request); err != nil {
			own := func(a *pb.AlarmMember) bool { return a.MemberID == s.member }
			raised = slices.ContainsFunc(state.Alarms(pb.AlarmType_NOSPACE), own)
		}
	})
	if err == nil || raised {
		return cmp.Or(err, refusal)
	}
	alarm := &pb.AlarmRequest{
		Action:   pb.AlarmRequest_ACTIVATE,
		Alarm:    pb.AlarmType_NOSPACE,
		MemberID: s.member,
	}
	if _, failed := s.submit(ctx, mvcc.NewRecord(alarm)); failed != nil {
		s.Log.Warn("cannot raise the etcd alarm NOSPACE", zap.Error(failed))
	}
	return err
}

// failed logs an error of the storage and returns it. Errors that are meant for clients are not
// logged. Damage becomes Unavailable, so that clients try another member.
func (s *Server) failed(err error) error {
	if _, expected := status.FromError(err); expected {
		return err
	}
	// The call can end while it waits for the disk or for memory.
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return status.FromContextError(err).Err()
	}
	s.Log.Error("etcd read failed", zap.Error(err))
	if errors.Is(err, mvcc.ErrDamaged) {
		return status.Error(codes.Unavailable, "zebu: "+err.Error())
	}
	return err
}
