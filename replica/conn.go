package replica

import (
	"zebu/proto"
	"zebu/session"
	"zebu/watch"
)

// Conn is the replica's part of a client connection. Before the handshake, it is the zero value
// with IDs set.
type Conn struct {
	ID      watch.ConnID
	Session proto.SessionID // 0 until the session is set up
	Timeout int32           // negotiated, milliseconds

	// Handle belongs to the caller. With it, the caller finds its own part of the connection in an
	// Output.
	Handle any

	// IDs are the identities that the client has authenticated. The slice is replaced, never
	// changed in place.
	IDs []proto.ID

	keeper proto.KeeperFlags // those that the client has read; 0 means ZooKeeper's protocol

	hasReadOnly  bool // the handshake had the byte readOnly, so the answer must have it too
	open         bool // has a slot
	disconnected bool // has been disconnected
	local        bool // only this server knows its session
	closeQueued  bool // its local session ends when the earlier requests are answered
	active       bool // is in leaderRequests.activeConns
	established  bool // the answer to the handshake has been made
	moved        bool // another connection has used the session since; see claim.go

	paced int // the ephemeral nodes for which it has paused; see ephemeralpace.go

	lease lease
	held  *heldOutput    // nil if there is none
	kept  []pendingWrite // writes and syncs that wait for a leader, in order

	// submitted and completed count this connection's writes. A read that arrives after an
	// unfinished write waits in queue.
	submitted, completed uint64
	queue                []queuedRead
	queueBuf             []byte
}

// queuedRead is a read that runs as soon as Conn.completed has reached its field after.
type queuedRead struct {
	req   Request
	after uint64
}

// Request is a client's request as received. Body may point into the caller's buffer and is valid
// only during the call.
type Request struct {
	Xid  int32
	Op   proto.OpCode
	Body []byte
	IDs  []proto.ID   // the connection's identities when the request arrived
	At   proto.Millis // when it arrived, by the caller's clock; returned in the Output

	// Refuse, unless it is OK, is the answer. The request keeps its place in the order but is not
	// carried out.
	Refuse proto.ErrCode
}

// Output is something to send to a connection: the bytes [Start, End) of the lent buffer. If Close
// is set, the connection must be closed after that. A reply also contains data for statistics. An
// event has Xid proto.XidWatcherEvent.
type Output struct {
	Conn       *Conn
	Start, End int
	Close      bool
	Reply      bool // answers a request, which the fields below describe
	Lost       bool // the connection was closed before its write was complete; for the audit log
	Xid        int32
	Op         proto.OpCode
	Err        proto.ErrCode
	At         proto.Millis
	Zxid       proto.Zxid
}

// Busy reports whether the connection has unfinished writes, or reads that wait for them. If so, a
// read must be submitted instead of run at once.
//
// Deprecated: count the submitted requests that have no reply, as the server does. Busy misses
// replies that are held back.
func (c *Conn) Busy() bool {
	return c.submitted != c.completed || len(c.queue) > 0
}

// Connect handles the first frame of a connection (docs/protocol/sessions.md#connecting): it
// creates a session or resumes one. The answer is an Output with Op createSession. A refused client
// gets an answer of zeros, and its connection is closed.
func (r *Replica) Connect(c *Conn, req *proto.ConnectRequest, at proto.Millis) {
	c.hasReadOnly = req.HasReadOnly
	if r.refusesHandshake(req) {
		r.answerConnect(c, false, at)
		return
	}
	clientIsAhead := req.LastZxidSeen > max(r.applied, r.epochStart)
	refusesReadOnly := r.role == readOnly && !req.ReadOnly
	if r.role == idle || clientIsAhead || refusesReadOnly {
		r.closeConn(c)
		return
	}
	c.Timeout = session.Negotiate(req.Timeout, r.opt.MinSessionTimeout, r.opt.MaxSessionTimeout)
	if req.SessionID != 0 {
		r.resume(c, req, at)
		return
	}
	c.Session = r.ids.Next()
	for r.sessionKnown(c.Session) {
		c.Session = r.ids.Next()
	}
	switch {
	case r.opt.LocalSessions:
		r.openLocal(c, at)
		return
	case r.role == readOnly:
		r.rejectReadOnly(c)
		return
	}
	r.attach(c)
	r.createSession(c, at)
}

// createSession makes the transaction that creates the session of c.
func (r *Replica) createSession(c *Conn, at proto.Millis) {
	c.lease.start = r.now.Mono
	if r.role == forwarding {
		r.touch(c)
	}
	r.write(c, &Request{Op: proto.OpCreateSession, Body: proto.AppendInt32(nil, c.Timeout), At: at})
}

// owner returns c's number in the session tracker. 0 means no owner. Links of learners have
// negative numbers.
func (c *Conn) owner() session.Owner { return session.Owner(c.ID) + 1 }

func (r *Replica) sessionKnown(id proto.SessionID) bool {
	if r.role != leading {
		_, ok := r.table.Timeout(id)
		return ok || r.bySession[id] != nil
	}
	_, ok := r.tracker.Timeout(id)
	return ok
}

