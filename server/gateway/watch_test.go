package gateway_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc/metadata"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
	"zebu/test/harness/tcpproxy"
)

// TestWatchManyStreams sends the same events to many streams. Some of them are opened later than
// others.
func TestWatchManyStreams(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	c, ctx := s.client(t), testContext(t)
	const streams, events = 20, 200
	var wg sync.WaitGroup
	begin := func(from int64) {
		// The client opens a separate stream for each outgoing metadata.
		ctx := metadata.AppendToOutgoingContext(ctx, "stream", fmt.Sprint(from))
		watching := c.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithRev(2), clientv3.WithCreatedNotify(), clientv3.WithPrevKV())
		<-watching
		wg.Go(func() {
			next := int64(2)
			for r := range watching {
				for _, e := range r.Events {
					wrongPrevious := e.PrevKv != nil && e.PrevKv.ModRevision >= next
					if e.Kv.ModRevision != next || string(e.Kv.Value) != fmt.Sprint(next-2) || wrongPrevious {
						t.Errorf("%v instead of revision %d", e, next)
						return
					}
					next++
				}
				if next == events+2 {
					return
				}
			}
			t.Errorf("the watch ended at %d", next)
		})
	}
	for i := range events {
		if i%(events/streams) == 0 {
			begin(int64(i))
		}
		must.Get(c.Put(ctx, fmt.Sprint("k", i%7), fmt.Sprint(i)))(t)
	}
	wg.Wait()
}

// TestWatchFragments checks that large messages are sent in fragments, which the client combines.
func TestWatchFragments(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{MaxRequestBytes: 1 << 20})
	c, ctx := s.client(t), testContext(t)
	const n = 8
	for i := range n {
		must.Get(c.Put(ctx, fmt.Sprint("k", i), strings.Repeat("x", 1<<19)))(t)
	}
	r := <-c.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithRev(1), clientv3.WithFragment())
	assert.Len(t, r.Events, n, "events in the first response")
}

func TestWatchCompacted(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	c, ctx := s.client(t), testContext(t)
	for i := range 5 {
		must.Get(c.Put(ctx, "k", fmt.Sprint(i)))(t)
	}
	must.Get(c.Compact(ctx, 4))(t)
	r := <-c.Watch(ctx, "k", clientv3.WithRev(3))
	assert.ErrorIs(t, r.Err(), rpctypes.ErrCompacted)
	assert.EqualValues(t, 4, r.CompactRevision)
}

// TestWatchProgress checks the progress notifications of an idle watch, both periodic and requested
// ones.
func TestWatchProgress(t *testing.T) {
	s := start(t, gatewaytest.Options{Progress: 20 * time.Millisecond}, gateway.Options{})
	c, ctx := s.client(t), testContext(t)
	must.Get(c.Put(ctx, "other", ""))(t)
	watching := c.Watch(ctx, "k", clientv3.WithProgressNotify())
	for range 2 {
		r := <-watching
		assert.True(t, r.IsProgressNotify())
		assert.EqualValues(t, 2, r.Header.Revision)
	}
	other := c.Watch(ctx, "x", clientv3.WithCreatedNotify())
	<-other
	require.NoError(t, c.RequestProgress(ctx))
	r := <-other
	assert.True(t, r.IsProgressNotify())
}

// TestWatchResumes closes the connections of a client several times. Its watch must still receive
// all events once and in order.
func TestWatchResumes(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	direct, ctx := s.client(t), testContext(t)
	p := tcpproxy.Start(t, func(ctx context.Context, client net.Conn) {
		tcpproxy.Forward(ctx, client, s.addr)
	})
	c := must.Get(clientv3.New(clientv3.Config{
		Endpoints:   []string{p.Addr()},
		DialTimeout: testTimeout,
		Logger:      zap.NewNop(),
	}))(t)
	defer c.Close()
	watching := c.Watch(ctx, "k", clientv3.WithCreatedNotify())
	<-watching
	const events = 60
	var puts sync.WaitGroup
	// An event may arrive before the reply to its put.
	defer puts.Wait()
	puts.Go(func() {
		for i := range events {
			_, err := direct.Put(ctx, "k", fmt.Sprint(i))
			assert.NoError(t, err)
			if i%20 == 10 {
				p.Disconnect()
			}
		}
	})
	next := 0
	for r := range watching {
		for _, e := range r.Events {
			require.Equal(t, fmt.Sprint(next), string(e.Kv.Value), "next: %d", next)
			next++
		}
		if next == events {
			return
		}
	}
	t.Fatal("the watch ended")
}

