package gateway

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"

	"zebu/internal/sys/sleep"
	"zebu/proto"
	"zebu/server/clientlimit"
)

// unlimitedMethods begin the names of the calls that are never delayed or refused: those that give
// something up, and those that operators and probes need.
var unlimitedMethods = []string{
	"/etcdserverpb.Lease/LeaseRevoke", "/v3lockpb.Lock/Unlock", "/v3electionpb.Election/Resign",
	"/etcdserverpb.Cluster/", "/etcdserverpb.Maintenance/", "/grpc.health.",
}

// limiter returns nil if no rate is limited.
func (s *Server) limiter() *clientlimit.Limiter {
	if s.Limits.HasRates() {
		return s.Limits
	}
	return nil
}

// ratesOf returns the rates of a call's client. Its identity is the user, or else the name in its
// certificate.
func (s *Server) ratesOf(ctx context.Context, l *clientlimit.Limiter) *clientlimit.Client {
	from := callerOf(ctx)
	ids := []proto.ID{{Scheme: "ip", ID: from.IP}}
	if l.HasIdentityRates() {
		// If the token is invalid, the call itself reports that.
		if c, err := s.identify(ctx); err == nil && c.user != "" {
			from.User = c.user
		}
		ids = append(ids, proto.ID{Scheme: "etcd", ID: from.User})
	}
	return l.Client(clientlimit.Who{Addr: from.IP, IDs: ids})
}

// limitUnary returns a handler that applies the limits before it calls handle.
func (s *Server) limitUnary(method string, handle grpc.UnaryHandler) grpc.UnaryHandler {
	l := s.limiter()
	begins := func(prefix string) bool { return strings.HasPrefix(method, prefix) }
	if l == nil || slices.ContainsFunc(unlimitedMethods, begins) {
		return handle
	}
	return func(ctx context.Context, r any) (any, error) {
		rates := s.ratesOf(ctx, l)
		if err := awaitRate(ctx, rates, r, clientlimit.MaxDelay); err != nil {
			return nil, err
		}
		resp, err := handle(ctx, r)
		if err == nil {
			rates.Replied(sizeOf(resp))
		}
		return resp, err
	}
}

// awaitRate waits for the turn of a request, or refuses it.
func awaitRate(
	ctx context.Context, rates *clientlimit.Client, r any, patience time.Duration,
) error {
	operations := 1
	if txn, ok := r.(*pb.TxnRequest); ok {
		operations = max(1, countOperations(txn))
	}
	wait, ok := rates.Admit(operations, sizeOf(r), patience)
	if !ok {
		wait = rates.RefusalDelay()
	}
	for ; wait > 0 && rates.IsCurrent(); wait -= clientlimit.MaxDelay { // the limit may be lifted
		if !sleep.For(ctx, min(wait, clientlimit.MaxDelay)) {
			return ctx.Err()
		}
	}
	if !ok {
		return rpctypes.ErrGRPCRequestTooManyRequests
	}
	return nil
}

// countOperations returns the number of operations in the longer branch of a transaction.
func countOperations(txn *pb.TxnRequest) (longer int) {
	for _, branch := range [][]*pb.RequestOp{txn.Success, txn.Failure} {
		n := 0
		for _, op := range branch {
			if nested := op.GetRequestTxn(); nested != nil {
				n += countOperations(nested)
			} else {
				n++
			}
		}
		longer = max(longer, n)
	}
	return longer
}

// limitStream returns a stream that applies the limits to ranges and to new watches. Keepalives and
// events are not limited.
func (s *Server) limitStream(stream grpc.ServerStream) grpc.ServerStream {
	return &limitedStream{ServerStream: stream, server: s}
}

type limitedStream struct {
	grpc.ServerStream
	server *Server
	// ofRange has the client's rates if the messages that it sends are the reply to a range.
	ofRange atomic.Pointer[clientlimit.Client]
}

// RecvMsg implements grpc.ServerStream. A new watch is only delayed, because an error would end all
// watches of the stream.
func (l *limitedStream) RecvMsg(m any) error {
	if err := l.ServerStream.RecvMsg(m); err != nil {
		return err
	}
	limiter := l.server.limiter() // a limit can begin and end while the stream is open
	if limiter == nil {
		return nil
	}
	switch ctx := l.Context(); r := m.(type) {
	case *pb.RangeRequest:
		l.ofRange.Store(l.server.ratesOf(ctx, limiter))
		return awaitRate(ctx, l.ofRange.Load(), r, clientlimit.MaxDelay)
	case *pb.WatchRequest:
		if r.GetCreateRequest() != nil {
			return awaitRate(ctx, l.server.ratesOf(ctx, limiter), r, clientlimit.NeverRefuse)
		}
	}
	return nil
}

// SendMsg implements grpc.ServerStream.
func (l *limitedStream) SendMsg(m any) error {
	if rates := l.ofRange.Load(); rates != nil {
		message := m
		if a, ok := m.(*answer); ok {
			message = a.message
		}
		rates.Replied(sizeOf(message))
	}
	return l.ServerStream.SendMsg(m)
}