// resume resumes a session if the client knows its password and the session is alive. A learner
// asks its leader whether it is alive. The connection that had the session is closed.
func (r *Replica) resume(c *Conn, req *proto.ConnectRequest, at proto.Millis) {
	if !session.CheckPassword(req.SessionID, req.Passwd) {
		r.answerConnect(c, false, at)
		return
	}
	c.Session = req.SessionID
	if r.opt.LocalSessions {
		if resumed := r.resumeLocal(c, at); resumed {
			return
		}
	}
	r.resumeGlobal(c, at)
}

// resumeGlobal resumes a session that is not local to this server.
func (r *Replica) resumeGlobal(c *Conn, at proto.Millis) {
	c.lease.start = r.now.Mono
	switch r.role {
	case readOnly:
		r.closeConn(c) // only a leader knows whether the session is alive
		return
	case forwarding:
		r.leaveOldConn(c.Session)
		r.revalidate(c, at)
		return
	}
	if !r.resumeSession(c, at) {
		if r.standalone {
			r.answerConnect(c, false, at)
			return
		}
		p := pendingRevalidation{conn: c, receivedAt: at}
		r.newRevalidations = append(r.newRevalidations, p)
	}
}

// resumeSession continues a session on a standalone server or a leader. It returns false if there
// is no such session.
func (r *Replica) resumeSession(c *Conn, at proto.Millis) bool {
	if r.tracker.Check(c.Session, r.tracker.Owner(c.Session)) != proto.OK {
		return false
	}
	r.replaceConn(c)
	r.tracker.SetOwner(c.Session, c.owner())
	r.tracker.Track(c.Session, c.Timeout, r.now.Mono)
	r.accept(c, at)
	return true
}

// resumeOrReject answers a client whose session was unknown, after a quorum has confirmed that this
// server still leads.
func (r *Replica) resumeOrReject(c *Conn, at proto.Millis) {
	if c.disconnected {
		return
	}
	if !r.resumeSession(c, at) {
		r.answerConnect(c, false, at)
	}
}

// replaceConn makes c the connection of its session, and closes the one that had the session.
func (r *Replica) replaceConn(c *Conn) {
	if old := r.bySession[c.Session]; old != nil && old != c {
		r.closeConn(old)
	}
	r.attach(c)
}

// attach gives c a slot and makes it the connection of its session.
func (r *Replica) attach(c *Conn) {
	if n := len(r.free); n > 0 {
		c.ID, r.free = r.free[n-1], r.free[:n-1]
		r.conns[c.ID] = c
	} else {
		c.ID = watch.ConnID(len(r.conns))
		r.conns = append(r.conns, c)
	}
	c.open = true
	r.bySession[c.Session] = c
}

// Disconnect removes a connection and its watches. Its session continues until it expires. A second
// call does nothing.
func (r *Replica) Disconnect(c *Conn) {
	r.dropHeld(c)
	r.endConn(c)
}

// endConn removes a connection after its last output, which may still be held.
func (r *Replica) endConn(c *Conn) {
	c.queue, c.queueBuf = nil, nil
	c.disconnected = true
	r.detach(c)
}

// detach is the opposite of attach.
func (r *Replica) detach(c *Conn) {
	if !c.open {
		return
	}
	c.open, c.kept = false, nil
	r.conns[c.ID] = nil
	r.freeSlot(c.ID)
	if r.bySession[c.Session] == c {
		delete(r.bySession, c.Session)
	}
}

// Touch records that the connection's client was active at the given monotonic time.
func (r *Replica) Touch(c *Conn, at proto.Millis) {
	r.wantLease(c)
	switch {
	case !c.open:
	case c.local:
		r.locals.Touch(c.Session, at)
	case r.role == leading:
		r.tracker.Touch(c.Session, at)
	case r.role == forwarding:
		r.touch(c)
	}
}

// answerConnect writes the ConnectResponse. A refused client's connection is closed after it.
func (r *Replica) answerConnect(c *Conn, ok bool, at proto.Millis) {
	resp := proto.ConnectResponse{
		HasReadOnly: c.hasReadOnly,
		ReadOnly:    r.role == readOnly,
		Passwd:      make([]byte, 16),
	}
	c.established = ok
	if ok {
		pw := session.Password(c.Session)
		resp.Timeout, resp.SessionID, resp.Passwd = c.Timeout, c.Session, pw[:]
	}
	start := len(r.buf)
	r.buf = resp.Append(beginFrame(r.buf))
	endFrame(r.buf, start)
	out := Output{
		Conn:  c,
		Start: start,
		End:   len(r.buf),
		Close: !ok,
		Reply: true,
		Op:    proto.OpCreateSession,
		At:    at,
		Zxid:  r.applied,
	}
	if !ok {
		out.Err = proto.ErrSessionExpired
	}
	r.emit(out)
}

// rejectReadOnly refuses a client that requests a new global session while there is no leader. Like
// ZooKeeper, it sends the header of a reply where the client expects a ConnectResponse.
func (r *Replica) rejectReadOnly(c *Conn) {
	start := len(r.buf)
	r.buf = appendReplyHeader(r.buf, 0, r.applied, proto.ErrNotReadOnly)
	endFrame(r.buf, start)
	r.emit(Output{Conn: c, Start: start, End: len(r.buf), Close: true})
}

// beginFrame reserves space for the length in front of a message. endFrame fills it in.
func beginFrame(b []byte) []byte { return append(b, 0, 0, 0, 0) }

func endFrame(b []byte, start int) { proto.PutInt32(b[start:], int32(len(b)-start-4)) }
