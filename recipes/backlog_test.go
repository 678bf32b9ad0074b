package recipes

import (
	"bytes"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

const opMulti = 14

var itemName = numbered("queue-")

// filledQueue returns another client's handle of a new queue with 20 items.
func filledQueue(t *testing.T, dir string) *Queue {
	c := client(t)
	fill(t, c, dir, 20, encodeItems(nil), itemName)
	return NewQueue(c, dir, QueueOptions{})
}

func takeNow(t *testing.T, q *Queue) *Item {
	t.Helper()
	return must.Get(q.TryTake(testContext(t)))(t)
}

func TestItemsThatOthersHaveTaken(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	other := filledQueue(t, dir)
	var held []*Item
	for range maxMisses + 1 {
		held = append(held, takeNow(t, other))
	}
	contested, won := len(held)+1, make(chan *Item, 1)
	var isLost atomic.Bool
	q := NewQueue(spiedClient(t, func(request []byte) {
		isLock := int32At(request, 8) == opMulti && bytes.Contains(request, []byte(itemName(contested)))
		if isLock && !isLost.Swap(true) {
			item, err := other.TryTake(ctx)
			assert.NoError(t, err)
			won <- item
		}
	}), dir, QueueOptions{})
	require.Equal(t, itemName(contested-1), takeNow(t, q).Name())
	require.Equal(t, itemName(contested+1), takeNow(t, q).Name())
	require.NoError(t, receive(t, won, "the contested item").Return(ctx))
	assert.Equal(t, itemName(contested), takeNow(t, q).Name(), "taken just before this consumer")
	require.NoError(t, held[0].Return(ctx))
	assert.Equal(t, itemName(0), takeNow(t, q).Name(), "taken before the listing")
}

// TestItemWithADeletedLock has a later item, so that the consumer has no reason for a listing.
func TestItemWithADeletedLock(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	q := NewDelayQueue(client(t), uniquePath(t), "")
	require.NoError(t, q.Put(ctx, nil, time.Time{}))
	require.NoError(t, q.Put(ctx, nil, time.Now().Add(time.Hour)))
	item := must.Get(q.TryTake(ctx))(t)
	require.NoError(t, q.c.remove(ctx, q.locks+"/"+item.Name()))
	require.ErrorIs(t, item.Ack(ctx), ErrLost)
	wait.NoError(t, "the item again", func() error { _, err := q.TryTake(ctx); return err })
}

func TestQueueThatIsDeleted(t *testing.T) {
	t.Parallel()
	for _, isRefilled := range []bool{false, true} {
		ctx, dir := testContext(t), uniquePath(t)
		q := filledQueue(t, dir)
		require.NoError(t, takeNow(t, q).Ack(ctx))
		var ops []any
		for _, name := range must.Get(q.c.children(ctx, dir))(t) {
			ops = append(ops, &zk.DeleteRequest{Path: dir + "/" + name, Version: -1})
		}
		must.Get(q.c.multi(ctx, append(ops, &zk.DeleteRequest{Path: dir, Version: -1})...))(t)
		if isRefilled {
			filledQueue(t, dir)
			assert.Equal(t, itemName(0), takeNow(t, q).Name())
		} else {
			_, err := q.TryTake(ctx)
			assert.ErrorIs(t, err, ErrNotAcquired)
		}
	}
}

func TestNodesThatAConsumerCannotUse(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	q := filledQueue(t, dir)
	must.Get(q.c.create(ctx, dir+"/notes", encodeItems(nil), 0))(t)
	forbid(t, q.c, dir+"/"+itemName(0))
	_, err := q.TryTake(ctx)
	require.ErrorIs(t, err, zk.ErrNoAuth)
	assert.Equal(t, itemName(1), takeNow(t, q).Name())
	forbid(t, q.c, dir)
	_, err = q.TryTake(ctx)
	assert.ErrorIs(t, err, zk.ErrNoAuth, "an unreadable queue is not empty")
}

// TestBacklogChangesDuringARevision lets other goroutines take an item and return one, while the
// consumer checks which items are gone.
func TestBacklogChangesDuringARevision(t *testing.T) {
	t.Parallel()
	const opExists = 3
	ctx, dir := testContext(t), uniquePath(t)
	other := filledQueue(t, dir)
	var consumer atomic.Pointer[Queue]
	q := NewQueue(spiedClient(t, func(request []byte) {
		if int32At(request, 8) == opExists && bytes.Contains(request, []byte(itemName(1))) {
			consumer.Load().withBacklog(func(b *backlog) {
				b.claim(nil)
				b.putBack(itemName(0))
			})
		}
	}), dir, QueueOptions{})
	consumer.Store(q)
	takeNow(t, q)
	require.NoError(t, takeNow(t, other).Ack(ctx))
	require.True(t, q.reviseBacklog(ctx))
	q.withBacklog(func(b *backlog) { assert.Contains(t, b.free, itemName(0)) })
}

// TestConsumerWithoutAWatchPolls covers an item that is added while a later one is awaited.
func TestConsumerWithoutAWatchPolls(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	q := NewDelayQueue(client(t), uniquePath(t), "")
	require.NoError(t, q.Put(ctx, nil, time.Now().Add(time.Hour)))
	_, err := q.TryTake(ctx)
	require.ErrorIs(t, err, ErrNotAcquired)
	_, events, err := q.tryTake(ctx, false)
	require.NoError(t, err)
	assert.LessOrEqual(t, time.Until(events.at), pollInterval)
}

func TestChangesThatCountersDoNotShow(t *testing.T) {
	node := zk.Stat{Czxid: 5, Ctime: 1000}
	assert.False(t, isSameNode(&node, &zk.Stat{Czxid: 6, Ctime: 1000}), "in one millisecond")
	assert.False(t, isSameNode(&node, &zk.Stat{Czxid: 5, Ctime: 2000}), "after a wipe")
	before, now := zk.Stat{Cversion: -3, NumChildren: 1}, zk.Stat{Cversion: -4, NumChildren: 2}
	assert.True(t, mayHaveGrown(&before, &now), "at the end of the numbers")
}
