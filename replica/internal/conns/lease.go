package conns

import (
	"zebu/proto"
	"zebu/session"
)

// A client counts on its session for two thirds of the timeout after each message from its server.
// So a server sends one only while it knows that the session lives that long. It knows that from a
// session lease, which has nothing to do with the leases of etcd's API:
//
//  1. At its time s, the server asks the leader to renew the sessions of its active clients.
//  2. The leader renews those that have not ended. It will not end them before s plus their
//     timeout, because it got the request after s.
//  3. The leader answers when it knows that a quorum has followed it after s. Each later leader
//     needs a member of that quorum. So it begins after s. It begins with full timeouts, except
//     where a quorum knows that there has been no such request; see package expiry.
//
// The server's own clock measures the time since s. No two clocks are compared, and a process that
// was paused finds its leases old. Package session has the times.
//
// A connection gets its first lease with its session. No leader knows a new session before this
// server has asked for it, and a resumed one has a claim (claim.go). A local session needs none.
//
// A lagging learner's link is congested with transactions. So the leader also puts its last answer
// into its heartbeats, unless it lists more than 1,000 sessions. A number ties an answer to one
// request, so a repeated heartbeat extends nothing.
//
// Output without a lease is held until the next one (hold.go). If that does not come, the server
// closes the connection while the client can still resume its session elsewhere.

// lease is the lease of a connection's session.
type lease struct {
	start       proto.Millis // when this server asked for it
	wantedSince proto.Millis // since when the client's activity has waited for the next one, or 0
	listed      bool         // the connection is in sessionLeases.wanted
	// overdrawn says that an event was sent after the time for answers; see
	// [Exclusive.checkLeases].
	overdrawn bool
}

// sessionLeases are a server's requests for leases. One at a time is on its way.
type sessionLeases struct {
	on     bool    // the leader grants them; during a suspension, the last leader did
	wanted []*Conn // wait for the next request
	urgent bool    // output waits for the next request

	asked   []*Conn // wait for the answer to the last request
	askedAt proto.Millis
	id      int64          // identifies the last request
	answer  *proto.Renewal // has arrived, and waits for TakeLeases

	checkedAt proto.Millis // the last call of checkLeases
	resumedAt proto.Millis // see [Table.ProcessResumed]
}

// leaseInterval returns the shortest time between two requests that no output waits for, and
// between two checks of all connections.
func (t *Table) leaseInterval() proto.Millis { return min(t.opt.Tick/4, 100) }

// StartLeases prepares for a new leader. The leases of earlier leaders stay valid.
func (t *Table) StartLeases(on bool) {
	for _, c := range t.sessionLeases.wanted {
		c.lease.listed = false
	}
	if on && !t.sessionLeases.on { // no client has waited for a lease, however old its last one is
		for c := range t.All {
			c.lease = lease{start: c.lease.start, wantedSince: max(t.now, 1)}
		}
	}
	old := &t.sessionLeases
	t.sessionLeases = sessionLeases{on: on, id: old.id, resumedAt: old.resumedAt}
}

// UsesLeases reports whether the leader grants leases.
func (t *Table) UsesLeases() bool { return t.sessionLeases.on }

// BeginLease is called when this server asks the leader for the session of c, or begins to create
// it.
func (t *Table) BeginLease(c *Conn) { c.lease.start = t.now }

// needsLease reports whether the output for c depends on a lease.
func (t *Table) needsLease(c *Conn) bool { return t.sessionLeases.on && c.open && !c.local }

// hasLease reports whether the lease of c, if it needs one, allows an answer at the given time.
func (t *Table) hasLease(c *Conn, now proto.Millis) bool {
	return !t.needsLease(c) || now <= c.lease.start+session.AnswerTime(c.Timeout)
}

// wantLease records that the client of c was active.
func (t *Table) wantLease(c *Conn) {
	if !t.needsLease(c) || c.lease.listed {
		return
	}
	c.lease.listed = true
	t.sessionLeases.wanted = append(t.sessionLeases.wanted, c)
	if c.lease.wantedSince == 0 {
		c.lease.wantedSince = max(t.now, 1)
	}
}

