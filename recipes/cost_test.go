package recipes

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
)

// fill creates dir with n children.
func fill(t *testing.T, c *Client, dir string, n int, data []byte, name func(int) string) {
	t.Helper()
	require.NoError(t, c.ensure(testContext(t), dir))
	var ops []any
	for i := range n {
		ops = append(ops, &zk.CreateRequest{Path: dir + "/" + name(i), Data: data, Acl: c.acl})
	}
	must.Get(c.multi(testContext(t), ops...))(t)
}

// numbered returns a function for names that end like those of sequential nodes.
func numbered(prefix string) func(int) string {
	return func(i int) string { return fmt.Sprintf("%s%010d", prefix, i) }
}

// batchingConn holds reads of data back until it has a number of them, except for the directory's.
type batchingConn struct {
	net.Conn
	dir     string
	missing int
	held    []byte
}

func (c *batchingConn) Write(b []byte) (int, error) {
	const opGetData = 4
	isChild := int32At(b, 8) == opGetData && int(int32At(b, 12)) > len(c.dir)
	if !isChild || c.missing == 0 {
		return c.Conn.Write(b)
	}
	c.held = append(c.held, b...)
	c.missing--
	if c.missing > 0 {
		return len(b), nil
	}
	return c.Conn.Write(c.held)
}

func TestReadsAreConcurrent(t *testing.T) {
	t.Parallel()
	const n = firstReads / 2 // a tree has two reads per node
	ctx, base := testContext(t), uniquePath(t)
	dir := base + "/leases"
	fill(t, client(t), dir, n, []byte("{}"), numbered("x-latch-"))
	for name, load := range map[string]func(*Client) int{
		"tree": func(c *Client) int {
			k := NewTreeCache(c, dir)
			require.NoError(t, k.Ready(ctx))
			return len(k.Nodes()) - 1
		},
		"service": func(c *Client) int {
			return len(must.Get(NewRegistry(c, base, CuratorServices).Discover(ctx, "leases"))(t).Instances())
		},
		"group": func(c *Client) int { return len(must.Get(NewGroup(c, dir).Members(ctx))(t)) },
		"holders": func(c *Client) int {
			return len(must.Get(NewSemaphore(c, base, 1, LockOptions{}).Holders(ctx))(t))
		},
		"candidates": func(c *Client) int {
			return len(must.Get(NewElection(c, dir, ElectionOptions{}).Candidates(ctx))(t))
		},
	} {
		dial := func(network, address string, timeout time.Duration) (net.Conn, error) {
			conn, err := net.DialTimeout(network, address, timeout)
			return &batchingConn{Conn: conn, dir: dir, missing: n}, err
		}
		assert.Equal(t, n, load(clientWith(t, Options{Dial: dial})), name)
	}
}

func TestChangedDataCostsNoListing(t *testing.T) {
	t.Parallel()
	ctx, dir, c, reported := testContext(t), uniquePath(t), client(t), make(changes, 10)
	require.NoError(t, c.ensure(ctx, dir+"/a"))
	var listings atomic.Int64
	k := NewTreeCache(spiedClient(t, func(request []byte) {
		if int32At(request, 8) == opGetChildren2 {
			listings.Add(1)
		}
	}), dir, reported.record)
	require.NoError(t, k.Ready(ctx))
	reported.expect(t, "added "+dir+"=", "added "+dir+"/a=")
	for _, data := range []string{"1", "2"} {
		must.Get(c.set(ctx, dir+"/a", []byte(data), -1))(t)
		reported.expect(t, "updated "+dir+"/a="+data)
	}
	assert.EqualValues(t, 2, listings.Load(), "one per node")
}

func TestPickCopiesNothing(t *testing.T) {
	s := &Service{list: instances(make([]int, 100)...)}
	s.list[0].Disabled = true
	for _, b := range []Balancer{&RoundRobin{}, &Weighted{}} {
		for _, params := range []map[string]string{nil, {"version": ""}} {
			assert.Zero(t, testing.AllocsPerRun(10, func() { _, _, _ = s.PickMatching(b, "", params) }))
		}
	}
	for i := range 2 * maxPools {
		assert.Empty(t, s.matching(map[string]string{"version": fmt.Sprint(i)}))
	}
	assert.Len(t, s.pools, maxPools)
}

type countingConn struct {
	net.Conn
	received *atomic.Int64
}

func (c countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(int64(n))
	return n, err
}

// countingClient returns a client and the number of bytes that it has received.
func countingClient(t *testing.T) (*Client, *atomic.Int64) {
	received := new(atomic.Int64)
	dial := func(network, address string, timeout time.Duration) (net.Conn, error) {
		conn, err := net.DialTimeout(network, address, timeout)
		return countingConn{conn, received}, err
	}
	return clientWith(t, Options{Dial: dial}), received
}

