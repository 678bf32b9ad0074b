package gateway_test

import (
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/server/admission"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// A write whose response is refused has been executed, so its error must not invite a retry.
func TestCallsWithoutMemoryFailAndLeakNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 1 << 20
		s := startInside(t, newNode(t, gatewaytest.Options{}), gateway.Options{MaxUnread: limit})
		kv, ctx := pb.NewKVClient(s.dial(t)), t.Context()
		put := &pb.PutRequest{Key: []byte("b"), Value: make([]byte, limit/8), PrevKv: true}
		must.Get(kv.Put(ctx, put))(t)
		must.Get(kv.Put(ctx, &pb.PutRequest{Key: []byte("c"), Value: make([]byte, limit)}))(t)
		for range 2 {
			_, err := kv.Range(ctx, &pb.RangeRequest{Key: put.Key, RangeEnd: []byte{0}})
			require.Equal(t, codes.ResourceExhausted, status.Code(err), "%v", err)
			release := s.OccupyMemory(limit - limit/16)
			time.AfterFunc(time.Minute, s.RefuseWaiting)
			_, err = kv.Range(ctx, &pb.RangeRequest{Key: put.Key})
			require.ErrorIs(t, err, rpctypes.ErrGRPCRequestTooManyRequests)
			time.AfterFunc(time.Minute, s.RefuseWaiting)
			require.Equal(t, codes.FailedPrecondition, status.Code(errorOf(kv.Put(ctx, put))))
			time.AfterFunc(time.Minute, release)
			require.Equal(t, limit/8, len(must.Get(kv.Put(ctx, put))(t).PrevKv.Value))
			s.awaitNothingUnread(t)
		}
	})
}

func TestRangesOfABusyClientReturnTheirTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, node := startWithTurns(t)
		kv, key, began := pb.NewKVClient(s.dial(t)), []byte("k"), time.Now()
		put := &pb.PutRequest{Key: key, Value: make([]byte, admission.CheapRead)}
		must.Get(kv.Put(t.Context(), put))(t)
		node.turns.MarkBusy(<-node.writers)
		for revision := range int64(8) {
			r := &pb.RangeRequest{Key: key, RangeEnd: []byte{0}, Revision: revision}
			require.Equal(t, revision > 2, errorOf(kv.Range(t.Context(), r)) != nil)
		}
		require.Zero(t, time.Since(began), "the wait for turns")
	})
}

// exhaustedListener lacks a file descriptor for two of three attempts.
type exhaustedListener struct {
	net.Listener
	attempts int
}

func (l *exhaustedListener) Accept() (net.Conn, error) {
	l.attempts++
	if l.attempts%3 != 0 {
		return nil, &net.OpError{Op: "accept", Err: syscall.EMFILE}
	}
	return l.Listener.Accept()
}

func TestFailedAcceptIsRetried(t *testing.T) {
	s := startInside(t, newNode(t, gatewaytest.Options{}), gateway.Options{})
	l := new(exhaustedListener)
	l.Listener, s.inside = gateway.ListenInside()
	go func() { _ = s.Serve(l) }()
	for range 2 {
		must.Get(pb.NewKVClient(s.dial(t)).Put(testContext(t), &pb.PutRequest{Key: []byte("k")}))(t)
	}
}
