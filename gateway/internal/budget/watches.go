package budget

import (
	"cmp"
	"maps"
	"slices"

	"zebu/internal/optional"
)

// NewReceipt returns a reservation for one message of a watch stream, whose memory the node counts.
// The channel is closed when the message has been sent or dropped.
func (r *Reservation) NewReceipt() (*Reservation, <-chan struct{}) {
	receipt := r.Another(Responses)
	receipt.lane, receipt.released = &account{conn: r.conn}, make(chan struct{})
	receipt.grow(Overhead)
	return receipt, receipt.released
}

// AddWatches registers a watch stream of the connection, until remove is called.
func (c *Conn) AddWatches(w optional.CountedWatches) (remove func()) {
	c.limit.mu.Lock()
	defer c.limit.mu.Unlock()
	if c.watches == nil {
		c.watches = map[optional.CountedWatches]struct{}{}
	}
	c.watches[w] = struct{}{}
	return func() {
		c.limit.mu.Lock()
		defer c.limit.mu.Unlock()
		delete(c.watches, w)
	}
}

// closeUnreadWatches closes connections that read at most small responses, until the remaining
// watches fit into their memory, or have one connection. It begins with those whose watches hold
// the most. gRPC has no way to take back a message, or to reset only its stream.
func (l *Limit) closeUnreadWatches() {
	held, excess, watching := map[*Conn]int64{}, int64(0), 0
	l.mu.Lock()
	for c := range l.conns {
		watching += min(len(c.watches), 1)
		if c.unreadChecks < stallChecks {
			continue
		}
		for w := range c.watches {
			var own int64
			own, excess = w.Holdings()
			held[c] += own
		}
	}
	l.mu.Unlock()
	heavyFirst := func(a, b *Conn) int { return cmp.Compare(held[b], held[a]) }
	for _, c := range slices.SortedFunc(maps.Keys(held), heavyFirst) {
		if excess <= 0 || watching < 2 || held[c] <= MaxSmall {
			return
		}
		l.closeUnread(c, held[c])
		excess, watching = excess-held[c], watching-1
	}
}
