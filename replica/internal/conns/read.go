package conns

import (
	"zebu/proto"
	"zebu/replica/internal/reads"
)

// The methods in this file change nothing in the table, so several goroutines may call them while
// they hold the state lock for reading.

// Client returns the data about c that a read needs. It returns nil if c has no slot, as after a
// close, because c.ID may then belong to another connection.
func (c *Conn) Client() *reads.Client {
	if !c.open {
		return nil
	}
	return &reads.Client{ID: c.ID, Session: c.Session, IDs: c.IDs, Keeper: &c.keeper}
}

// MayAnswer reports whether nothing forbids a response to c: a suspension, [Table.HoldAll], earlier
// output of c that is still held, or a session lease that is too old at the monotonic time now. If
// it returns false, a read must be queued instead of running immediately. The caller must hold the
// state lock, and now must not be earlier than the arrival of the request.
func (t *Table) MayAnswer(c *Conn, now proto.Millis) bool {
	return !t.IsHolding() && t.mayAnswerPing(c, now)
}

// mayAnswerPing is like MayAnswer, but for a ping. A ping reply only confirms the session, so
// [Table.HoldAll] does not block it.
func (t *Table) mayAnswerPing(c *Conn, now proto.Millis) bool {
	return !t.suspension.active && c.heldOutput == nil && t.hasLease(c, now)
}
