package treecopy

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"zebu/internal/client"
	"zebu/proto"
)

// forwardEvents reads the events of a session and reports them to z.queue. It reads them even if
// there is no queue, because a full event channel would delay replies.
func (z *zkStore) forwardEvents(c *client.Client) {
	count := new(atomic.Uint64)
	z.events.Store(c, count)
	z.eventLoops.Go(func() {
		defer z.events.Delete(c)
		var lost time.Time
		for e := range c.Events() {
			switch f := z.queue.Load(); {
			case f == nil:
			case e.Path != "":
				if path, ok := relative(z.root, e.Path); ok {
					f.add(path)
				}
			case e.State == client.Connecting:
				lost = time.Now()
			// The client has set the persistent watches again, but there are no events for changes
			// made while it was disconnected.
			case e.State == client.Connected && !lost.IsZero():
				f.resync(lost)
			}
			count.Add(1)
		}
	})
}

// forwarded returns the number of events that have been read from a session.
func (z *zkStore) forwarded(c *client.Client) uint64 {
	if count, open := z.events.Load(c); open {
		return count.(*atomic.Uint64).Load()
	}
	return c.Queued()
}

func (z *zkStore) watch(ctx context.Context, f *changeQueue) error {
	z.queue.Store(f)
	err := z.do(ctx, func(c *client.Client) error {
		return c.AddWatch(ctx, z.root, proto.AddWatchRecursive)
	})
	if err != nil {
		return fmt.Errorf("set a persistent recursive watch, which needs ZooKeeper 3.6: %w", err)
	}
	return nil
}
