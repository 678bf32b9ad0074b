package sim

import (
	"cmp"
	"slices"

	"zebu/proto"
)

// sessionRecord is what the servers have told the client of a session.
type sessionRecord struct {
	trustedUntil Time           // the client may count on the session until then
	server       proto.ServerID // has sent the message that lets it do so
	repliedAt    Time           // when a server last sent it a reply under a lease
	// lastAnswered is the cxid of the newest request that has been answered, by any server.
	lastAnswered int32
	isGlobal     bool // its creation is committed, and its end is not
	ended        bool // the end of the session is committed
}

// sessionRecord returns the record of a session.
func (c *checker) sessionRecord(id proto.SessionID) *sessionRecord {
	s := c.sessions[id]
	if s == nil {
		s = &sessionRecord{}
		c.sessions[id] = s
	}
	return s
}

// allFailOverFast reports whether all servers make claims and grant leases.
func (o *Options) allFailOverFast() bool {
	servers := uint64(1)<<(o.Voters+o.Observers+1) - 2
	return o.SlowFailover&servers == 0
}

// checkSent checks a message that a server sends to a client, on a connection that stays open. The
// client then counts on its session for two thirds of the timeout. So the session must not expire
// before that.
func (c *checker) checkSent(conn *clientConn, isEvent bool) {
	w, h := c.w, conn.h
	timeout := Time(conn.rc.Timeout) * Millisecond
	// A server cannot know for how long its clock has stood still.
	clockStopped := h.clockStoppedUntil != 0 && w.now < h.clockStoppedUntil+2*timeout
	if !w.o.allFailOverFast() || clockStopped || w.dismissed || !conn.e.open {
		return
	}
	s := c.sessionRecord(conn.rc.Session)
	if s.ended {
		w.recordFailure("server %d serves session %v, which has expired", h.id, conn.rc.Session)
	}
	// Instead of waiting for a client that does not ping, a server closes the connection in time.
	if isEvent && w.now > conn.lastReceived+timeout/3 {
		return
	}
	if !isEvent {
		s.repliedAt = w.now
	}
	trust := timeout * 2 / 3
	if w.clocksDrift() {
		trust -= timeout / 8
	}
	if until := w.now + trust; until > s.trustedUntil {
		s.trustedUntil, s.server = until, h.id
	}
}

// clocksDrift reports whether the clock of a server has ever had the wrong speed.
func (w *World) clocksDrift() bool {
	for _, h := range w.hosts {
		if h.nextClockRate != 0 {
			return true
		}
	}
	return false
}

// checkProposedEnd checks the end of a session when it is first logged. A leader gives each session
// its full timeout from the start of its epoch. With fast failover, only the first leader after the
// last lease must do that.
func (c *checker) checkProposedEnd(hdr *proto.TxnHeader) {
	c.closed[hdr.ClientID] = true
	millis := cmp.Or(c.timeouts[hdr.ClientID], c.w.o.negotiatedTimeout())
	timeout := Time(millis) * fastestSecond / 1000
	start := c.epochStarts[hdr.Zxid.Epoch()]
	since := start.at
	if hdr.Cxid != 0 || c.w.now >= since+timeout || c.w.dismissed {
		return
	}
	// A reply can go out for less than half of the timeout, on a slow clock a little more,
	// after the start of its lease.
	leaseStart := c.sessionRecord(hdr.ClientID).repliedAt - Time(millis)*Millisecond*6/10
	first := slices.IndexFunc(c.timeoutStarts, func(t Time) bool { return t > leaseStart })
	if first >= 0 && start.leader != nil && start.leader.memberOptions().FastFailover {
		since = min(since, c.timeoutStarts[first])
	}
	c.count("sessions expired under several leaders")
	if c.w.now < since+timeout {
		c.w.recordFailure("%s expires session %v, whose timeout has begun at %v",
			lazyZxid(hdr.Zxid), hdr.ClientID, since)
	}
}

// checkExpiry checks a committed transaction that may be the expiry of a session. The requests of
// clients have positive cxids.
func (c *checker) checkExpiry(z proto.Zxid) {
	hdr := &c.txns[z].hdr
	if hdr.Type == proto.OpCreateSession { // a server whose clock was set back may reuse an id
		s := c.sessionRecord(hdr.ClientID)
		s.isGlobal, s.ended = true, false
	}
	if hdr.Type != proto.OpCloseSession {
		return
	}
	s := c.sessionRecord(hdr.ClientID)
	if hdr.Cxid == 0 && c.w.now < s.trustedUntil && !c.w.dismissed {
		c.w.recordFailure("%s expires session %v, but server %d lets its client count on it "+
			"until %v", lazyZxid(z), hdr.ClientID, s.server, s.trustedUntil)
	}
	*s = sessionRecord{ended: hdr.Cxid == 0}
}

// wasLocal reports whether a session that its client has closed was a local one. x is the
// transaction at the zxid of the reply, or nil.
func (c *checker) wasLocal(id proto.SessionID, x *txn) bool {
	closesIt := x != nil && x.hdr.Type == proto.OpCloseSession && x.hdr.ClientID == id
	return c.w.o.LocalSessions && !closesIt && !c.sessionRecord(id).isGlobal
}

// checkNotOvertaken checks a write when it is committed. No later request of its session
// may have been answered, not even a read on another connection.
func (c *checker) checkNotOvertaken(z proto.Zxid) {
	hdr := &c.txns[z].hdr
	s := c.sessions[hdr.ClientID]
	// A local session resumes without a claim.
	claims := c.w.o.allFailOverFast() && !c.w.o.LocalSessions
	if claims && s != nil && s.lastAnswered > hdr.Cxid && !c.w.dismissed {
		c.w.recordFailure("%s is request %d of session %v, but request %d was answered before",
			lazyZxid(z), hdr.Cxid, hdr.ClientID, s.lastAnswered)
	}
}

// recordAnswered records that a client has got the reply to a request.
func (c *checker) recordAnswered(cl *client, xid int32) {
	s := c.sessionRecord(cl.session)
	s.lastAnswered = max(s.lastAnswered, xid)
}

// isAskedFor reports whether some client must get sessions with this timeout.
func (w *World) isAskedFor(timeout int32) bool {
	asks := func(c *client) bool { return negotiate(c.timeout()) == timeout }
	return timeout == w.o.negotiatedTimeout() || slices.ContainsFunc(w.clients, asks)
}
