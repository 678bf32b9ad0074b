package conns

import (
	"zebu/proto"
	"zebu/replica/internal/requests"
	"zebu/session"
)

// Only one server knows a local session (docs/protocol/sessions.md#local-sessions). There is no
// transaction for it, and it ends when the server closes all connections for lack of a leader.

// AllowLocal enables local sessions. A second call does nothing.
func (t *Table) AllowLocal() {
	if t.locals == nil {
		t.locals = session.NewTracker(t.opt.Tick)
	}
}

// Locals returns the expiry tracker of the local sessions, or nil if they are not enabled.
func (t *Table) Locals() *session.Tracker { return t.locals }

// IsLocal reports whether s is a local session of this server.
func (t *Table) IsLocal(s proto.SessionID) bool {
	if t.locals == nil {
		return false
	}
	_, ok := t.locals.Timeout(s)
	return ok
}

// ServeLocal creates or resumes the local session h.Conn.Session, and completes the handshake.
func (x Exclusive) ServeLocal(h Handshake) {
	c := h.Conn
	c.local = true
	x.Replace(c)
	x.locals.Track(c.Session, c.Timeout, x.now)
	x.answerConnect(c, true, h.At)
}

// ExpireLocal ends the local sessions that have expired, and returns them.
func (x Exclusive) ExpireLocal() []proto.SessionID {
	if x.locals == nil {
		return nil
	}
	expired := x.locals.Due(x.now, nil)
	for _, s := range expired {
		x.locals.Remove(s)
		x.EndSession(s)
	}
	return expired
}

// admitLocal handles the requests that are special in a local session: closing it, and creating an
// ephemeral node. It returns true if the session must first be upgraded to a global one.
func (t *Table) admitLocal(c *Conn, req *requests.Request) (upgraded bool) {
	switch {
	case req.Op == proto.OpCloseSession:
		c.closeQueued = true
	case !requests.MakesEphemeral(req.Op, req.Body):
		return false
	case !t.opt.UpgradeLocal:
		req.Refuse = proto.ErrEphemeralOnLocalSession
	default:
		c.local = false
		t.locals.Remove(c.Session)
		return true
	}
	return false
}
