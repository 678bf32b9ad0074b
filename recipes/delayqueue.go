package recipes

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// DelayQueue hands out each item at the time given with it, or later, and items that are due
// earlier first. The time is compared with the clock of the client that takes the item. It is
// compatible with Curator's DistributedDelayQueue with a lockPath; kazoo has no such queue. The
// guarantees are those of [Queue].
type DelayQueue struct{ *queue }

// NewDelayQueue returns the queue at a path, in Curator's layout. lockPath is that of
// [QueueOptions].
func NewDelayQueue(c *Client, dir, lockPath string) *DelayQueue {
	q := newQueue(c, dir, QueueOptions{LockPath: lockPath})
	q.ready = due
	q.compare = func(a, b string) int {
		return cmp.Or(due(a).Compare(due(b)), strings.Compare(a, b))
	}
	return &DelayQueue{q}
}

// Put adds an item that is due at the given time, rounded down to milliseconds. It is otherwise
// like [Queue.Put].
func (q *DelayQueue) Put(ctx context.Context, data []byte, at time.Time) error {
	return q.put(ctx, fmt.Sprintf("queue-|%08X|", max(at.UnixMilli(), 0)), data)
}

// due returns the time in a name of the form queue-|HEX|SEQUENCE. Items without a time are due at
// once.
func due(name string) time.Time {
	head := name[:max(0, strings.LastIndexByte(name, '|'))]
	if i := strings.LastIndexByte(head, '|'); i >= 0 {
		if ms, err := strconv.ParseInt(head[i+1:], 16, 64); err == nil {
			return time.UnixMilli(ms)
		}
	}
	return time.UnixMilli(0)
}
