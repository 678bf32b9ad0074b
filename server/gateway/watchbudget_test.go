package gateway_test

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/server/internal/watchbudget"
	"zebu/test/harness/must"
)

// endlessNode has watch streams that always have another event. Each claims to hold the bytes that
// the test has set when it was opened.
type endlessNode struct {
	*gatewaytest.Node
	valueBytes  int
	own, excess atomic.Int64
	opened      chan *countedWatches
}

type countedWatches struct {
	gateway.Watches
	node     *endlessNode
	own      int64
	budget   atomic.Pointer[watchbudget.JSON]
	nexts    atomic.Int64
	isClosed atomic.Bool
}

func startEndless(t *testing.T, valueBytes int) (*server, *endlessNode) {
	node := &endlessNode{
		Node:       newNode(t, gatewaytest.Options{}),
		valueBytes: valueBytes,
		opened:     make(chan *countedWatches, 1),
	}
	return startInside(t, node, gateway.Options{MaxUnread: 4 << 20}), node
}

func (n *endlessNode) OpenWatches() gateway.Watches {
	w := &countedWatches{Watches: n.Node.OpenWatches(), node: n, own: n.own.Load()}
	n.opened <- w
	return w
}

func (w *countedWatches) Next(ctx context.Context) ([]mvcc.WatchResponse, error) {
	w.nexts.Add(1)
	event := &mvccpb.Event{Kv: &mvccpb.KeyValue{Value: make([]byte, w.node.valueBytes)}}
	return []mvcc.WatchResponse{{Events: []*mvccpb.Event{event}, Bytes: w.node.valueBytes}}, ctx.Err()
}

func (w *countedWatches) UseJSON(json watchbudget.JSON) { w.budget.Store(&json) }

func (w *countedWatches) Holdings() (own, excess int64, lacks bool) {
	return w.own, w.node.excess.Load(), true
}

func (w *countedWatches) Close() {
	if !w.isClosed.Swap(true) {
		w.node.excess.Add(-w.own)
	}
	w.Watches.Close()
}

// The node forgets an event at the next call of Next, so the gateway must not keep it longer.
func TestLargeEventCountsUntilTheClientHasReadIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, node := startEndless(t, 200_000)
		conn, _ := s.dialStoppable(t)
		ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(t.Context()))
		stream := must.Get(pb.NewWatchClient(conn).Watch(ctx))(t)
		w := <-node.opened
		for read := range 3 {
			synctest.Wait()
			require.EqualValues(t, read+1, w.nexts.Load())
			must.Get(stream.Recv())(t)
		}
		synctest.Wait()
		assert.Equal(t, 1, s.LargeEncodings())
		assert.Nil(t, w.budget.Load())
		assert.Less(t, s.Unread(), int64(10_000), "it takes the memory of lists")
		node.SetLeader(proto.NoServer)
		time.Sleep(time.Minute)
		assert.False(t, w.isClosed.Load(), "gRPC keeps the event after the server has ended the stream")
		cancel()
		synctest.Wait()
		assert.True(t, w.isClosed.Load())
	})
}

func TestSmallEventsDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, node := startEndless(t, watchbudget.SmallResponse)
		conn, _ := s.dialStoppable(t)
		must.Get(pb.NewWatchClient(conn).Watch(t.Context()))(t)
		w := <-node.opened
		synctest.Wait()
		assert.EqualValues(t, 5, w.nexts.Load(), "two windows of 64 KiB, and one that waits")
	})
}

func TestJSONEventsAreConvertedOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, node := startEndless(t, 10_000)
		url := "http://inside/v3/watch"
		response := must.Get(s.web(t).Post(url, "", strings.NewReader("{}")))(t)
		defer response.Body.Close()
		require.Equal(t, http.StatusOK, response.StatusCode)
		w := <-node.opened
		synctest.Wait()
		assert.Equal(t, watchbudget.JSON{MaxSize: 1 << 20, Copies: 3}, *w.budget.Load())
		assert.EqualValues(t, 1, w.nexts.Load())
	})
}

// Clients keep their leases but do not read their watches. They are closed only as far as the memory
// requires, and a slow reader is never closed, even if it holds the most.
func TestUnreadWatchesAreClosedOnlyIfTheyExceedTheMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, node := startEndless(t, 1<<20)
		watch := func(own int64, reads bool) *countedWatches {
			node.own.Store(own)
			conn := s.dialSlow(t, slowRate).ClientConn
			stream := must.Get(pb.NewWatchClient(conn).Watch(t.Context()))(t)
			keepalives := must.Get(pb.NewLeaseClient(conn).LeaseKeepAlive(t.Context()))(t)
			go func() {
				for reads && errorOf(stream.Recv()) == nil {
				}
			}()
			go func() {
				for keepalives.Send(&pb.LeaseKeepAliveRequest{}) == nil {
					_, _ = keepalives.Recv() // Send fails next
					select {
					case <-time.After(time.Second):
					case <-t.Context().Done():
					}
				}
			}()
			return <-node.opened
		}
		all := []*countedWatches{watch(9<<20, true)}
		for _, own := range []int64{32 << 10, 1 << 20, 3 << 20, 2 << 20} {
			all = append(all, watch(own, false))
		}
		closedAfter := func(d time.Duration, excess int64) string {
			node.excess.Store(excess)
			time.Sleep(d)
			synctest.Wait()
			var closed []bool
			for _, w := range all {
				closed = append(closed, w.isClosed.Load())
			}
			return fmt.Sprint(closed)
		}
		assert.Equal(t, "[false false false false false]", closedAfter(2*time.Second, 1<<30))
		assert.Equal(t, "[false false false false false]", closedAfter(time.Minute, 0))
		assert.Equal(t, "[false false false true true]", closedAfter(300*time.Millisecond, 5<<20))
		assert.Equal(t, "[false false true true true]", closedAfter(time.Minute, 1<<30))
	})
}

// The console's calls have no connection of their own.
func TestClientInsideTheProcessGetsLargeEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := startEndless(t, 200_000)
		stream := must.Get(pb.NewWatchClient(s.InsideConn()).Watch(t.Context()))(t)
		assert.Len(t, must.Get(stream.Recv())(t).Events, 1)
	})
}
