package replica

import (
	"zebu/proto"
	"zebu/replica/internal/conns"
)

// RunReferenceSize is the memory of one connection's reference to an [EventRun].
const RunReferenceSize = conns.RunReferenceSize

// HeldEventBytes returns the memory of the watch events that wait for a leader or a session lease.
// It needs the state lock for reading, as do [Conn.HeldFor] and [Conn.HeldShare].
func (r *Replica) HeldEventBytes() int { return r.conns.HeldEventBytes() }

// HeldFor returns how long output for c has waited for a leader or a session lease, or 0.
func (c *Conn) HeldFor(now proto.Millis) proto.Millis { return c.unwrap().HeldFor(now) }

// HeldShare returns the part of [Replica.HeldEventBytes] that is due to c, whose output must be
// waiting. A shared event is divided among the connections that wait for it.
func (c *Conn) HeldShare() int { return c.unwrap().HeldShare() }

// DropHeldEvents frees the waiting events of a connection that the caller has closed. It needs the
// state lock for writing.
func (r *Replica) DropHeldEvents(c *Conn) { r.locked().conns.DropHeldEvents(c.unwrap()) }
