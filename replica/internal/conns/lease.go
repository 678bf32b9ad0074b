package conns

import (
	"zebu/proto"
	"zebu/session"
)

// After each message from its server, a client assumes that its session stays alive for two thirds
// of the timeout. So a server sends a message only while it knows that the session will last that
// long. A session lease, which is unrelated to etcd's leases, gives that guarantee:
//
//  1. At time s on its own clock, the server asks the leader to renew the sessions of its active
//     clients.
//  2. The leader renews those that have not ended. It will not end them before s plus their
//     timeout, because it got the request after s.
//  3. The leader responds once it knows that a quorum still followed it after s. Any later leader
//     needs a member of that quorum, so it starts after s. It restarts all timeouts, except for
//     sessions that a quorum knows were not renewed; see package expiry.
//
// The server measures the time since s with its own clock. So clocks are never compared, and a
// process that was paused finds its leases expired. Package session defines the durations.
//
// A connection gets its first lease with the handshake. For a new session, the leader's timeout
// cannot start before this server has requested the session. For a resumed one, the claim confirms
// the leader (claim.go). A local session needs no lease.
//
// On a lagging learner's link, the response waits behind transactions. So the leader also repeats
// its last response in heartbeats, unless the response lists more than 1,000 sessions. An id ties
// each response to one request, so a repeated heartbeat extends no lease.
//
// Without a valid lease, output is held back until the next lease arrives (hold.go). If none
// arrives, the server closes the connection while the client can still resume its session
// elsewhere.

// lease is the session lease of one connection.
type lease struct {
	start       proto.Millis // when this server requested the current lease
	wantedSince proto.Millis // when the wait for a new lease began; 0 if none is awaited
	isWanted    bool         // the connection is in leaseRequests.wanted
	// sentEventOnOldLease says that a watch event was sent although the lease was too old for
	// replies. The connection must then close before the lease ends; see [Exclusive.checkLeases].
	sentEventOnOldLease bool
}

// leaseRequests tracks a server's requests for session leases. At most one request is in flight.
type leaseRequests struct {
	enabled bool    // the leader grants leases; in a suspension: the last leader did
	wanted  []*Conn // the connections to include in the next request
	urgent  bool    // held output is waiting, so the next request must not be delayed

	requested   []*Conn        // the connections in the request that is in flight
	requestedAt proto.Millis   // when the last request was sent
	id          int64          // identifies the last request
	answer      *proto.Renewal // the leader's response until ApplyLeaseAnswer handles it, or nil

	checkedAt    proto.Millis // when checkLeases last ran
	pauseEndedAt proto.Millis // when this process last woke from a pause; see RecordProcessPause
}

// leaseInterval returns the minimum interval between lease requests that are not urgent, and
// between checks of all connections.
func (t *Table) leaseInterval() proto.Millis { return min(t.opt.Tick/4, 100) }

// StartLeases resets the lease requests for a new leader. on says whether that leader grants
// leases. Leases from earlier leaders stay valid.
func (t *Table) StartLeases(on bool) {
	for _, c := range t.leaseRequests.wanted {
		c.lease.isWanted = false
	}
	if on && !t.leaseRequests.enabled { // clients start to wait for a lease only now
		for c := range t.All {
			c.lease = lease{start: c.lease.start, wantedSince: max(t.now, 1)}
		}
	}
	old := &t.leaseRequests
	t.leaseRequests = leaseRequests{enabled: on, id: old.id, pauseEndedAt: old.pauseEndedAt}
}

// UsesLeases reports whether the leader grants session leases.
func (t *Table) UsesLeases() bool { return t.leaseRequests.enabled }

// BeginLease starts the first session lease of c. Call it when this server asks the leader to
// create or validate the session.
func (t *Table) BeginLease(c *Conn) { c.lease.start = t.now }

// needsLease reports whether output for c requires a valid session lease.
func (t *Table) needsLease(c *Conn) bool { return t.leaseRequests.enabled && c.open && !c.local }

// hasLease reports whether c needs no session lease, or has one recent enough to allow a response.
func (t *Table) hasLease(c *Conn, now proto.Millis) bool {
	return !t.needsLease(c) || now <= c.lease.start+session.AnswerTime(c.Timeout)
}

// wantLease adds c to the next lease request, because its client was active.
func (t *Table) wantLease(c *Conn) {
	if !t.needsLease(c) || c.lease.isWanted {
		return
	}
	c.lease.isWanted = true
	t.leaseRequests.wanted = append(t.leaseRequests.wanted, c)
	if c.lease.wantedSince == 0 {
		c.lease.wantedSince = max(t.now, 1)
	}
}

// NextRenewal returns when the next lease request is due. ok is false if there is nothing to
// request, or a request cannot be sent now.
func (t *Table) NextRenewal() (at proto.Millis, ok bool) {
	l := &t.leaseRequests
	ok = len(l.wanted) > 0 && len(l.requested) == 0 && !t.suspension.active
	if l.urgent {
		return t.now, ok
	}
	return l.requestedAt + t.leaseInterval(), ok
}

