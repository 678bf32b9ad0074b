package replica

import "zebu/replica/internal/conns"

// RunReferenceSize is the memory of one connection's reference to an [EventRun].
const RunReferenceSize = conns.RunReferenceSize

// HeldEventBytes returns the memory of the watch events that wait for a leader or a session lease.
// It needs the state lock for reading, as do HeldFor and HeldShare of a [Conn].
func (r *Replica) HeldEventBytes() int { return r.conns.HeldEventBytes() }

// DropHeldEvents frees the waiting events of a connection that the caller has closed. It needs the
// state lock for writing.
func (r *Replica) DropHeldEvents(c *Conn) { r.locked().conns.DropHeldEvents(c) }
