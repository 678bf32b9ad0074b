// Package inbox passes the requests of clients to the loop.
package inbox

import (
	"sync"

	"zebu/replica"
	"zebu/server/internal/env"
)

// Kind is the kind of an item.
type Kind uint8

// The kinds of items.
const (
	Request Kind = iota // a request of a client that has a session
	Connect             // the first frame of a connection, which the loop decodes
	Closed              // the reader of a connection has ended
	Call                // a [replica.Call]
)

// Item is a task for the loop. Its body is in the arena of the inbox and is valid until the next
// Take.
type Item struct {
	Kind    Kind
	Conn    *replica.Conn
	Call    *replica.Call
	Request replica.Request
}

// Inbox passes requests from the readers of connections to the loop, in batches. Its size is
// limited. A full inbox applies backpressure: the readers wait and do not read their sockets, so
// that TCP slows the clients down.
type Inbox struct {
	// RunInline tries to run an iteration of the loop in the calling goroutine. It is optional, and
	// must be set before the first push.
	RunInline func() bool

	mu     sync.Mutex
	room   sync.Cond
	items  []Item
	arena  []byte
	closed bool
	wake   chan struct{} // contains a token while there are items

	taken      []Item // the items that the loop is handling; swapped with items
	takenArena []byte
}

// Limits of the inbox. Readers wait if either is exceeded.
const (
	MaxItems = 16 << 10
	maxBytes = 8 << 20
)

// New returns an empty inbox.
func New() *Inbox {
	in := &Inbox{wake: make(chan struct{}, 1)}
	in.room.L = &in.mu
	return in
}

// Push adds items. It copies their bodies, so that the caller can reuse them. It returns false if
// the loop has ended.
func (in *Inbox) Push(items []Item) bool { return in.push(items, nil) }

// PushAndRun is like Push, but may handle the items in place of the loop. The caller must hold no
// lock.
func (in *Inbox) PushAndRun(items []Item) bool { return in.push(items, in.RunInline) }

func (in *Inbox) push(items []Item, run func() bool) bool {
	in.mu.Lock()
	for !in.closed && (len(in.items) > MaxItems || len(in.arena) > maxBytes) {
		in.room.Wait()
	}
	if in.closed {
		in.mu.Unlock()
		return false
	}
	for i := range items {
		it := items[i]
		at := len(in.arena)
		// If the arena grows, it moves. The bodies that were added before remain valid in the old
		// one.
		in.arena = append(in.arena, it.Request.Body...)
		it.Request.Body = in.arena[at:len(in.arena):len(in.arena)]
		in.items = append(in.items, it)
	}
	first := len(in.items) == len(items)
	in.mu.Unlock()
	if first && (run == nil || !run()) {
		in.Wake()
	}
	return true
}

// Take returns all items. They are valid until the next Take. Only the loop calls it.
func (in *Inbox) Take() []Item {
	in.mu.Lock()
	clear(in.taken)
	in.items, in.taken = in.taken[:0], in.items
	if cap(in.takenArena) > 4<<20 {
		in.takenArena = nil
	}
	in.arena, in.takenArena = in.takenArena[:0], in.arena
	in.mu.Unlock()
	in.room.Broadcast()
	return in.taken
}

// Close makes all further calls of Push fail.
func (in *Inbox) Close() {
	in.mu.Lock()
	in.closed = true
	in.mu.Unlock()
	in.room.Broadcast()
}

// Wake makes the loop run an iteration, even if there are no items.
func (in *Inbox) Wake() { env.Signal(in.wake) }

// Woken returns the channel on which the loop waits for items and for Wake.
func (in *Inbox) Woken() <-chan struct{} { return in.wake }
