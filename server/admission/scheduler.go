// Package admission is a server's admission control. It makes the clients take turns, so that
// overload slows the client that causes it.
//
// All queues after admission are first in, first out: the inbox, the requests that a learner
// forwards, the log and the links. A request waits there for everything that came before it. So the
// scheduler keeps these queues short. Other requests wait for admission, in a fair queue, where a
// request can pass those of other clients. The caller keeps the order of one client's requests.
//
//   - Writes share a window of bytes in flight (writes.go), whose size follows their latency
//     (window.go).
//   - Costly reads share a number of processors (reads.go).
//   - Both wait in a queue that gives each client the same share of the cost (queue.go).
//
// A client that asks for little is light, and waits for neither. Short queues cost some throughput,
// so the limits are tight only while a light client is active.
//
// The rules in window.go and queue.go have no clock and no lock. The locks of this package are the
// last ones that a goroutine takes.
//
// The window keeps the latency under load at about twice the idle latency. Slower syncs raise it,
// up to its budget, because one sync covers any number of writes.
package admission

import (
	"context"
	"sync/atomic"
	"time"

	sysmemory "zebu/internal/sys/memory"
)

const (
	// memory is how long a client counts as busy, or as active and light, after its last request.
	memory = 1500 * time.Millisecond
	// markInterval is the shortest time between two records of light activity. It keeps many light
	// clients from writing to the same memory.
	markInterval = 50 * time.Millisecond
)

// Scheduler has the turns of one server.
type Scheduler struct {
	now func() time.Duration

	lightAt atomic.Int64           // when a light client was last active
	lightBy atomic.Pointer[Client] // that client

	writes writeGate
	reads  readGate
}

// Client is what the scheduler knows about one connection. The zero value is a new client.
type Client struct {
	busyAt atomic.Int64 // when it last asked for more than a light client does

	// The lock of the writes guards these.
	writes  account
	express int64 // the cost of its writes that are in flight outside the window
	waiting int64 // the cost of its writes that wait
	// excess is the cost of its writes beyond the allowance, since the time excessAt.
	excess   int64
	excessAt time.Duration
	// fewer is set while too many writes wait, and closed when that ends.
	fewer atomic.Pointer[chan struct{}]

	reads account // guarded by the lock of the reads
}

// New returns a scheduler for a server with so many processors.
func New(processors int) *Scheduler {
	// The clock is monotonic, but it starts at the time of day. So the servers of an ensemble
	// begin the periods of their windows together.
	start := time.Now()
	offset := time.Duration(start.UnixNano())
	s := &Scheduler{now: func() time.Duration { return offset + time.Since(start) }}
	s.reads.processors = processors
	s.writes.batch.Store(minBatch)
	limit := sysmemory.Current()
	s.writes.maxWindow, s.writes.manyWaiting = limit.ForQueue(maxWindow), limit.ForQueue(manyWaiting)
	return s
}

// IsBusy reports whether a client has recently asked for more than a light one does.
func (s *Scheduler) IsBusy(c *Client) bool { return isRecent(c.busyAt.Load(), s.now()) }

// HasLightClient reports whether a light client is active.
func (s *Scheduler) HasLightClient() bool { return s.hasLightClient(s.now()) }

// MarkBusy records that a client has asked for more than a light one does.
func (s *Scheduler) MarkBusy(c *Client) {
	c.busyAt.Store(int64(s.now()))
	if s.lightBy.Load() == c { // it needs no protection from itself
		s.lightAt.Store(0)
	}
}

// Served records that a request of a client has been answered. If the client is light, the limits
// are tight for a while.
func (s *Scheduler) Served(c *Client) { s.served(c, s.now()) }

func (s *Scheduler) served(c *Client, now time.Duration) {
	isBusy := isRecent(c.busyAt.Load(), now)
	if !isBusy && now-time.Duration(s.lightAt.Load()) >= markInterval {
		s.lightBy.Store(c)
		s.lightAt.Store(int64(now))
	}
}

func (s *Scheduler) hasLightClient(now time.Duration) bool {
	return isRecent(s.lightAt.Load(), now)
}

func isRecent(at int64, now time.Duration) bool { return now-time.Duration(at) < memory }

// InUse returns the cost of the writes, and the number of reads, that run or wait, by name.
func (s *Scheduler) InUse() map[string]int64 {
	s.reads.mu.Lock()
	reads := s.reads.running + len(s.reads.queue.waiters)
	s.reads.mu.Unlock()
	g := &s.writes
	g.mu.Lock()
	defer g.mu.Unlock()
	return map[string]int64{
		"costly reads":     int64(reads),
		"writes in flight": g.inFlight + g.express,
		"waiting writes":   g.waiting,
	}
}

type clientKey struct{}

// NewContext returns a context for a request of c.
func NewContext(ctx context.Context, c *Client) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

// FromContext returns the client that [NewContext] has stored, or nil.
func FromContext(ctx context.Context) *Client {
	c, _ := ctx.Value(clientKey{}).(*Client)
	return c
}
