package gateway

import (
	"context"
	"sync"
	"unicode/utf8"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"zebu/server/gateway/internal/budget"
)

// errStopped ends calls when the server stops. Clients then continue with another server.
var errStopped = rpctypes.ErrGRPCStopped

// checkMetadata checks the metadata of a call, and counts it. It reports whether the client
// requires a leader.
func (s *Server) checkMetadata(
	ctx context.Context, counts *clientVersions,
) (needsLeader bool, err error) {
	if err := s.checkCallOrigin(ctx); err != nil {
		return false, err
	}
	versions := metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataClientAPIVersionKey)
	version := unknownClientVersion
	if len(versions) > 0 {
		version = versions[0]
	}
	if !utf8.ValidString(version) {
		return false, rpctypes.ErrGRPCInvalidClientAPIVersion
	}
	counts.count(version)
	v := metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey)
	return len(v) > 0 && v[0] == rpctypes.MetadataHasLeader, nil
}

// checkCall returns an error if a call must be refused.
func (s *Server) checkCall(ctx context.Context) error {
	needsLeader, err := s.checkMetadata(ctx, &s.calls.metrics.unary)
	if needsLeader && err == nil {
		err = s.awaitLeader(ctx)
	}
	return err
}

func (s *Server) unary(
	ctx context.Context, r any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (resp any, err error) {
	call := s.calls.start(info.FullMethod, r)
	audited := s.startAudit(ctx, info.FullMethod, r)
	if err = s.checkCall(ctx); err == nil {
		resp, err = s.answer(ctx, r, info, audited.wrap(s.limitUnary(info.FullMethod, handle)))
	} else {
		audited.end(r, nil, err)
	}
	call.ended(err)
	s.sampleCall(ctx, info.FullMethod, r, resp)
	s.recordCall(ctx, info.FullMethod, call.since, r, resp, err)
	return resp, err
}

// answer handles a call and reserves memory for its answer.
func (s *Server) answer(
	ctx context.Context, r any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler,
) (any, error) {
	reserved := s.newReservation(ctx).ForCall(sizeOf(r))
	if reserved == nil {
		return handle(ctx, r)
	}
	// Only these services use makeAnswer. Other answers are small or already in memory.
	switch info.Server.(type) {
	case *kvServer, *leaseServer:
		ctx = context.WithValue(ctx, reservationKey{}, reserved)
	}
	resp, err := handle(ctx, r)
	if err != nil {
		reserved.Done()
		return nil, err
	}
	resp, err = sendUnary(ctx, reserved, resp)
	if err == rpctypes.ErrGRPCRequestTooManyRequests && mayWrite(info.FullMethod, r) {
		err = rpctypes.ErrGRPCTimeout // clients take the other error for a write without effect
	}
	return resp, err
}

func (s *Server) stream(
	server any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handle grpc.StreamHandler,
) error {
	call := s.calls.start(info.FullMethod, nil)
	audited := s.startAudit(stream.Context(), info.FullMethod, nil)
	sampled := &sampledStream{
		ServerStream: stream,
		server:       s,
		fullMethod:   info.FullMethod,
		counts:       call.call,
	}
	err := s.handleStream(server, sampled, handle)
	audited.end(nil, nil, err)
	call.ended(err)
	return err
}

// handleStream handles a stream in such a way that the server can end it.
func (s *Server) handleStream(
	server any, stream grpc.ServerStream, handle grpc.StreamHandler,
) error {
	needsLeader, err := s.checkMetadata(stream.Context(), &s.calls.metrics.streams)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(stream.Context())
	defer cancel(nil)
	open := &openStream{
		ServerStream: stream,
		ctx:          ctx,
		cancel:       cancel,
		needsLeader:  needsLeader,
		reserved:     s.newReservation(ctx),
	}
	if _, ok := server.(*leaseServer); ok {
		open.reserved.UseKeepaliveLane()
	}
	sendPlain(ctx)
	if err := s.streams.add(open); err != nil {
		return err
	}
	defer s.streams.remove(open)
	if needsLeader {
		err = s.awaitLeader(ctx)
	}
	if err == nil {
		err = handle(server, s.limitStream(open))
	}
	if stream.Context().Err() == nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// openStream is a stream that the server can end.
type openStream struct {
	grpc.ServerStream
	ctx         context.Context
	cancel      context.CancelCauseFunc
	needsLeader bool
	reserved    *budget.Reservation // always empty; the template for each message's reservation
}

// SendMsg implements grpc.ServerStream. It waits until it can reserve memory for the message,
// unless the message has a reservation already.
func (o *openStream) SendMsg(m any) error {
	if o.reserved == nil {
		return o.ServerStream.SendMsg(m)
	}
	if _, ok := m.(*answer); !ok {
		r := o.reserved.Another(budget.Responses)
		if err := r.Take(o.ctx, r.Cost(sizeOf(m))+budget.Overhead); err != nil {
			return err
		}
		m = &answer{m, r}
	}
	if !o.reserved.IsJSON() { // the message may have no reservation of its own
		o.reserved.Conn().BeginOutput()
		defer o.reserved.Conn().EndOutput()
	}
	return o.ServerStream.SendMsg(m)
}

// Context implements grpc.ServerStream.
func (o *openStream) Context() context.Context { return o.ctx }

// streams is the set of open streams.
type streams struct {
	mu    sync.Mutex
	open  map[*openStream]struct{}
	ended error // if set, the reason why new streams are refused
}

func (s *streams) add(o *openStream) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[*openStream]struct{}{}
	}
	if s.ended == nil {
		s.open[o] = struct{}{}
	}
	return s.ended
}

func (s *streams) remove(o *openStream) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, o)
}

// end ends streams. If leaderless is true, it ends only those that require a leader. Otherwise it
// ends all of them and refuses new ones.
func (s *streams) end(why error, leaderless bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !leaderless {
		s.ended = why
	}
	for o := range s.open {
		if !leaderless || o.needsLeader {
			o.cancel(why)
		}
	}
}
