package conns

import (
	"cmp"
	"slices"

	"zebu/proto"
	"zebu/replica/internal/requests"
)

// With fast failover, a member keeps its clients connected from the end of one role until it serves
// in the next. Service is suspended meanwhile. These rules ensure that each request is answered
// once and in order, and that each watch event is sent once:
//
//  1. Nothing is sent during a suspension. The replica applies the next leader's history, fires
//     watches and makes replies as usual, but holds all output (hold.go). When it serves again, its
//     whole history is committed, so the held output is valid. If the state has been replaced
//     instead, by a snapshot or a truncation of applied transactions, it closes all connections.
//  2. The replica matches each transaction that it applies against the unanswered requests, and
//     skips no transaction. A leader handles the requests of a connection in order, so only the
//     oldest write can match. Transactions of the session's earlier connections cannot match,
//     because they were applied before the client could send anything (claim.go).
//  3. If a request has no match by the time the replica serves in a later epoch, it can never
//     commit: that epoch began without it, and so does each later one. So it is sent again. If
//     service resumes in the same epoch, the leader may still have the request, so the connections
//     are closed instead.
//  4. If a write matches, the syncs that its connection sent before it are answered just before
//     it. The write was proposed after those syncs began, so it follows everything that was
//     committed then. Other syncs are sent again.
//  5. A new leader gives a session to the first server that uses it. So the connection of a session
//     that has moved is closed before anything is sent again (claim.go).

// maxSuspension is how long a server keeps its clients without a leader, not counting the extra
// time for slow disks and links. After that they should try other servers, which may have a leader.
const maxSuspension proto.Millis = 3000

// suspension is the time between two roles, during which a member keeps its clients.
type suspension struct {
	active    bool
	since     proto.Millis // when the clients began to wait, including a preceding HoldAll
	epoch     proto.Epoch  // the epoch of the ended role, in which the last requests were sent
	abandoned bool         // the clients cannot be kept, and CloseMarked closes their connections
}

// KeepClients makes clients stay connected between two roles, that is, through an election.
func (t *Table) KeepClients() { t.keepsClients = true }

// KeepsClients reports whether clients stay connected between two roles.
func (t *Table) KeepsClients() bool { return t.keepsClients }

// Suspended reports whether service is suspended.
func (t *Table) Suspended() bool { return t.suspension.active }

// SuspendOrClose must be called when this member stops serving in the given epoch. It starts a
// suspension if clients are kept between roles, and otherwise closes all connections. Either way,
// no client sees an uncommitted transaction.
func (x Exclusive) SuspendOrClose(epoch proto.Epoch) {
	inUse := len(x.bySession) > 0 || x.pending.len() > 0
	if inUse && !x.keepsClients {
		x.CloseAll()
	}
	if !x.keepsClients {
		return
	}
	x.suspension = suspension{active: true, since: cmp.Or(x.holding.since, x.now), epoch: epoch}
	x.holding = holdState{}
	for i := range x.pending.len() {
		switch p := x.pending.at(i); {
		case p.conn == nil:
			continue
		case p.conn.open:
			p.conn.awaitingLeader = append(p.conn.awaitingLeader, *p)
		default:
			// The request's connection has closed. A local session resumes without a claim, so this
			// request could be mistaken for one of the session's next connection. So close that
			// connection too.
			x.markMoved(p.conn.Session)
		}
	}
	x.pending.clear()
	x.suspendSyncs()
	x.bodies = nil
	x.toResend = nil
}

// Stop ends service. During a suspension, the handshakes in unanswered wait for the next leader.
// Without one, Stop closes all connections. A server that had a leader must first call
// [Exclusive.SuspendOrClose], which may start the suspension.
func (x Exclusive) Stop(unanswered []Handshake) {
	x.deferred = append(x.deferred, unanswered...)
	x.TakeActiveSessions() // discard the activity: the next leader restarts all timeouts
	if !x.suspension.active {
		x.CloseAll()
	}
}

// KeepForLeader stores a write or sync of c until it can be sent to a leader.
func (t *Table) KeepForLeader(c *Conn, req *requests.Request) {
	p := pendingWrite{body: slices.Clone(req.Body), unsent: true}
	p.submit(c, req)
	c.awaitingLeader = append(c.awaitingLeader, p)
}

// keepBody copies the body of a write that a leader plans for its own client, in case it must be
// resent to the next leader. A learner needs no copy, because it keeps the packet. The copies share
// chunks, each of which is freed with its last request.
func (t *Table) keepBody(body []byte) []byte {
	const chunk = 64 << 10
	if t.pending.len() == 0 && cap(t.bodies) == chunk {
		t.bodies = t.bodies[:0]
	}
	if cap(t.bodies)-len(t.bodies) < len(body) {
		t.bodies = make([]byte, 0, max(chunk, len(body)))
	}
	at := len(t.bodies)
	t.bodies = append(t.bodies, body...)
	return t.bodies[at:len(t.bodies):len(t.bodies)]
}

