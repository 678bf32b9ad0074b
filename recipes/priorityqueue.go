package recipes

import (
	"context"
	"fmt"
)

// kazooPriority is kazoo's default priority.
const kazooPriority = 100

// PriorityQueue hands out items with smaller priorities first, and items with the same priority in
// the order in which they were added. It is compatible with Curator's DistributedPriorityQueue with
// a lockPath, and with kazoo's LockingQueue. The guarantees are those of [Queue]. The order is not
// guaranteed for items that are added while others are being taken.
type PriorityQueue struct{ *queue }

// NewPriorityQueue returns the queue at a path.
func NewPriorityQueue(c *Client, dir string, o QueueOptions) *PriorityQueue {
	return &PriorityQueue{newQueue(c, dir, o)}
}

// Put adds an item, as [Queue.Put] does. Curator's layout supports all 32-bit priorities. Kazoo's
// supports 0 to 999, and its default is 100.
func (q *PriorityQueue) Put(ctx context.Context, data []byte, priority int32) error {
	if q.layout == Curator {
		sign := 1 // sorts after the 0 of negative numbers
		if priority < 0 {
			sign = 0
		}
		return q.put(ctx, fmt.Sprintf("queue-%d%08X", sign, uint32(priority)), data)
	}
	if priority < 0 || priority > 999 {
		return fmt.Errorf("put into %s: priority %d: expected 0 to 999", q.entries, priority)
	}
	return q.put(ctx, fmt.Sprintf("entry-%03d-", priority), data)
}
