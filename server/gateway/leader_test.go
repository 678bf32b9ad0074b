package gateway_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/proto"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// startWithoutLeader runs a gateway whose node has lost its leader. The function waiting returns
// when a call waits for a leader.
func startWithoutLeader(t *testing.T, o gateway.Options) (s *server, waiting func()) {
	s = start(t, gatewaytest.Options{}, o)
	kv := pb.NewKVClient(s.dial(t))
	request := &pb.RangeRequest{Key: []byte("k"), Serializable: true}
	must.Get(kv.Range(clientv3.WithRequireLeader(testContext(t)), request))(t)
	s.node.SetLeader(proto.NoServer)
	return s, func() {
		t.Helper()
		// A call that waits for a leader requests a read index.
		wait.Until(t, "a call waits for a leader", func() bool { return s.node.ReadIndexCalls() > 0 })
	}
}

// TestCallsAwaitLeader makes calls that require a leader during an election. They must be answered
// when there is a leader.
func TestCallsAwaitLeader(t *testing.T) {
	for name, call := range map[string]func(context.Context, *server) error{
		"watch": func(ctx context.Context, s *server) error {
			r := <-s.client(t).Watch(ctx, "k", clientv3.WithCreatedNotify())
			return r.Err()
		},
		"keepalive": func(ctx context.Context, s *server) error {
			stream, err := pb.NewLeaseClient(s.dial(t)).LeaseKeepAlive(ctx)
			if err == nil {
				err = stream.Send(&pb.LeaseKeepAliveRequest{ID: 1})
			}
			if err == nil {
				_, err = stream.Recv()
			}
			return err
		},
		"range": func(ctx context.Context, s *server) error {
			_, err := pb.NewKVClient(s.dial(t)).Range(ctx, &pb.RangeRequest{Key: []byte("k"), Serializable: true})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, waiting := startWithoutLeader(t, gateway.Options{ElectionTimeout: testTimeout})
			answered := make(chan error, 1)
			go func() { answered <- call(clientv3.WithRequireLeader(testContext(t)), s) }()
			waiting()
			select {
			case err := <-answered:
				t.Fatalf("answered without a leader: %v", err)
			default:
			}
			s.node.SetLeader(1)
			assert.NoError(t, <-answered)
		})
	}
}

// TestStopWhileWaitingForLeader stops a server while a watch waits for a leader. The watch must end
// with an error after which clients continue at another server.
func TestStopWhileWaitingForLeader(t *testing.T) {
	s, waiting := startWithoutLeader(t, gateway.Options{ElectionTimeout: testTimeout})
	stream := must.Get(pb.NewWatchClient(s.dial(t)).Watch(clientv3.WithRequireLeader(testContext(t))))(t)
	waiting()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	s.Stop(ctx)
	_, err := stream.Recv()
	assert.Equal(t, codes.Unavailable, status.Code(err))
	assert.NotEqual(t, "etcdserver: no leader", rpctypes.ErrorDesc(err))
	assert.NoError(t, ctx.Err(), "the server waits for the watch")
}

// TestEndCallWaitingForLeader cancels a waiting unary call, or stops its server.
func TestEndCallWaitingForLeader(t *testing.T) {
	for name, want := range map[string]codes.Code{"canceled": codes.Canceled, "stopped": codes.Unavailable} {
		t.Run(name, func(t *testing.T) {
			s, waiting := startWithoutLeader(t, gateway.Options{ElectionTimeout: testTimeout, RequestTimeout: testTimeout})
			ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(testContext(t)))
			defer cancel()
			failed := make(chan error, 1)
			conn := s.dial(t)
			go func() {
				_, err := pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("k")})
				failed <- err
			}()
			waiting()
			if want == codes.Canceled {
				cancel()
				// Otherwise the client might see the end of the server first.
				wait.Until(t, "the call returns", func() bool { return len(failed) > 0 })
			}
			// Stop waits for all calls.
			ending, done := context.WithTimeout(t.Context(), testTimeout/2)
			defer done()
			s.Stop(ending)
			assert.NoError(t, ending.Err(), "the call still waits")
			err := <-failed
			assert.Equal(t, want, status.Code(err), "the call: %v", err)
		})
	}
}

// TestNotJoined calls a server that has had no leader since it started. Clients must continue at
// another server, so the error must not be "no leader", which ends a watch.
func TestNotJoined(t *testing.T) {
	s := start(t, gatewaytest.Options{Leaderless: true}, gateway.Options{ElectionTimeout: 10 * time.Millisecond})
	ctx := testContext(t)
	stream := must.Get(pb.NewWatchClient(s.dial(t)).Watch(clientv3.WithRequireLeader(ctx)))(t)
	_, err := stream.Recv()
	assert.Equal(t, codes.Unavailable, status.Code(err))
	assert.NotEqual(t, "etcdserver: no leader", rpctypes.ErrorDesc(err))
	// Watch returns only when the watch has been created
	time.AfterFunc(100*time.Millisecond, func() { s.node.SetLeader(1) })
	r := <-s.client(t).Watch(clientv3.WithRequireLeader(ctx), "k", clientv3.WithCreatedNotify())
	require.NoError(t, r.Err(), "the client's watch")
	assert.True(t, r.Created, "the client's watch")
}
