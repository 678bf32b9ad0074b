package replica

import (
	"zebu/proto"
	"zebu/session"
)

// openLocal creates a session that only this server knows
// (docs/protocol/sessions.md#local-sessions). There is no transaction for it, and it ends when the
// server closes all connections for lack of a leader.
func (r *Replica) openLocal(c *Conn, at proto.Millis) {
	c.local = true
	r.attach(c)
	r.locals.Track(c.Session, c.Timeout, r.now.Mono)
	r.answerConnect(c, true, at)
}

// resumeLocal resumes a local session of this server. It returns false if there is no such session.
func (r *Replica) resumeLocal(c *Conn, at proto.Millis) bool {
	if _, ok := r.locals.Timeout(c.Session); !ok {
		return false
	}
	c.local = true
	r.replaceConn(c)
	r.locals.Track(c.Session, c.Timeout, r.now.Mono)
	r.answerConnect(c, true, at)
	return true
}

// serverIDShift is the position, in bits, of the server's id in a session id
// (docs/protocol/sessions.md#session-id-and-password).
const serverIDShift = 56

// checkSession checks whether a request of session s may be carried out. owner is the connection or
// link that it came from.
//
// With local sessions, the leader may not know a session that another server has created, because
// it is local to a learner. Its requests are allowed, with two exceptions:
//
//   - A request that creates an ephemeral node needs a global session. Otherwise the node might
//     outlive the session.
//   - Requests of a global session that has ended are refused. They may still arrive from a server
//     that the client has left. ZooKeeper's leaders carry them out.
func (r *Replica) checkSession(s proto.SessionID, owner session.Owner, req *Request) proto.ErrCode {
	if r.opt.LocalSessions && !makesEphemeral(req.Op, req.Body) {
		if _, ok := r.locals.Timeout(s); ok {
			return proto.OK
		}
		_, known := r.tracker.Timeout(s)
		creator := proto.ServerID(uint64(s) >> serverIDShift)
		if !known && !r.past.has(s) && creator != r.opt.ServerID {
			return proto.OK
		}
	}
	return r.tracker.Check(s, owner)
}

// pastSessions are the global sessions that have ended most recently under this leader. With local
// sessions, few sessions become global. So a session stays in the list longer than an open link
// between servers can delay a request.
type pastSessions struct {
	ids   map[proto.SessionID]struct{}
	order []proto.SessionID // a ring buffer once it is full
	next  int
}

// maxPast is how many sessions are kept. They need about 3 MiB.
const maxPast = 1 << 16

func (p *pastSessions) has(s proto.SessionID) bool {
	_, ok := p.ids[s]
	return ok
}

func (p *pastSessions) add(s proto.SessionID) {
	if p.ids == nil {
		p.ids = map[proto.SessionID]struct{}{}
	}
	p.ids[s] = struct{}{}
	if len(p.order) < maxPast {
		p.order = append(p.order, s)
		return
	}
	delete(p.ids, p.order[p.next])
	p.order[p.next] = s
	p.next = (p.next + 1) % maxPast
}

// submitLocal handles a request of a local session. It returns false if the request must be handled
// like any other.
func (r *Replica) submitLocal(c *Conn, req *Request) bool {
	switch {
	case req.Refuse != proto.OK:
		return false
	case req.Op == proto.OpCloseSession:
		c.closeQueued = true
		r.enqueue(c, req) // no other server knows the session
		return true
	case !makesEphemeral(req.Op, req.Body):
		return false
	case !r.opt.UpgradeLocal:
		req.Refuse = proto.ErrEphemeralOnLocalSession
	default:
		r.upgrade(c)
	}
	return false
}

// upgrade makes a local session global, with the same id, before the request that needs this.
func (r *Replica) upgrade(c *Conn) {
	c.local = false
	r.locals.Remove(c.Session)
	r.createSession(c, 0)
}

// makesEphemeral reports whether a request creates an ephemeral node. It ignores what it cannot
// decode.
func makesEphemeral(op proto.OpCode, body []byte) bool {
	d := proto.NewDecoder(body)
	if op == proto.OpMulti {
		return multiMakesEphemeral(&d)
	}
	return createsEphemeral(op, &d)
}

func createsEphemeral(op proto.OpCode, d *proto.Decoder) bool {
	if op.Plain() != proto.OpCreate && op != proto.OpCreate2 {
		return false
	}
	var c proto.CreateRequest
	c.Decode(d)
	return d.Err() == nil && c.Flags.Ephemeral()
}

func multiMakesEphemeral(d *proto.Decoder) bool {
	for {
		var h proto.MultiHeader
		h.Decode(d)
		if d.Err() != nil || h.Done {
			return false
		}
		switch h.Op.Plain() {
		case proto.OpCreate, proto.OpCreate2:
			if createsEphemeral(h.Op, d) {
				return true
			}
		case proto.OpCreateTTL:
			var c proto.CreateTTLRequest
			c.Decode(d)
			if d.Err() == nil && c.Flags.Ephemeral() {
				return true // in a multi, this is a create
			}
		case proto.OpCreateContainer:
			var c proto.CreateRequest
			c.Decode(d)
		case proto.OpDelete, proto.OpCheck:
			var c proto.PathVersion
			c.Decode(d)
			h.Op.SkipKeeperFields(d)
		case proto.OpSetData:
			var c proto.SetDataRequest
			c.Decode(d)
		default:
			return false
		}
	}
}

// expireLocal closes the local sessions that have expired.
func (r *Replica) expireLocal() {
	r.due = r.locals.Due(r.now.Mono, r.due[:0])
	for _, s := range r.due {
		r.locals.Remove(s)
		r.counts.ExpiredSessions++
		r.noteLocalExpiry(s)
		if c := r.bySession[s]; c != nil {
			r.closeConn(c)
		}
	}
}
