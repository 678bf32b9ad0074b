package replica

import (
	"zebu/proto"
	"zebu/session"
)

// A client counts on its session for two thirds of the timeout after each message from its server.
// So a server sends one only while it knows that the session lives that long. It knows that from a
// lease:
//
//  1. At its time s, the server asks the leader to renew the sessions of its active clients.
//  2. The leader renews those that have not ended. It will not end them before s plus their
//     timeout, because it got the request after s.
//  3. The leader answers when it knows that a quorum has followed it after s (renew.go). Each later
//     leader needs a member of that quorum. So it begins after s, and it begins with full timeouts.
//
// The server's own clock measures the time since s. No two clocks are compared, and a process that
// was paused finds its leases old. Package session has the times.
//
// A connection gets its first lease with its session. No leader knows a new session before this
// server has asked for it, and a resumed one has a claim (claim.go). A local session needs none.
//
// Output without a lease is held until the next one (hold.go). If that does not come, the server
// closes the connection while the client can still resume its session elsewhere.

// lease is the lease of a connection's session.
type lease struct {
	start       proto.Millis // when this server asked for it
	wantedSince proto.Millis // since when the client's activity has waited for the next one, or 0
	listed      bool         // the connection is in leases.wanted
	// overdrawn says that an event was sent after the time for answers; see [Replica.checkLeases].
	overdrawn bool
}

// leases are a server's requests for leases. One at a time is on its way.
type leases struct {
	on     bool    // the leader grants them; during a suspension, the last leader did
	wanted []*Conn // wait for the next request
	urgent bool    // output waits for the next request

	asked   []*Conn // wait for the answer to the last request
	askedAt proto.Millis
	id      int64          // identifies the last request
	answer  *proto.Renewal // has arrived, and waits for Deliver

	checkedAt proto.Millis // the last call of checkLeases
}

// leaseInterval returns the shortest time between two requests that no output waits for, and
// between two checks of all connections.
func (r *Replica) leaseInterval() proto.Millis { return min(r.opt.Tick/4, 100) }

// startLeases prepares for a new leader. The leases of earlier leaders stay valid.
func (r *Replica) startLeases(on bool) {
	for _, c := range r.leases.wanted {
		c.lease.listed = false
	}
	if on && !r.leases.on { // no client has waited for a lease, however old its last one is
		for c := range r.Conns {
			c.lease = lease{start: c.lease.start}
		}
	}
	r.leases = leases{on: on, id: r.leases.id}
}

// needsLease reports whether the output for c depends on a lease.
func (r *Replica) needsLease(c *Conn) bool { return r.leases.on && c.open && !c.local }

// hasLease reports whether the lease of c, if it needs one, allows an answer at the given time.
func (r *Replica) hasLease(c *Conn, now proto.Millis) bool {
	return !r.needsLease(c) || now <= c.lease.start+session.AnswerTime(c.Timeout)
}

// wantLease records that the client of c was active.
func (r *Replica) wantLease(c *Conn) {
	if !r.needsLease(c) || c.lease.listed {
		return
	}
	c.lease.listed = true
	r.leases.wanted = append(r.leases.wanted, c)
	if c.lease.wantedSince == 0 {
		c.lease.wantedSince = max(r.now.Mono, 1)
	}
}

// nextRenewal returns when the next request is due. ok is false if none is.
func (r *Replica) nextRenewal() (at proto.Millis, ok bool) {
	l := &r.leases
	ok = len(l.wanted) > 0 && len(l.asked) == 0 && !r.suspension.active
	if l.urgent {
		return r.now.Mono, ok
	}
	return l.askedAt + r.leaseInterval(), ok
}

// askForLeases returns the next request.
func (r *Replica) askForLeases(self proto.ServerID) proto.Renewal {
	l := &r.leases
	l.asked, l.wanted = l.wanted, l.asked
	l.askedAt, l.urgent = r.now.Mono, false
	// An observer master can pass on an answer for an earlier process of this server.
	l.id = max(l.id+1, int64(r.now.Wall))
	request := proto.Renewal{Server: self, ID: l.id}
	request.Sessions = make([]proto.Touch, 0, len(l.asked))
	for _, c := range l.asked {
		c.lease.listed = false
		if c.open {
			request.Sessions = append(request.Sessions,
				proto.Touch{Session: c.Session, Timeout: c.Timeout})
		}
	}
	return request
}

// takeLeases handles the leader's answer, if it has arrived, and sends what has waited for it.
func (r *Replica) takeLeases() {
	l := &r.leases
	answer := l.answer
	l.answer = nil
	if answer == nil || answer.ID != l.id || r.suspension.active {
		return
	}
	refused := make(map[proto.SessionID]bool, len(answer.Sessions))
	for _, t := range answer.Sessions {
		refused[t.Session] = true
	}
	for _, c := range l.asked {
		if refused[c.Session] {
			// The session is about to end, or its creation has not reached the leader yet.
			r.wantLease(c)
			continue
		}
		c.lease = lease{start: max(c.lease.start, l.askedAt), listed: c.lease.listed}
		if c.lease.listed {
			c.lease.wantedSince = max(r.now.Mono, 1)
		}
	}
	clear(l.asked)
	l.asked = l.asked[:0]
	r.releaseHeld()
}

// checkLeases closes the connections whose leases end soon, although their clients are active.
//
// A client that does not ping gets no leases. Its connection stays open until its session expires,
// as in ZooKeeper. It still gets its events, but then the connection must end before the lease.
func (r *Replica) checkLeases() {
	now := r.now.Mono
	for _, c := range r.conns {
		if c == nil || !r.needsLease(c) {
			continue
		}
		l := &c.lease
		endsSoon := now >= l.start+session.CloseTime(c.Timeout)
		silent := l.wantedSince == 0
		unanswered := !silent && now >= l.wantedSince+session.MoveTime(c.Timeout)
		switch {
		case endsSoon && (unanswered || l.overdrawn):
			r.closeConn(c)
		case !endsSoon && silent && c.held != nil && !r.suspension.active:
			l.overdrawn = true
			r.release(c)
		}
	}
}

// checkClients closes the connections that have waited too long for a leader or a lease.
func (r *Replica) checkClients() {
	if !r.keepsClients || r.now.Mono < r.leases.checkedAt+r.leaseInterval() {
		return
	}
	r.leases.checkedAt = r.now.Mono
	r.checkLeases()
	if r.suspension.active {
		r.limitSuspension()
	} else {
		r.releaseHeld()
	}
}
