package replica

import (
	"slices"

	"zebu/proto"
)

// maxHeldBytes is the size of a connection's held output above which another event closes it.
// Replies are limited by the requests in flight.
const maxHeldBytes = 16 << 20

// heldOutput is what a connection must not be sent yet, because service is suspended (suspend.go)
// or the lease of its session is too old (lease.go).
type heldOutput struct {
	outs []Output
	buf  []byte // has their bytes
}

// MayAnswer reports whether an answer may be sent to c at the given monotonic time. If not, a read
// must be submitted instead of run at once. The caller must hold the state lock, and must read the
// clock after it has got the request.
func (r *Replica) MayAnswer(c *Conn, now proto.Millis) bool {
	return !r.suspension.active && c.held == nil && r.hasLease(c, now)
}

// emit sends an output, or holds it.
func (r *Replica) emit(o Output) {
	c := o.Conn
	switch {
	case !r.keepsClients || r.MayAnswer(c, r.now.Mono):
		r.out = append(r.out, o)
	case o.Close && o.Start == o.End: // it tells the client nothing
		r.dropHeld(c)
		r.out = append(r.out, o)
	case o.Close && !r.suspension.active: // the client will not count on this connection
		r.release(c)
		r.out = append(r.out, o)
	case !o.Reply && c.held != nil && len(c.held.buf) > maxHeldBytes:
		r.closeConn(c)
	default:
		r.hold(o)
	}
}

func (r *Replica) hold(o Output) {
	c := o.Conn
	if c.held == nil {
		c.held = &heldOutput{}
		r.holders = append(r.holders, c)
	}
	h, start := c.held, len(c.held.buf)
	h.buf = append(h.buf, r.buf[o.Start:o.End]...)
	o.Start, o.End = start, len(h.buf)
	h.outs = append(h.outs, o)
	// An event is no sign of life. If it renewed the lease, a dead client's session might not end.
	if o.Reply {
		r.wantLease(c)
	}
	r.leases.urgent = r.leases.urgent || c.lease.listed
}

// release sends the held output of c.
func (r *Replica) release(c *Conn) {
	h := c.held
	if h == nil {
		return
	}
	c.held = nil
	offset := len(r.buf)
	r.buf = append(r.buf, h.buf...)
	for _, o := range h.outs {
		o.Start, o.End = o.Start+offset, o.End+offset
		r.out = append(r.out, o)
	}
}

// releaseHeld sends the held output of all connections that have a lease. Service must not be
// suspended.
func (r *Replica) releaseHeld() {
	r.holders = slices.DeleteFunc(r.holders, func(c *Conn) bool {
		if r.hasLease(c, r.now.Mono) {
			r.release(c)
		}
		return c.held == nil
	})
}

// dropHeld drops the held output of a connection that ends. The audit log still gets the results of
// its writes, if they are known to be committed.
func (r *Replica) dropHeld(c *Conn) {
	if c.held == nil || !r.opt.Audit || r.suspension.active {
		c.held = nil
		return
	}
	h := c.held
	h.outs = slices.DeleteFunc(h.outs, func(o Output) bool { return !o.Reply || !IsWrite(o.Op) })
	for i := range h.outs {
		h.outs[i].Lost = true
	}
	r.release(c)
}