// TestSlowWatch has a client that does not read for a while. It must not block others, and must get
// all events when it reads again.
func TestSlowWatch(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	ctx := testContext(t)
	slow := must.Get(pb.NewWatchClient(s.dial(t)).Watch(ctx))(t)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}
	require.NoError(t, slow.Send(&pb.WatchRequest{RequestUnion: create}))
	must.Get(slow.Recv())(t)
	const events = 4000
	put := &pb.PutRequest{Key: []byte("k"), Value: make([]byte, 1000)}
	for range events {
		must.Get(propose(ctx, s.node, mvcc.NewRecord(put)))(t)
	}
	for next := int64(2); next < events+2; {
		for _, e := range must.Get(slow.Recv())(t).Events {
			if e.Kv.ModRevision != next {
				t.Fatalf("revision %d instead of %d", e.Kv.ModRevision, next)
			}
			next++
		}
	}
}

// TestWithoutLeader checks that without a leader the server ends the streams of clients that
// require one, and refuses their calls. Other clients are still served.
func TestWithoutLeader(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{ElectionTimeout: 10 * time.Millisecond})
	c, ctx := s.client(t), testContext(t)
	needs := c.Watch(clientv3.WithRequireLeader(ctx), "k", clientv3.WithCreatedNotify())
	ordinary := c.Watch(ctx, "k", clientv3.WithCreatedNotify())
	<-needs
	<-ordinary
	stream := must.Get(pb.NewLeaseClient(s.dial(t)).LeaseKeepAlive(clientv3.WithRequireLeader(ctx)))(t)
	require.NoError(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
	must.Get(stream.Recv())(t)
	s.node.SetLeader(proto.NoServer)
	r := <-needs
	assert.ErrorIs(t, r.Err(), rpctypes.ErrNoLeader, "watch")
	_, err := stream.Recv()
	assert.Equal(t, rpctypes.ErrorDesc(rpctypes.ErrGRPCNoLeader), rpctypes.ErrorDesc(err),
		"keepalive")
	kv := pb.NewKVClient(s.dial(t))
	_, err = kv.Range(clientv3.WithRequireLeader(ctx), &pb.RangeRequest{Key: []byte("k"), Serializable: true})
	assert.Equal(t, "etcdserver: no leader", rpctypes.ErrorDesc(err), "range: %v", err)
	_, err = kv.Range(ctx, &pb.RangeRequest{Key: []byte("k"), Serializable: true})
	assert.NoError(t, err, "range of the local state")
	s.node.SetLeader(1)
	must.Get(c.Put(ctx, "k", ""))(t)
	r = <-ordinary
	assert.Len(t, r.Events, 1, "the other watch")
}

// prefixAuth is an Authenticator for which the token is the user's name. Users may watch only keys
// that start with their name.
type prefixAuth struct{ gateway.Authenticator }

func (prefixAuth) Identify(ctx context.Context) (string, uint64, error) {
	if v := metadata.ValueFromIncomingContext(ctx, "token"); len(v) > 0 {
		if v[0] == "invalid" {
			return "", 0, rpctypes.ErrGRPCInvalidAuthToken
		}
		return v[0], 7, nil
	}
	return "", 0, nil
}

func (prefixAuth) Revision() (uint64, context.Context) { return 0, context.Background() }
func (prefixAuth) PasswordID(string) string            { return "" }

func (prefixAuth) Permit(_ *mvcc.Store, user string, revision uint64, r mvcc.Message) error {
	w, ok := r.(*pb.WatchCreateRequest)
	switch {
	case user == "" || revision != 7:
		return rpctypes.ErrGRPCUserEmpty
	case ok && !strings.HasPrefix(string(w.Key), user):
		return rpctypes.ErrGRPCPermissionDenied
	}
	return nil
}

// TestWatchErrorsInOrder creates watches, some of them without permission. The answers must have
// the order of the requests.
func TestWatchErrorsInOrder(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{Authenticator: prefixAuth{}})
	ctx := metadata.AppendToOutgoingContext(testContext(t), "token", "u")
	stream := must.Get(pb.NewWatchClient(s.dial(t)).Watch(ctx))(t)
	keys := strings.Split("u1 x u2 x x u3 u4 x", " ")
	for round := range 20 {
		for _, key := range keys {
			create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte(key)}}
			require.NoError(t, stream.Send(&pb.WatchRequest{RequestUnion: create}))
		}
		id := int64(4 * round)
		for _, key := range keys {
			r := must.Get(stream.Recv())(t)
			want := pb.WatchResponse{WatchId: id, Created: true}
			if key == "x" {
				want = pb.WatchResponse{WatchId: -1, Created: true, Canceled: true, CancelReason: rpctypes.ErrGRPCPermissionDenied.Error()}
			} else {
				id++
			}
			r.Header = nil
			if r.String() != want.String() {
				t.Fatalf("%s: %v instead of %v", key, r, &want)
			}
		}
	}
}