// TestTakesDoNotListTheQueue takes some items of a long queue with three consumers in turn.
func TestTakesDoNotListTheQueue(t *testing.T) {
	t.Parallel()
	const length, takes, listSize = 2000, 60, 2000 * 20
	for prefix, open := range map[string]func(*Client, string) *queue{
		"queue-":           func(c *Client, dir string) *queue { return NewQueue(c, dir, QueueOptions{}).queue },
		"queue-100000005":  func(c *Client, dir string) *queue { return NewPriorityQueue(c, dir, QueueOptions{}).queue },
		"queue-|00000001|": func(c *Client, dir string) *queue { return NewDelayQueue(c, dir, "").queue },
	} {
		ctx, dir := testContext(t), uniquePath(t)
		c, received := countingClient(t)
		fill(t, c, dir, length, encodeItems(nil), numbered(prefix))
		consumers := []*queue{open(c, dir), open(c, dir), open(c, dir)}
		for i := range takes {
			if i == len(consumers) {
				received.Store(0)
			}
			item := must.Get(consumers[i%len(consumers)].Take(ctx))(t)
			require.Equal(t, numbered(prefix)(i), item.Name())
			if i%5 != 0 {
				require.NoError(t, item.Ack(ctx))
			}
		}
		assert.Less(t, received.Load(), int64(2*listSize), prefix)
	}
}

func TestWaitForDueItemDoesNotListTheQueue(t *testing.T) {
	t.Parallel()
	const length = 5000
	ctx, dir := testContext(t), uniquePath(t)
	c, received := countingClient(t)
	fill(t, c, dir, length, encodeItems(nil), numbered("queue-|FFFFFFFFFFF|"))
	q := NewDelayQueue(c, dir, "")
	require.NoError(t, q.Put(ctx, nil, time.Now().Add(200*time.Millisecond)))
	received.Store(0)
	must.Get(q.Take(ctx))(t)
	assert.Less(t, received.Load(), int64(length*33*3/2), "more than one list")
}

// TestBacklogFollowsOthers changes a priority queue that a consumer has already listed.
func TestBacklogFollowsOthers(t *testing.T) {
	t.Parallel()
	ctx, dir, c, name := testContext(t), uniquePath(t), client(t), numbered("queue-100000005")
	fill(t, c, dir, 100, encodeItems(nil), name)
	q, other := NewPriorityQueue(client(t), dir, QueueOptions{}), NewPriorityQueue(c, dir, QueueOptions{})
	take := func(q *PriorityQueue) *Item { return must.Get(q.TryTake(ctx))(t) }
	own, foreign := take(q), take(other)
	assert.Equal(t, name(2), take(q).Name())
	require.NoError(t, foreign.Return(ctx))
	assert.Equal(t, name(1), take(q).Name(), "returned by another consumer")
	require.NoError(t, own.Return(ctx))
	assert.Equal(t, name(0), take(q).Name(), "returned by this consumer")
	require.NoError(t, other.Put(ctx, []byte("urgent"), 1))
	assert.Equal(t, "urgent", string(take(q).Data))

	for i := 10; i < 20; i++ { // not the first ones
		require.NoError(t, c.remove(ctx, dir+"/"+name(i)))
	}
	must.Get(c.set(ctx, dir+"/"+name(3), []byte("bad"), -1))(t)
	_, err := q.TryTake(ctx)
	assert.ErrorIs(t, err, errItems)
	for _, i := range []int{4, 5, 6, 7, 8, 9, 20, 21} {
		assert.Equal(t, name(i), take(q).Name())
	}
}

// TestConcurrentConsumers shares queues between goroutines, and returns some items.
func TestConcurrentConsumers(t *testing.T) {
	t.Parallel()
	const n = 100
	ctx, cancel := context.WithCancelCause(testContext(t))
	defer cancel(nil)
	dir := uniquePath(t)
	fill(t, client(t), dir, n, encodeItems(nil), numbered("queue-100000005"))
	var taken, acknowledged atomic.Int64
	var consumers sync.WaitGroup
	consume := func(q *PriorityQueue) error {
		item, err := q.Take(ctx)
		switch {
		case err != nil:
			return err
		case taken.Add(1)%7 == 0:
			return item.Return(ctx)
		}
		err = item.Ack(ctx)
		if err == nil && acknowledged.Add(1) == n {
			return io.EOF
		}
		return err
	}
	for range 2 {
		q := NewPriorityQueue(client(t), dir, QueueOptions{})
		for range 3 {
			consumers.Go(func() {
				var err error
				for err == nil {
					err = consume(q)
				}
				cancel(err)
			})
		}
	}
	consumers.Wait()
	assert.ErrorIs(t, context.Cause(ctx), io.EOF)
	assert.Zero(t, must.Get(NewQueue(client(t), dir, QueueOptions{}).Len(testContext(t)))(t))
}
