package admission

import (
	"context"
	"sync"
	"time"
)

// The cost of a read is the size of its request and its answer in bytes, plus [ReadCost].
const (
	// ReadCost is about as many bytes as take the time that an empty read takes.
	ReadCost = 256
	// CheapRead is the cost of the reads that a client gets at once without a slot.
	CheapRead = 32 << 10
	// quantum is how long a slot is held, if the work can be interrupted.
	quantum = time.Millisecond
	// patience is how long a read waits while no slot is released. Then it goes on, because the
	// reads that have the slots may be waiting for a disk that it does not need.
	patience = 100 * time.Millisecond
)

// readGate limits the costly reads that run at the same time. Go's scheduler lets a goroutine run
// for 10 ms, and looks at the network mainly when a processor is idle. So a light client is noticed
// late, and served late, if such reads take all processors.
type readGate struct {
	processors int

	mu      sync.Mutex
	queue   queue
	running int
	ended   int64 // counts the released slots
}

// limit returns how many turns there are.
func (g *readGate) limit(hasLight bool) int {
	if hasLight {
		return max(1, g.processors/2)
	}
	return 2 * g.processors
}

// Reading is the work of one goroutine on reads of a client. While it has a slot, the goroutine
// must not wait for a client or for another server.
type Reading struct {
	s       *Scheduler
	client  *Client
	hasSlot bool
	began   time.Duration // of the slot
}

// NewReading returns a reading that has no slot yet.
func (s *Scheduler) NewReading(c *Client) Reading { return Reading{s: s, client: c} }

// Continue waits for a slot, unless the reading has one that has time left. The caller must hold no
// lock. The error is that of ctx, and the reading then has no slot.
func (r *Reading) Continue(ctx context.Context) error {
	s, g, now := r.s, &r.s.reads, r.s.now()
	if r.hasSlot && now-r.began < quantum {
		return nil
	}
	s.MarkBusy(r.client)
	g.mu.Lock()
	r.releaseSlot(now)
	if g.queue.first() == nil && g.running < g.limit(s.hasLightClient(now)) {
		g.running++
		g.mu.Unlock()
		r.hasSlot, r.began = true, now
		return nil
	}
	w := g.queue.push(&r.client.reads, int64(quantum))
	s.startReads(now)
	ended := g.ended
	g.mu.Unlock()
	if !s.awaitRead(ctx, w, ended) {
		return ctx.Err()
	}
	r.hasSlot, r.began = true, w.began
	return nil
}

// Pause releases the slot, if the reading has one. The caller must call it in the end.
func (r *Reading) Pause() {
	if !r.hasSlot {
		return
	}
	g, now := &r.s.reads, r.s.now()
	g.mu.Lock()
	defer g.mu.Unlock()
	r.releaseSlot(now)
	r.s.startReads(now)
}

// releaseSlot charges the client for the time that it has really used. The caller holds the lock.
func (r *Reading) releaseSlot(now time.Duration) {
	if !r.hasSlot {
		return
	}
	g := &r.s.reads
	r.hasSlot = false
	g.running--
	g.ended++
	if g.queue.first() != nil {
		r.client.reads.position += int64(min(now-r.began, patience) - quantum)
	}
}

// startReads gives the free slots to waiting reads. The caller holds the lock.
func (s *Scheduler) startReads(now time.Duration) {
	g := &s.reads
	for g.queue.first() != nil && g.running < g.limit(s.hasLightClient(now)) {
		g.running++
		g.queue.serve(g.queue.first(), now)
	}
}

// awaitRead reports whether w has got a slot before ctx has ended. ended is the number of slots
// that had been released when it began to wait.
func (s *Scheduler) awaitRead(ctx context.Context, w *waiter, ended int64) bool {
	g := &s.reads
	timer := time.NewTimer(patience)
	defer timer.Stop()
	for {
		select {
		case <-w.ready:
			return true
		case <-ctx.Done():
			g.mu.Lock()
			cancelled := g.queue.cancel(w)
			g.mu.Unlock()
			return !cancelled
		case <-timer.C:
		}
		g.mu.Lock()
		if g.ended == ended && w.index >= 0 {
			g.running++
			g.ended++ // the others wait for this read first
			g.queue.serve(w, s.now())
		}
		ended = g.ended
		g.mu.Unlock()
		timer.Reset(patience)
	}
}
