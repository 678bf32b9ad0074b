package conns

import (
	"slices"

	"zebu/proto"
	"zebu/replica/internal/requests"
)

// maxHeldBytes limits the watch events that are held back for one connection. The next event beyond
// it closes the connection. Held replies are already limited by the requests in flight.
const maxHeldBytes = 16 << 20

// heldOutput holds the replies and events that a connection must not receive yet. The reason is a
// suspension (suspend.go), an outdated session lease (lease.go), or [Table.HoldAll].
type heldOutput struct {
	outs []Output
	buf  []byte // the bytes that outs refer to

	since      proto.Millis // when the first output was held
	eventBytes int          // the size of the watch events in outs

	// retried says that checkLeases has requested one more session lease for a held reply. If that
	// lease is too old on arrival as well, the connection is closed.
	retried bool
}

func (h *heldOutput) hasReply() bool {
	return slices.ContainsFunc(h.outs, func(o Output) bool { return o.Reply })
}

// emit passes an output to the caller, or holds it back if the client must not receive it yet.
func (x Exclusive) emit(o Output) {
	c := o.Conn
	switch {
	case x.maySend(c), o.Op == proto.OpPing && x.mayAnswerPing(c, x.now):
		x.pass(o)
	case o.Close && o.Start == o.End: // a close without data tells the client nothing
		x.dropHeld(c)
		x.pass(o)
	case o.Close && !x.suspension.active:
		// This reply needs no lease: after the close, the client assumes nothing about its session.
		x.release(c)
		x.pass(o)
	case !o.Reply && c.heldOutput != nil && c.heldOutput.eventBytes > maxHeldBytes:
		x.Close(c)
	default:
		x.hold(o)
	}
}

// maySend reports whether output for c need not be held back.
func (x Exclusive) maySend(c *Conn) bool { return !x.keepsClients || x.MayAnswer(c, x.now) }

// pass adds an output to those for the caller.
func (x Exclusive) pass(o Output) {
	if !x.lastOutput(o.Conn).join(&o) {
		o.Conn.lastOutput = len(x.out)
		x.out = append(x.out, o)
	}
}

// hold copies an output to the held output of its connection.
func (x Exclusive) hold(o Output) {
	c := o.Conn
	if c.heldOutput == nil {
		c.heldOutput = &heldOutput{since: x.now}
		x.withHeldOutput = append(x.withHeldOutput, c)
	}
	h, start := c.heldOutput, len(c.heldOutput.buf)
	h.buf = append(h.buf, x.buf[o.Start:o.End]...)
	o.Start, o.End = start, len(h.buf)
	if n := len(h.outs); n == 0 || !h.outs[n-1].join(&o) {
		h.outs = append(h.outs, o)
	}
	for _, run := range o.Events {
		h.eventBytes += len(run.Frames)
	}
	x.countHeld(o.Events, 1)
	// Request a session lease only for a reply. Renewing for watch events too could keep a dead
	// client's session alive forever.
	if o.Reply {
		x.wantLease(c)
	}
	x.leaseRequests.urgent = x.leaseRequests.urgent || c.lease.isWanted
}

// release sends the held output of c.
func (x Exclusive) release(c *Conn) {
	h := c.heldOutput
	if h == nil {
		return
	}
	c.heldOutput = nil
	offset := len(x.buf)
	x.buf = append(x.buf, h.buf...)
	for _, o := range h.outs {
		o.Start, o.End = o.Start+offset, o.End+offset
		x.countHeld(o.Events, -1)
		x.pass(o)
	}
}

// releaseHeld sends the held output of all connections that have a valid session lease or need
// none, unless HoldAll is in effect. It must not be called during a suspension.
func (x Exclusive) releaseHeld() {
	x.withHeldOutput = slices.DeleteFunc(x.withHeldOutput, func(c *Conn) bool {
		if x.hasLease(c, x.now) && !x.IsHolding() {
			x.release(c)
		}
		return c.heldOutput == nil
	})
}

// dropHeld discards the held output of a closing connection. The audit log still gets the results
// of its writes, if they are known to be committed.
func (x Exclusive) dropHeld(c *Conn) {
	x.DropHeldEvents(c)
	if c.heldOutput == nil || !x.opt.Audit || x.suspension.active {
		c.heldOutput = nil
		return
	}
	h := c.heldOutput
	h.outs = slices.DeleteFunc(h.outs,
		func(o Output) bool { return !o.Reply || !requests.IsWrite(o.Op) })
	for i := range h.outs {
		h.outs[i].Lost = true
	}
	x.release(c)
}

// holdState records whether [Table.HoldAll] is in effect.
type holdState struct {
	active bool
	since  proto.Millis // when the hold began; 0 if the connections may wait indefinitely
}

// HoldAll holds back all output except ping replies, because this server is a leader that cannot
// reach a quorum. othersMayServe says that the other servers could elect a leader. Connections are
// then closed after the same timeout as in a suspension, so that their clients can move.
func (t *Table) HoldAll(othersMayServe bool) {
	t.holding = holdState{active: true}
	if othersMayServe {
		t.holding.since = max(t.now, 1)
	}
}

// IsHolding reports whether HoldAll is in effect.
func (t *Table) IsHolding() bool { return t.holding.active }

// ReleaseAll ends the effect of [Table.HoldAll], and sends the held output of connections with a
// valid lease.
func (x Exclusive) ReleaseAll() {
	x.holding = holdState{}
	x.releaseHeld()
}
