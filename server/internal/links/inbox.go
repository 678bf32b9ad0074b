package links

import (
	"sync"
	"sync/atomic"

	"zebu/server/internal/env"
	"zebu/transport"
)

const (
	// linkEvents is the number of events from quorum links that can wait for the loop, and
	// linkBytes the size of their packets. Beyond either, the readers of the links wait.
	linkEvents = 256
	linkBytes  = 4 << 20
	// inlinePackets is the largest number of packets that the reader of a link handles itself.
	inlinePackets = 32
)

// Inbox passes the events of quorum links to the loop.
//
// While the loop waits for input, the goroutine that has a small input may run one iteration in its
// place: the reader of a link or of a client connection, or the log writer. That saves a switch
// between threads, which matters for a client with few writes in flight.
//
// This is the only place where the loop's state passes to another goroutine. Whoever holds mu owns
// that state. Only the loop waits for mu. An iteration must never wait for one of these goroutines,
// because it may be running in it.
type Inbox struct {
	events chan transport.LinkEvent
	// pending counts the events that have arrived and have not been handled. It includes one that
	// the loop has received while it waits for mu. No later event may be handled before these.
	pending atomic.Int64
	wake    func() // wakes the loop

	bytes   atomic.Int64  // of the packets in events
	drained chan struct{} // contains a token if bytes may have fallen

	mu sync.Mutex // the loop holds it, except between Release and Acquire
	// inline runs an iteration for an event. It returns false to leave the event to the loop.
	inline func(transport.LinkEvent) (bool, error)
	err    error // the error of inline; no iteration may follow it
}

// NewInbox returns an inbox whose lock is held for the loop.
func NewInbox(wake func(), inline func(transport.LinkEvent) (bool, error)) *Inbox {
	in := &Inbox{
		events:  make(chan transport.LinkEvent, linkEvents),
		drained: make(chan struct{}, 1),
		wake:    wake,
		inline:  inline,
	}
	in.mu.Lock()
	return in
}

// Events returns the channel of the events. The loop must pass each one that it receives to Drain.
func (in *Inbox) Events() <-chan transport.LinkEvent { return in.events }

// Release lets readers run iterations. The loop must not use its state until Acquire.
func (in *Inbox) Release() { in.mu.Unlock() }

// Acquire waits until no reader runs an iteration. It returns the error of one that has failed.
func (in *Inbox) Acquire() error {
	in.mu.Lock()
	return in.err
}

// Drain calls handle for an event that the loop has received, and for those that wait behind it.
func (in *Inbox) Drain(ev *transport.LinkEvent, handle func(*transport.LinkEvent)) {
	size := sizeOf(ev)
	handle(ev)
	n := len(in.events)
	for range n {
		*ev = <-in.events
		size += sizeOf(ev)
		handle(ev)
	}
	in.pending.Add(-1 - int64(n))
	in.release(size)
}

func sizeOf(ev *transport.LinkEvent) (n int64) {
	for i := range ev.Packets {
		n += int64(len(ev.Packets[i].Data))
	}
	return n
}

func (in *Inbox) release(size int64) {
	if before := in.bytes.Add(-size) + size; before >= linkBytes {
		env.Signal(in.drained)
	}
}

// enqueue waits for room and adds an event. It returns false if closed is closed before that.
func (in *Inbox) enqueue(ev *transport.LinkEvent, closed <-chan struct{}) bool {
	waited := false
	for ; in.bytes.Load() >= linkBytes; waited = true {
		select {
		case <-in.drained:
		case <-closed:
			return false
		}
	}
	if waited {
		env.Signal(in.drained) // for the next reader that waits
	}
	size := sizeOf(ev)
	in.bytes.Add(size)
	select {
	case in.events <- *ev:
		return true
	case <-closed:
		in.release(size)
		return false
	}
}

// HandleEvent implements [transport.LinkHandler].
func (in *Inbox) HandleEvent(ev transport.LinkEvent, closed <-chan struct{}) {
	handled := false
	if pending := in.pending.Add(1); pending == 1 {
		handled = in.tryInline(ev)
	}
	if handled || !in.enqueue(&ev, closed) {
		in.pending.Add(-1)
	}
}

func (in *Inbox) tryInline(ev transport.LinkEvent) bool {
	n := len(ev.Packets)
	return n > 0 && n <= inlinePackets && in.TryRun(func() (bool, error) { return in.inline(ev) })
}

// TryRun calls iterate in place of the loop, if that is waiting for input. It returns false if the
// input is left to the loop.
func (in *Inbox) TryRun(iterate func() (bool, error)) (handled bool) {
	if !in.mu.TryLock() {
		return false
	}
	defer in.mu.Unlock()
	if in.err != nil {
		return false
	}
	handled, in.err = iterate()
	if in.err != nil {
		in.wake()
	}
	return handled
}
