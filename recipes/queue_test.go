package recipes

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"
	"weak"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

func eachLayout(t *testing.T, f func(t *testing.T, o QueueOptions)) {
	for _, layout := range []Layout{Curator, Kazoo} {
		t.Run([]string{"curator", "kazoo"}[layout], func(t *testing.T) {
			t.Parallel()
			f(t, QueueOptions{Layout: layout})
		})
	}
}

func TestQueue(t *testing.T) {
	t.Parallel()
	eachLayout(t, func(t *testing.T, o QueueOptions) {
		ctx, dir := testContext(t), uniquePath(t)
		f := newFaults(-1, requestLost)
		q, other := NewQueue(faultyClient(t, f), dir, o), NewQueue(client(t), dir, o)
		_, err := q.TryTake(ctx)
		require.ErrorIs(t, err, ErrNotAcquired)
		for i := range 3 {
			require.NoError(t, q.Put(ctx, []byte{byte(i)}))
		}
		first, second := must.Get(q.Take(ctx))(t), must.Get(other.Take(ctx))(t)
		if first.Data[0] != 0 || second.Data[0] != 1 {
			t.Errorf("took %d and %d, want 0 and 1", first.Data, second.Data)
		}
		require.NoError(t, second.Return(ctx))
		again := must.Get(other.Take(ctx))(t)
		if again.Data[0] != 1 {
			t.Errorf("took %d after it was given back", again.Data)
		}
		require.NoError(t, again.Ack(ctx))
		third := must.Get(other.Take(ctx))(t)
		require.NoError(t, third.Ack(ctx))
		if n, err := q.Len(ctx); err != nil || n != 1 {
			t.Errorf("%d items are left, %v; want 1", n, err)
		}
		got := make(chan *Item, 1)
		go func() {
			if i, err := other.Take(ctx); err == nil {
				got <- i
			}
		}()
		awaitChildCount(t, client(t), other.consumers.Path(), 1) // the other client waits
		f.expire(t)
		retaken := receive(t, got, "the item after the session of the taker is lost")
		receive(t, first.Context().Done(), "the first taker to learn of it")
		assert.ErrorIs(t, first.Ack(ctx), ErrLost, "the first taker acknowledges")
		assert.Zero(t, retaken.Data[0], "taken again")
		require.NoError(t, retaken.Ack(ctx))
		awaitNoChildren(t, client(t), q.entries)
	})
}

// TestQueueNoHerd counts the events of waiting clients. A new item must notify only the first one.
// When that releases the consumers' mutex, it notifies the next.
func TestQueueNoHerd(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	var mu sync.Mutex
	events := map[int]int{}
	watcher := client(t)
	q := NewQueue(watcher, dir, QueueOptions{})
	got := make(chan *Item, 1)
	for i := range 6 {
		c := client(t)
		taker := NewQueue(c, dir, QueueOptions{})
		go func() {
			if item, err := taker.Take(ctx); err == nil {
				got <- item
			}
		}()
		awaitChildCount(t, watcher, q.consumers.Path(), i+1)
		c.addHook(func(e zk.Event) {
			mu.Lock()
			defer mu.Unlock()
			if e.Path != "" {
				events[i]++
			}
		})
	}
	require.NoError(t, q.Put(ctx, []byte("x")))
	receive(t, got, "the item")
	awaitChildCount(t, watcher, q.consumers.Path(), 5)
	mu.Lock()
	defer mu.Unlock()
	for i := 2; i < 6; i++ {
		if events[i] > 0 {
			t.Errorf("waiter %d got %d events, want none", i, events[i])
		}
	}
}

// TestQueueEachStep adds, takes and acknowledges items with each fault at each request. All items
// must be taken, and none again after its acknowledgement.
func TestQueueEachStep(t *testing.T) {
	t.Parallel()
	for _, layout := range []Layout{Curator, Kazoo} {
		eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
			ctx, dir := testContext(t), uniquePath(t)
			o := QueueOptions{Layout: layout}
			q := NewQueue(c, dir, o)
			require.NoError(t, q.Put(ctx, []byte("a")))
			require.NoError(t, q.Put(ctx, []byte("b")))
			item := must.Get(q.Take(ctx))(t)
			err := item.Ack(ctx)
			if err != nil && !errors.Is(err, ErrLost) {
				t.Fatalf("got %v, want nil or ErrLost", err)
			}
			checker := NewQueue(client(t), dir, o)
			seen := map[string]bool{}
			if err == nil {
				seen[string(item.Data)] = true
			}
			for {
				n, err := checker.Len(ctx)
				require.NoError(t, err)
				if n == 0 {
					break
				}
				left := must.Get(checker.Take(ctx))(t)
				seen[string(left.Data)] = true
				require.NoError(t, left.Ack(ctx))
			}
			if !seen["a"] || !seen["b"] {
				t.Errorf("taken %v, want a and b", seen)
			}
		})
	}
}