// matchInterruptedWrite checks whether the next transaction comes from a write that was in flight
// when the last role ended (rule 2). If so, the write becomes pending again, and the syncs before
// it are complete (rule 4).
func (t *Table) matchInterruptedWrite(hdr *proto.TxnHeader) {
	c := t.bySession[hdr.ClientID]
	if c == nil {
		return
	}
	isWrite := func(p pendingWrite) bool { return p.op != proto.OpSync }
	n := slices.IndexFunc(c.awaitingLeader, isWrite)
	if n < 0 {
		return
	}
	write := c.awaitingLeader[n]
	if write.unsent || write.xid != hdr.Cxid || !requests.CanProduce(write.op, hdr.Type) {
		return
	}
	for _, sync := range c.awaitingLeader[:n] {
		sync.zxid = t.state.Applied
		t.pending.push(sync)
	}
	write.zxid = hdr.Zxid
	t.pending.push(write)
	c.awaitingLeader = c.awaitingLeader[n+1:]
}

// CloseUnlessNewEpoch closes all suspended connections if service resumes in the same epoch as
// before, because the leader may still have their requests (rule 3).
func (x Exclusive) CloseUnlessNewEpoch(epoch proto.Epoch) {
	if x.suspension.active && epoch <= x.suspension.epoch {
		x.CloseAll()
	}
}

// EndSuspension sends the held output when the replica serves again, in a later epoch. It returns
// the handshakes that the new leader must validate. Call [Table.Resend] afterwards.
func (x Exclusive) EndSuspension() (deferred []Handshake) {
	deferred, x.deferred = x.deferred, nil
	for _, c := range x.slots {
		switch {
		case c == nil:
			continue
		case c.moved:
			x.Close(c)
		case c.isClaiming():
			// The claim has not committed, so repeat the handshake: the new leader has not
			// validated the session, and does not know which server owns it.
			deferred = append(deferred, Handshake{Conn: c, At: c.awaitingLeader[0].at})
			c.submitted = c.completed
			x.detach(c)
		case len(c.awaitingLeader) > 0:
			x.toResend = append(x.toResend, c)
		}
	}
	x.suspension = suspension{}
	x.leaseRequests.urgent = true
	x.releaseHeld()
	return deferred
}

// MustRenew reports whether the session of c must be renewed with a new leader at once. That is so
// if c is waiting for a session lease, or if the session is not in the replicated session table, as
// with a local session.
//
// Any other session is renewed at its client's next request. That client may be dead, and renewing
// at each election would keep its session alive.
func (t *Table) MustRenew(c *Conn) bool {
	_, isGlobal := t.state.Sessions.Timeout(c.Session)
	return !isGlobal || c.lease.wantedSince != 0
}

// Resend calls send for each request in Conn.awaitingLeader that can now go to the leader,
// including new claims. It must not run while transactions are being applied.
func (t *Table) Resend(send func(*Conn, *requests.Request)) {
	for _, c := range t.toResend {
		t.resendRequestsOf(c, send)
	}
	t.toResend = nil
}

func (t *Table) resendRequestsOf(c *Conn, send func(*Conn, *requests.Request)) {
	unsettled := c.awaitingLeader
	c.awaitingLeader = nil
	c.submitted -= uint64(len(unsettled))
	// A createSession on an established connection upgrades a local session to a global one. The
	// writes before it are valid only for a local session. So track the session as local again
	// while resending, in case this server now leads and plans them.
	creates := func(p pendingWrite) bool { return p.op == proto.OpCreateSession }
	if c.established && slices.ContainsFunc(unsettled, creates) {
		t.locals.Track(c.Session, c.Timeout, t.now)
		defer t.locals.Remove(c.Session)
	}
	for i := range unsettled {
		p := &unsettled[i]
		send(c, &requests.Request{Xid: p.xid, Op: p.op, Body: p.body, IDs: p.ids, At: p.at})
	}
}

// closeLongWaiting closes the connections that have waited too long for a leader. A client waits
// for at most a third of its session timeout, because it needs the rest to find another server.
// waited excludes the time that slow disks and links add to an election, because the client would
// wait for that at any server.
func (x Exclusive) closeLongWaiting(waited proto.Millis) {
	if waited >= maxSuspension && x.suspension.active {
		x.CloseAll()
		return
	}
	closeIfLate := func(c *Conn) {
		waits := !c.disconnected || c.heldOutput != nil
		if waits && waited >= min(maxSuspension, proto.Millis(c.Timeout)/3) {
			x.Close(c)
		}
	}
	for _, c := range x.slots {
		if c != nil {
			closeIfLate(c)
		}
	}
	for _, c := range x.withHeldOutput {
		closeIfLate(c)
	}
	for _, v := range x.deferred {
		closeIfLate(v.Conn)
	}
}

// AbandonSuspension marks all suspended connections for closing. [Exclusive.CloseMarked] closes
// them.
func (t *Table) AbandonSuspension() { t.suspension.abandoned = t.suspension.active }
