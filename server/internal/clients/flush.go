package clients

import (
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"zebu/server/internal/env"
)

const (
	// maxInlineConns is the number of connections with low priority that the loop flushes itself.
	maxInlineConns = 32
	// highPriorityBytes is the size from which an outbox has high priority. So the loop cannot make
	// events faster than the server can send them.
	highPriorityBytes = 8 << 10
	// manyOutputs is the number of frames from which replies are sent before the events for other
	// clients enter their outboxes. Filling a thousand outboxes takes 0.4 ms.
	manyOutputs = 512
)

// flushLists has the connections to whose outboxes the loop has added something.
//
// One write can trigger the watches of thousands of clients, and each needs a system call. Neither
// the reply to that write nor later writes should wait for these. So connections with replies are
// flushed first, and other goroutines flush the rest if there are many. A connection is in at
// most one list with low priority, which limits the number of these goroutines.
type flushLists struct{ high, low []*outbox }

// add adds a connection. The caller holds o.mu.
func (f *flushLists) add(o *outbox, reply bool) {
	switch {
	case reply || o.pendingBytes >= highPriorityBytes:
		if n := len(f.high); n == 0 || f.high[n-1] != o {
			f.high = append(f.high, o)
		}
	case !o.flushQueued:
		o.flushQueued = true
		f.low = append(f.low, o)
	}
}

func (f *flushLists) empty() bool { return len(f.high)+len(f.low) == 0 }

// flush flushes the connections and empties the lists.
func (f *flushLists) flush(e *env.Env) {
	for _, o := range f.high {
		o.flushOrDefer()
	}
	if low := f.low; len(low) > maxInlineConns {
		f.low = nil
		workers := max(1, runtime.GOMAXPROCS(0)/2)
		for part := range slices.Chunk(low, max(maxInlineConns, len(low)/workers+1)) {
			e.Go(func() { flushQueued(part) })
		}
	}
	flushQueued(f.low)
	clear(f.high)
	clear(f.low)
	f.high, f.low = f.high[:0], f.low[:0]
}

func flushQueued(outboxes []*outbox) {
	for _, o := range outboxes {
		o.mu.Lock()
		o.flushQueued = false
		o.mu.Unlock()
		o.flushOrDefer()
	}
}

// maxIdleFlushers limits the goroutines that wait for [sender.flushInBackground].
const maxIdleFlushers = 32

// sender is what all outboxes share.
type sender struct {
	env      *env.Env
	capacity *capacity // its readers must learn that their connection has ended
	// closeTimeout is how long a client may take to accept its last replies before the connection
	// is closed.
	closeTimeout time.Duration
	events       eventMemory

	requests chan *outbox // for the goroutines of flushInBackground
	idle     atomic.Int32 // how many of these wait
}

func newSender(e *env.Env, a *capacity) *sender {
	return &sender{
		env:          e,
		capacity:     a,
		closeTimeout: 5 * time.Second,
		requests:     make(chan *outbox),
	}
}

// flushInBackground flushes a connection with TLS, whose writes can block. It reuses goroutines,
// because growing the stack of a new one costs almost as much as the encryption.
func (s *sender) flushInBackground(o *outbox) {
	select {
	case s.requests <- o:
	default:
		s.env.Go(func() {
			for next := o; next != nil; next = s.awaitRequest() {
				next.flush()
			}
		})
	}
}

// awaitRequest returns nil if enough goroutines wait already, or if the server stops.
func (s *sender) awaitRequest() *outbox {
	idle := s.idle.Add(1)
	defer s.idle.Add(-1)
	if idle > maxIdleFlushers {
		return nil
	}
	select {
	case o := <-s.requests:
		return o
	case <-s.env.Stopped():
		return nil
	}
}