func TestPriorityQueue(t *testing.T) {
	t.Parallel()
	eachLayout(t, func(t *testing.T, o QueueOptions) {
		ctx := testContext(t)
		q := NewPriorityQueue(client(t), uniquePath(t), o)
		priorities, want := []int32{5, 0, 999, 5}, []string{"0-1", "5-0", "5-3", "999-2"}
		if o.Layout == Curator {
			priorities, want = []int32{5, -3, 1 << 30, -7}, []string{"-7-3", "-3-1", "5-0", "1073741824-2"}
		}
		for i, p := range priorities {
			require.NoError(t, q.Put(ctx, fmt.Appendf(nil, "%d-%d", p, i), p))
		}
		for _, w := range want {
			item := must.Get(q.Take(ctx))(t)
			if string(item.Data) != w {
				t.Errorf("took %s, expected %s", item.Data, w)
			}
			require.NoError(t, item.Ack(ctx))
		}
		err := q.Put(ctx, nil, 1000)
		assert.Equal(t, o.Layout == Curator, err == nil, "priority 1000: %v", err)
	})
}

func TestDelayQueue(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	q := NewDelayQueue(client(t), uniquePath(t), "")
	require.NoError(t, q.Put(ctx, []byte("never"), time.Now().Add(time.Hour)))
	_, err := q.TryTake(ctx)
	assert.ErrorIs(t, err, ErrNotAcquired, "taken before it was due")
	start := time.Now()
	require.NoError(t, q.Put(ctx, []byte("later"), start.Add(700*time.Millisecond)))
	require.NoError(t, q.Put(ctx, []byte("sooner"), start.Add(300*time.Millisecond)))
	for i, want := range []string{"sooner", "later"} {
		item := must.Get(q.Take(ctx))(t)
		if string(item.Data) != want {
			t.Errorf("took %s, expected %s", item.Data, want)
		}
		if due := []time.Duration{300, 700}[i] * time.Millisecond; time.Since(start) < due-time.Millisecond {
			t.Errorf("%s was taken after %v, want at least %v", want, time.Since(start), due)
		}
		require.NoError(t, item.Ack(ctx))
	}
	short, cancel := context.WithTimeout(ctx, 50*time.Millisecond)
	defer cancel()
	_, err = q.Take(short)
	assert.ErrorIs(t, err, context.DeadlineExceeded)
}

func TestItems(t *testing.T) {
	good := encodeItems([]byte("ab"))
	assert.Equal(t, "00010001"+"01"+"00000002"+"6162"+"02", fmt.Sprintf("%x", good))
	for n := range good {
		if _, err := decodeItems(good[:n]); err == nil {
			t.Errorf("%x is accepted", good[:n])
		}
	}
	_, err := decodeItems([]byte{0, 1, 0, 1, 1, 255, 255, 255, 255, 2})
	assert.Error(t, err, "a wrong length is accepted")
	all, err := decodeItems([]byte{0, 1, 0, 1, 1, 0, 0, 0, 1, 'x', 1, 0, 0, 0, 0, 2})
	require.NoError(t, err)
	require.Len(t, all, 2)
	assert.Equal(t, "x", string(all[0]))
	assert.Empty(t, all[1])
}

// TestQueueKeepsOtherLocks returns an item whose lock is already deleted, as after a lost response.
// The lock of a client that has taken the item in between must stay.
func TestQueueKeepsOtherLocks(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	q, other := NewQueue(client(t), dir, QueueOptions{}), NewQueue(client(t), dir, QueueOptions{})
	require.NoError(t, q.Put(ctx, []byte("a")))
	first := must.Get(q.Take(ctx))(t)
	require.NoError(t, q.c.remove(ctx, q.locks+"/"+first.Name())) // the request whose response is lost
	second := must.Get(other.Take(ctx))(t)
	require.NoError(t, first.Return(ctx))
	_, err := q.TryTake(ctx)
	require.ErrorIs(t, err, ErrNotAcquired, "TryTake while another client has the item")
	require.NoError(t, second.Ack(ctx))
}

// TestQueueFreesItems checks that the session does not keep an acknowledged item in memory.
func TestQueueFreesItems(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	q := NewQueue(client(t), uniquePath(t), QueueOptions{})
	require.NoError(t, q.Put(ctx, []byte("a")))
	item := must.Get(q.Take(ctx))(t)
	require.NoError(t, item.Ack(ctx))
	pointer := weak.Make(item)
	wait.Until(t, "the garbage collection of the item", func() bool {
		runtime.GC()
		return pointer.Value() == nil
	})
}

// TestLateAck acknowledges an item that another client has taken since.
func TestLateAck(t *testing.T) {
	t.Parallel()
	for _, returned := range []bool{true, false} {
		ctx, dir, c := testContext(t), uniquePath(t), client(t)
		q, other := NewQueue(c, dir, QueueOptions{}), NewQueue(client(t), dir, QueueOptions{})
		require.NoError(t, q.Put(ctx, []byte("a")))
		first := must.Get(q.Take(ctx))(t)
		if returned {
			require.NoError(t, first.Return(ctx))
		} else { // the client gives up a session that survives
			c.mu.Lock()
			c.loseSession()
			c.renewSession(time.Now())
			c.mu.Unlock()
		}
		second := must.Get(other.Take(ctx))(t)
		assert.ErrorIs(t, first.Ack(ctx), ErrLost, "returned %t: late Ack", returned)
		assert.NoError(t, second.Ack(ctx), "returned %t: Ack of the holder", returned)
	}
}
