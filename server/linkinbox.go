package server

import (
	"sync"
	"sync/atomic"

	"zebu/transport"
)

const (
	// linkEvents is the number of events from quorum links that can wait for the loop. Beyond that,
	// the readers of the links wait.
	linkEvents = 256
	// inlinePackets is the largest number of packets that the reader of a link handles itself.
	inlinePackets = 4
)

// linkInbox passes the events of quorum links to the loop.
//
// While the loop waits for input, the reader of a link may run one iteration in its place. That
// saves a switch between threads for each packet. That matters for a client with one write at a
// time.
//
// This is the only place where the loop's state passes to another goroutine. Whoever holds mu owns
// that state. Readers never wait for mu. An iteration must never wait for the reader of a link,
// because it may be running in that goroutine.
type linkInbox struct {
	events chan transport.LinkEvent
	// pending counts the events that have arrived and have not been handled. It includes one that
	// the loop has received while it waits for mu. No later event may be handled before these.
	pending atomic.Int64
	wake    chan struct{} // wakes the loop

	mu sync.Mutex // the loop holds it, except between release and acquire
	// inline runs an iteration for an event. It returns false to leave the event to the loop.
	inline func(transport.LinkEvent) (bool, error)
	err    error // of inline; no iteration may follow it
}

// newLinkInbox returns an inbox whose lock is held for the loop.
func newLinkInbox(wake chan struct{}, inline func(transport.LinkEvent) (bool, error)) *linkInbox {
	in := &linkInbox{events: make(chan transport.LinkEvent, linkEvents), wake: wake, inline: inline}
	in.mu.Lock()
	return in
}

// release lets readers run iterations. The loop must not use its state until acquire.
func (in *linkInbox) release() { in.mu.Unlock() }

// acquire waits until no reader runs an iteration. It returns the error of one that has failed.
func (in *linkInbox) acquire() error {
	in.mu.Lock()
	return in.err
}

// drain calls handle for an event that the loop has received, and for those that wait behind it.
func (in *linkInbox) drain(ev *transport.LinkEvent, handle func(*transport.LinkEvent)) {
	handle(ev)
	n := len(in.events)
	for range n {
		*ev = <-in.events
		handle(ev)
	}
	in.pending.Add(-1 - int64(n))
}

// HandleEvent implements [transport.LinkHandler].
func (in *linkInbox) HandleEvent(ev transport.LinkEvent, closed <-chan struct{}) {
	if in.pending.Add(1) > 1 || !in.tryInline(ev) {
		select {
		case in.events <- ev:
			return
		case <-closed:
		}
	}
	in.pending.Add(-1)
}

func (in *linkInbox) tryInline(ev transport.LinkEvent) (handled bool) {
	if n := len(ev.Packets); n == 0 || n > inlinePackets || !in.mu.TryLock() {
		return false
	}
	defer in.mu.Unlock()
	if in.err != nil {
		return false
	}
	if handled, in.err = in.inline(ev); in.err != nil {
		signal(in.wake)
	}
	return handled
}
