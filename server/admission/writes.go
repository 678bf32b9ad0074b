package admission

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// The cost of a write is its size in bytes plus [RequestCost].
const (
	// RequestCost is about as many bytes as take the time that an empty write takes.
	RequestCost = 1 << 10
	// allowance is the cost that each client may have in flight outside the window, and maxExpress
	// the cost that all of them may.
	allowance  = 16 << 10
	maxExpress = 16 << 20
	// lightExcess is the cost beyond the allowance that a client may have in a short time and still
	// be light. Its writes also pile up when the server pauses, and it needs protection most then.
	lightExcess = 256 << 10
	// minBatch is the smallest result of [Scheduler.BatchCost].
	minBatch = allowance / 2
	// manyWaiting is the cost of all waiting writes above which no more should be read from their
	// clients, if memory is ample. Half of it is the limit for one client.
	manyWaiting = 32 << 20
	// maxWaiting limits the cost of the writes that wait; see [ErrTooMany].
	maxWaiting = 256 << 20
)

// ErrTooMany refuses a write of a client whose waiting writes cost more than is left for all
// others. A client's first waiting write is never refused.
var ErrTooMany = errors.New("the client has too many pending writes")

// writeGate limits the writes in flight.
type writeGate struct {
	batch atomic.Int64 // see [Scheduler.BatchCost]

	maxWindow, manyWaiting int64 // the constants, for the memory of this process

	mu       sync.Mutex
	window   window
	queue    queue
	inFlight int64 // in the window
	express  int64 // in flight outside the window
	waiting  int64
	syncs    [2]time.Duration // how long the last two syncs of the log have taken
}

// Write is a write in flight, or several that a client has sent together. The caller must pass it
// to [Scheduler.EndWrite] once. The zero value costs nothing.
type Write struct {
	client  *Client
	cost    int64
	express bool
	began   time.Duration
}

// RecordSync records how long a sync of the log has taken.
func (s *Scheduler) RecordSync(took time.Duration) {
	g := &s.writes
	g.mu.Lock()
	defer g.mu.Unlock()
	g.syncs = [2]time.Duration{took, g.syncs[0]}
}

// bounds returns the bounds of the window. A single slow sync does not change them. The caller
// holds the lock.
func (s *Scheduler) bounds(now time.Duration) bounds {
	return boundsFor(s.hasLightClient(now), min(s.writes.syncs[0], s.writes.syncs[1]))
}

// BatchCost returns the cost from which a caller should not add more requests to one [Write].
func (s *Scheduler) BatchCost() int64 { return s.writes.batch.Load() }

// Waiting returns the cost of the writes that wait for their turns.
func (s *Scheduler) Waiting() int64 {
	s.writes.mu.Lock()
	defer s.writes.mu.Unlock()
	return s.writes.waiting
}

// TryWrite starts a write if it need not wait.
func (s *Scheduler) TryWrite(c *Client, cost int64) (w Write, ok bool) {
	g, now := &s.writes, s.now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if c.express+cost <= allowance && g.express+cost <= maxExpress {
		c.express += cost
		g.express += cost
		return Write{client: c, cost: cost, express: true, began: now}, true
	}
	s.countExcess(c, cost, now)
	if g.queue.first() != nil || !g.fits(cost, s.bounds(now)) {
		return Write{}, false
	}
	g.inFlight += cost
	return Write{client: c, cost: cost, began: now}, true
}

// countExcess records a write beyond the allowance. The caller holds the lock.
func (s *Scheduler) countExcess(c *Client, cost int64, now time.Duration) {
	if now-c.excessAt >= memory/2 {
		c.excess, c.excessAt = 0, now
	}
	c.excess += cost
	if c.excess > lightExcess {
		s.MarkBusy(c)
	}
}

// AwaitWrite starts a write that [Scheduler.TryWrite] has refused, when it has its turn. The error
// is [ErrTooMany] or that of ctx.
func (s *Scheduler) AwaitWrite(ctx context.Context, c *Client, cost int64) (Write, error) {
	g := &s.writes
	g.mu.Lock()
	if c.waiting > 0 && c.waiting+cost > maxWaiting-g.waiting {
		g.mu.Unlock()
		return Write{}, ErrTooMany
	}
	g.addWaiting(c, cost)
	w := g.queue.push(&c.writes, cost)
	s.startWrites(s.now())
	g.mu.Unlock()
	select {
	case <-w.ready:
	case <-ctx.Done():
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.addWaiting(c, -cost)
	if cancelled := g.queue.cancel(w); cancelled {
		s.startWrites(s.now()) // the next one may be smaller
		return Write{}, ctx.Err()
	}
	return Write{client: c, cost: cost, began: w.began}, nil
}

func (g *writeGate) addWaiting(c *Client, cost int64) {
	c.waiting += cost
	g.waiting += cost
	many := c.waiting > g.manyWaiting/2 || (c.waiting > 0 && g.waiting > g.manyWaiting)
	switch fewer := c.fewer.Load(); {
	case fewer == nil && many:
		ch := make(chan struct{})
		c.fewer.Store(&ch)
	case fewer != nil && !many:
		c.fewer.Store(nil)
		close(*fewer)
	}
}

// AwaitFewWaiting returns when few writes of the client wait for their turns. A connection that
// serves several requests at once calls it before it reads more, which applies backpressure.
func (c *Client) AwaitFewWaiting() {
	if fewer := c.fewer.Load(); fewer != nil {
		<-*fewer
	}
}

// EndWrite ends a write. committed says that it has taken the whole way through the log, so that
// its latency shows how long the queues are.
func (s *Scheduler) EndWrite(w Write, committed bool) {
	if w.client == nil {
		return
	}
	g, now := &s.writes, s.now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if w.express {
		w.client.express -= w.cost
		g.express -= w.cost
	} else {
		g.inFlight -= w.cost
	}
	if committed {
		if w.express {
			s.served(w.client, now)
		}
		g.window.record(s.bounds(now), w.began, now, g.inFlight)
	}
	s.startWrites(now)
}

// startWrites starts the waiting writes that fit into the window. The caller holds the lock.
func (s *Scheduler) startWrites(now time.Duration) {
	g, b := &s.writes, s.bounds(now)
	if batch := max(minBatch, min(g.window.limit(b), g.maxWindow)/2); batch != g.batch.Load() {
		g.batch.Store(batch)
	}
	for w := g.queue.first(); w != nil; w = g.queue.first() {
		if !g.fits(w.cost, b) {
			g.window.round.full = true
			return
		}
		g.inFlight += w.cost
		g.queue.serve(w, now)
	}
}

// fits reports whether a write fits into the window. One that is larger than that goes alone.
func (g *writeGate) fits(cost int64, b bounds) bool {
	return g.inFlight == 0 || g.inFlight+cost <= min(g.window.limit(b), g.maxWindow)
}
