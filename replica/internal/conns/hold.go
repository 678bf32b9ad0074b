package conns

import (
	"slices"

	"zebu/proto"
	"zebu/replica/internal/requests"
)

// maxHeldBytes is the size of a connection's held events above which another one closes it.
// Replies are limited by the requests in flight.
const maxHeldBytes = 16 << 20

// heldOutput is what a connection must not be sent yet, because service is suspended (suspend.go),
// the lease of its session is too old (lease.go), or the server has called [Table.HoldAll].
type heldOutput struct {
	outs []Output
	buf  []byte // has their bytes

	eventBytes int // the part of buf that is not replies

	retried bool // a lease has come too late, and another has been requested
}

func (h *heldOutput) hasReply() bool {
	return slices.ContainsFunc(h.outs, func(o Output) bool { return o.Reply })
}

// emit sends an output, or holds it.
func (x Exclusive) emit(o Output) {
	c := o.Conn
	switch {
	case !x.keepsClients || x.MayAnswer(c, x.now),
		o.Op == proto.OpPing && x.mayAnswerPing(c, x.now):
		x.out = append(x.out, o)
	case o.Close && o.Start == o.End: // it tells the client nothing
		x.dropHeld(c)
		x.out = append(x.out, o)
	case o.Close && !x.suspension.active: // the client will not count on this connection
		x.release(c)
		x.out = append(x.out, o)
	case !o.Reply && c.heldOutput != nil && c.heldOutput.eventBytes > maxHeldBytes:
		x.Close(c)
	default:
		x.hold(o)
	}
}

func (x Exclusive) hold(o Output) {
	c := o.Conn
	if c.heldOutput == nil {
		c.heldOutput = &heldOutput{}
		x.withHeldOutput = append(x.withHeldOutput, c)
	}
	h, start := c.heldOutput, len(c.heldOutput.buf)
	h.buf = append(h.buf, x.buf[o.Start:o.End]...)
	o.Start, o.End = start, len(h.buf)
	h.outs = append(h.outs, o)
	// An event is no sign of life. If it renewed the lease, a dead client's session might not end.
	if o.Reply {
		x.wantLease(c)
	} else {
		h.eventBytes += o.End - o.Start
	}
	x.sessionLeases.urgent = x.sessionLeases.urgent || c.lease.listed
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
		x.out = append(x.out, o)
	}
}

// releaseHeld sends the held output of all connections that have a lease. Service must not be
// suspended.
func (x Exclusive) releaseHeld() {
	x.withHeldOutput = slices.DeleteFunc(x.withHeldOutput, func(c *Conn) bool {
		if x.hasLease(c, x.now) && !x.IsHolding() {
			x.release(c)
		}
		return c.heldOutput == nil
	})
}

// dropHeld drops the held output of a connection that ends. The audit log still gets the results of
// its writes, if they are known to be committed.
func (x Exclusive) dropHeld(c *Conn) {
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

// holding is the effect of [Table.HoldAll].
type holding struct {
	active bool
	since  proto.Millis // when it began, if the connections are limited; otherwise 0
}

// HoldAll holds all output but the replies to pings, because this server is a leader that hears no
// quorum. If other servers may serve, the connections are limited as in a suspension.
func (t *Table) HoldAll(othersMayServe bool) {
	t.holding = holding{active: true}
	if othersMayServe {
		t.holding.since = max(t.now, 1)
	}
}

// IsHolding reports whether HoldAll is in effect.
func (t *Table) IsHolding() bool { return t.holding.active }

// ReleaseAll ends HoldAll.
func (x Exclusive) ReleaseAll() {
	x.holding = holding{}
	x.releaseHeld()
}
