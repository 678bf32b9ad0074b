package budget

import (
	"cmp"
	"maps"
	"slices"
)

// Watches is the part of gateway.Watches that a [Limit] needs.
type Watches interface {
	Holdings() (own, excess int64, lacks bool)
}

// NewReceipt returns a reservation for one message of a watch stream, whose memory the node counts.
// The channel is closed when the message has been sent or dropped.
func (r *Reservation) NewReceipt() (*Reservation, <-chan struct{}) {
	receipt := r.Another(Responses)
	receipt.lane, receipt.released = &account{conn: r.conn}, make(chan struct{})
	receipt.grow(Overhead)
	return receipt, receipt.released
}

// AddWatches registers a watch stream of the connection, until remove is called.
func (c *Conn) AddWatches(w Watches) (remove func()) {
	c.limit.mu.Lock()
	defer c.limit.mu.Unlock()
	if c.watches == nil {
		c.watches = map[Watches]struct{}{}
	}
	c.watches[w] = struct{}{}
	return func() {
		c.limit.mu.Lock()
		defer c.limit.mu.Unlock()
		delete(c.watches, w)
	}
}

// closeUnreadWatches closes connections that read at most small responses, until the remaining
// watches fit into their memory, or no other connection waits for it. It begins with those whose
// watches hold the most. gRPC has no way to take back a message, or to reset only its stream.
func (l *Limit) closeUnreadWatches() {
	held, waiting, excess := map[*Conn]int64{}, map[*Conn]bool{}, int64(0)
	l.mu.Lock()
	for c := range l.conns {
		for w := range c.watches {
			own, beyond, lacks := w.Holdings()
			excess = beyond
			if lacks {
				waiting[c] = true
			}
			if c.unreadChecks >= stallChecks {
				held[c] += own
			}
		}
	}
	l.mu.Unlock()
	heavyFirst := func(a, b *Conn) int { return cmp.Compare(held[b], held[a]) }
	for _, c := range slices.SortedFunc(maps.Keys(held), heavyFirst) {
		if excess <= 0 || held[c] <= MaxSmall || len(waiting) == 0 {
			return
		}
		if len(waiting) > 1 || !waiting[c] {
			l.closeUnread(c, held[c])
			excess -= held[c]
			delete(waiting, c)
		}
	}
}
