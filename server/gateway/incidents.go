package gateway

import (
	"context"
	"fmt"
	"strings"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"zebu/internal/monitor/journal"
	"zebu/proto"
)

// JournalOptions says how a [Server] records slow calls, and the clients of leases. The zero value
// records nothing.
type JournalOptions struct {
	Journal   *journal.Journal
	SlowAfter time.Duration // 0 means that no call is slow
	// Explain returns the stages of a call that has just ended.
	Explain func(took time.Duration, writes bool) []journal.Stage
}

// recordCall records a unary call that was slow or too large, or has granted a lease. since is the
// time of its start, after processStart.
func (s *Server) recordCall(
	ctx context.Context, fullMethod string, since time.Duration, request, response any, err error,
) {
	if a, ok := response.(*answer); ok {
		response = a.message
	}
	if granted, ok := response.(*pb.LeaseGrantResponse); ok && granted != nil {
		s.recordGrant(ctx, granted)
	}
	if err != nil {
		s.recordTooLarge(ctx, fullMethod, request, err)
	}
	limit, took := s.JournalOptions.SlowAfter, time.Since(processStart)-since
	if limit <= 0 || took < limit || mayTakeLong(fullMethod) {
		return
	}
	client := clientOf(ctx)
	s.JournalOptions.Journal.RecordFunc(journal.SlowRequest, client, func() journal.Event {
		method := fullMethod[strings.LastIndexByte(fullMethod, '/')+1:]
		what, keys := describeRequest(request)
		failure, users := "", s.usersOf(ctx)
		if err != nil {
			failure = status.Convert(err).Message()
		}
		writes := auditedMethods[method] && !onlyReads(request)
		in := journal.Slow("etcd "+method+what+" from "+journal.Who(client, users), failure,
			s.JournalOptions.Explain(took, writes))
		in.Etcd, in.Users, in.Paths, in.Facts["operation"] = true, users, keys, method
		return in
	})
}

// mayTakeLong reports whether a method waits for other clients, as a lock does, or maintains the
// whole store.
func mayTakeLong(fullMethod string) bool {
	return !strings.HasPrefix(fullMethod, "/etcdserverpb.") ||
		strings.HasPrefix(fullMethod, "/etcdserverpb.Maintenance/") ||
		fullMethod == "/etcdserverpb.KV/Compact"
}

func (s *Server) recordGrant(ctx context.Context, granted *pb.LeaseGrantResponse) {
	client := clientOf(ctx)
	s.JournalOptions.Journal.RecordFunc(journal.Lease, client, func() journal.Event {
		users := s.usersOf(ctx)
		return journal.Event{
			Text: fmt.Sprintf("lease %016x with a TTL of %d s granted to %s",
				uint64(granted.ID), granted.TTL, journal.Who(client, users)),
			Etcd:    true,
			Session: proto.SessionID(granted.ID).String(),
			Users:   users,
		}
	})
}

// clientOf returns the address of a call's client, with the port if that is known.
func clientOf(ctx context.Context) string {
	if p, ok := peer.FromContext(ctx); ok && p.Addr.Network() == "tcp" {
		return p.Addr.String()
	}
	if ip := callerOf(ctx).IP; ip != "" {
		return ip
	}
	return "local"
}

// identifyTimeout is how long an answer waits for the name in an event. A server that does not
// know a token yet asks its leader, and may have none.
const identifyTimeout = 20 * time.Millisecond

// usersOf returns the name in the client's certificate, and the name of its user.
func (s *Server) usersOf(ctx context.Context) (users []string) {
	name := callerOf(ctx).User
	if name != "" {
		users = append(users, name)
	}
	// The call may have ended because its context has.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), identifyTimeout)
	defer cancel()
	known, err := s.identify(ctx)
	if err == nil && known.user != "" && known.user != name {
		users = append(users, known.user)
	}
	return users
}

// describeRequest returns the keys of a request, and a text for them that begins with a space. For
// a transaction, it takes those of its first comparison or operation.
func describeRequest(request any) (text string, keys []string) {
	if txn, ok := request.(*pb.TxnRequest); ok {
		request = firstOperand(txn)
	}
	named, ok := request.(interface{ GetKey() []byte })
	if !ok {
		return "", nil
	}
	key := string(named.GetKey())
	text = " " + journal.Quote(key)
	if r, ok := request.(interface{ GetRangeEnd() []byte }); ok && len(r.GetRangeEnd()) > 0 {
		text += " up to " + journal.Quote(string(r.GetRangeEnd()))
	}
	if put, ok := request.(*pb.PutRequest); ok && len(put.GetValue()) >= 10<<10 {
		text += fmt.Sprintf(" (%d KiB)", len(put.GetValue())>>10)
	}
	return text, []string{key}
}

func firstOperand(txn *pb.TxnRequest) any {
	if len(txn.Compare) > 0 {
		return txn.Compare[0]
	}
	if len(txn.Success) == 0 {
		return nil
	}
	switch op := txn.Success[0].GetRequest().(type) {
	case *pb.RequestOp_RequestRange:
		return op.RequestRange
	case *pb.RequestOp_RequestPut:
		return op.RequestPut
	case *pb.RequestOp_RequestDeleteRange:
		return op.RequestDeleteRange
	}
	return nil
}