// NextRenewal returns when the next request is due. ok is false if none is.
func (t *Table) NextRenewal() (at proto.Millis, ok bool) {
	l := &t.sessionLeases
	ok = len(l.wanted) > 0 && len(l.asked) == 0 && !t.suspension.active
	if l.urgent {
		return t.now, ok
	}
	return l.askedAt + t.leaseInterval(), ok
}

// RequestLeases returns the next request. wall is the time since the Unix epoch.
func (t *Table) RequestLeases(wall proto.Millis) proto.Renewal {
	l := &t.sessionLeases
	l.asked, l.wanted = l.wanted, l.asked
	l.askedAt, l.urgent = t.now, false
	// An observer master can pass on an answer for an earlier process of this server.
	l.id = max(l.id+1, int64(wall))
	request := proto.Renewal{Server: t.opt.ServerID, ID: l.id}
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

// SetLeaseAnswer passes in the leader's answer, for [Exclusive.TakeLeases]. It ignores one that has
// been handled, or that is for an earlier request.
func (t *Table) SetLeaseAnswer(answer proto.Renewal) {
	if l := &t.sessionLeases; answer.ID == l.id && len(l.asked) > 0 {
		l.answer = &answer
	}
}

// HasLeaseAnswer reports whether [Exclusive.TakeLeases] has work to do.
func (t *Table) HasLeaseAnswer() bool { return t.sessionLeases.answer != nil }

// TakeLeases handles the leader's answer, if it has arrived, and sends what has waited for it.
func (x Exclusive) TakeLeases() {
	l := &x.sessionLeases
	answer := l.answer
	l.answer = nil
	if answer == nil || x.suspension.active {
		return
	}
	refused := make(map[proto.SessionID]bool, len(answer.Sessions))
	for _, s := range answer.Sessions {
		refused[s.Session] = true
	}
	for _, c := range l.asked {
		if refused[c.Session] {
			// The session is about to end, or its creation has not reached the leader yet.
			x.wantLease(c)
			continue
		}
		c.lease = lease{start: max(c.lease.start, l.askedAt), listed: c.lease.listed}
		if c.lease.listed {
			c.lease.wantedSince = max(x.now, 1)
		}
	}
	clear(l.asked)
	l.asked = l.asked[:0]
	x.releaseHeld()
}

// ProcessResumed reports that this process has not run until now. It could not get a lease in that
// time, so the clients that have stayed wait for the next one.
func (t *Table) ProcessResumed() { t.sessionLeases.resumedAt = t.now }

// checkLeases closes the connections whose leases end soon, although their clients are active.
//
// A client that does not ping gets no leases. Its connection stays open until its session expires,
// as in ZooKeeper. It still gets its events, but then the connection must end before the lease.
func (x Exclusive) checkLeases() {
	now := x.now
	for _, c := range x.slots {
		if c == nil || !x.needsLease(c) {
			continue
		}
		l := &c.lease
		endsSoon := now >= l.start+session.CloseTime(c.Timeout)
		silent := l.wantedSince == 0
		waited := now - max(l.wantedSince, x.sessionLeases.resumedAt)
		unanswered := !silent && waited >= session.MoveTime(c.Timeout)
		switch {
		case endsSoon && (unanswered || l.overdrawn):
			x.Close(c)
		case !silent || c.heldOutput == nil || x.suspension.active || x.IsHolding():
		case c.heldOutput.retried: // more requests would keep a dead client's session alive
			x.Close(c)
		case c.heldOutput.hasReply(): // its lease came too late
			c.heldOutput.retried, x.sessionLeases.urgent = true, true
			x.wantLease(c)
		case !endsSoon:
			l.overdrawn = true
			x.release(c)
		}
	}
}

// CloseOverdue closes the connections that have waited too long for a leader or a lease. joinTime
// is how long slow disks and links may delay the service under a new leader.
func (x Exclusive) CloseOverdue(joinTime proto.Millis) {
	if !x.keepsClients || x.now < x.sessionLeases.checkedAt+x.leaseInterval() {
		return
	}
	x.sessionLeases.checkedAt = x.now
	x.checkLeases()
	switch {
	case x.suspension.active:
		x.limitSuspension(x.now - x.suspension.since - joinTime)
	case x.holding.since != 0:
		x.limitSuspension(x.now - x.holding.since - joinTime)
	default:
		x.releaseHeld()
	}
}