// RequestLeases builds the next session lease request for the leader, and records it as in flight.
// wall, the time since the Unix epoch, is used for the request's id.
func (t *Table) RequestLeases(wall proto.Millis) proto.Renewal {
	l := &t.leaseRequests
	l.requested, l.wanted = l.wanted, l.requested
	l.requestedAt, l.urgent = t.now, false
	// Ids must not repeat after a restart, because a follower that relays for this observer can
	// pass on a response meant for the previous process.
	l.id = max(l.id+1, int64(wall))
	request := proto.Renewal{Server: t.opt.ServerID, ID: l.id}
	request.Sessions = make([]proto.Touch, 0, len(l.requested))
	for _, c := range l.requested {
		c.lease.isWanted = false
		if c.open {
			request.Sessions = append(request.Sessions,
				proto.Touch{Session: c.Session, Timeout: c.Timeout})
		}
	}
	return request
}

// SetLeaseAnswer stores the leader's response to a session lease request, for
// [Exclusive.ApplyLeaseAnswer]. It ignores a duplicate, and a response to an earlier request.
func (t *Table) SetLeaseAnswer(answer proto.Renewal) {
	if l := &t.leaseRequests; answer.ID == l.id && len(l.requested) > 0 {
		l.answer = &answer
	}
}

// HasLeaseAnswer reports whether [Exclusive.ApplyLeaseAnswer] has work to do.
func (t *Table) HasLeaseAnswer() bool { return t.leaseRequests.answer != nil }

// ApplyLeaseAnswer extends the leases that the leader's response grants, if one has arrived. It
// then sends the output that was held back for them.
func (x Exclusive) ApplyLeaseAnswer() {
	l := &x.leaseRequests
	answer := l.answer
	l.answer = nil
	if answer == nil || x.suspension.active {
		return
	}
	refused := make(map[proto.SessionID]bool, len(answer.Sessions))
	for _, s := range answer.Sessions {
		refused[s.Session] = true
	}
	for _, c := range l.requested {
		if refused[c.Session] {
			// The session is about to end, or its creation has not reached the leader yet.
			x.wantLease(c)
			continue
		}
		c.lease = lease{start: max(c.lease.start, l.requestedAt), isWanted: c.lease.isWanted}
		if c.lease.isWanted {
			c.lease.wantedSince = max(x.now, 1)
		}
	}
	clear(l.requested)
	l.requested = l.requested[:0]
	x.releaseHeld()
}

// RecordProcessPause records that this process was paused until now. It could not request leases
// meanwhile, so the pause does not count towards the time that clients have waited for one.
func (t *Table) RecordProcessPause() { t.leaseRequests.pauseEndedAt = t.now }

// checkLeases closes the connections of active clients whose lease is about to end without having
// been renewed.
//
// A client that does not ping gets no new leases. Its connection stays open until its session
// expires, as in ZooKeeper. It still gets watch events. But an event makes the client assume that
// its session is alive, so if one is sent on an old lease, the connection must close before that
// lease ends.
func (x Exclusive) checkLeases() {
	now := x.now
	for _, c := range x.slots {
		if c == nil || !x.needsLease(c) {
			continue
		}
		l := &c.lease
		endsSoon := now >= l.start+session.CloseTime(c.Timeout)
		silent := l.wantedSince == 0
		waited := now - max(l.wantedSince, x.leaseRequests.pauseEndedAt)
		unanswered := !silent && waited >= session.MoveTime(c.Timeout)
		switch {
		case endsSoon && (unanswered || l.sentEventOnOldLease):
			x.Close(c)
		case !silent || c.heldOutput == nil || x.suspension.active || x.IsHolding():
		case c.heldOutput.retried: // more requests would keep a dead client's session alive
			x.Close(c)
		case c.heldOutput.hasReply(): // the last lease arrived too old to send the reply
			c.heldOutput.retried, x.leaseRequests.urgent = true, true
			x.wantLease(c)
		case !endsSoon:
			l.sentEventOnOldLease = true
			x.release(c)
		}
	}
}

// CloseOverdue closes the connections that have waited too long for a leader or a session lease.
// joinTime extends the wait for a leader, to allow for slow disks and links.
func (x Exclusive) CloseOverdue(joinTime proto.Millis) {
	if !x.keepsClients || x.now < x.leaseRequests.checkedAt+x.leaseInterval() {
		return
	}
	x.leaseRequests.checkedAt = x.now
	x.checkLeases()
	switch {
	case x.suspension.active:
		x.closeLongWaiting(x.now - x.suspension.since - joinTime)
	case x.holding.since != 0:
		x.closeLongWaiting(x.now - x.holding.since - joinTime)
	default:
		x.releaseHeld()
	}
}
