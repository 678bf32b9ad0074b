package replica

import (
	"slices"
	"strings"

	"zebu/proto"
)

// With [MemberOptions].FastFailover, a member keeps its clients from the end of one role until it
// serves in the next one. Its service is suspended meanwhile. This is why each request is answered
// once and in order, and each event is sent once:
//
//  1. Nothing is sent during a suspension. The replica applies the rest of its log and what the
//     next leader sends, fires watches and makes replies as usual, but holds all output (hold.go).
//     When it serves again, its whole history is committed, so the output is true. If the state has
//     been replaced instead, by a truncation or a snapshot, it closes all connections.
//  2. Each transaction since a request was sent passes through this replica, which looks for the
//     request in it. A leader handles the requests of a connection in order, so only the oldest
//     write can match. Transactions of the session's earlier connections cannot match, because they
//     were applied before the client could send anything (claim.go).
//  3. A request that has not been found when the replica serves in a later epoch is in no leader's
//     history. That epoch began without it, and so does each later one. So it is sent again. In the
//     same epoch the leader may still have it, so the connections are closed.
//  4. A sync before a write that has been found is complete just before that write. The write was
//     proposed after the sync began, and has survived. So it follows everything that was committed
//     then. Other syncs are sent again.
//  5. A new leader gives a session to the first server that uses it. So the connection of a session
//     that has moved is closed before anything is sent again (claim.go).

// maxSuspension is the longest time for which a server keeps clients without a leader. Other
// servers may have one.
const maxSuspension proto.Millis = 3000

// suspension is the time between two roles, during which a member keeps its clients.
type suspension struct {
	active bool
	since  proto.Millis
	epoch  proto.Epoch // of the role that has ended; no request has been sent in a later one
	void   bool        // the clients cannot be kept, and the next Deliver closes their connections
}

// suspend begins a suspension, if this server serves under a leader and keeps its clients. It must
// come before the first transaction that is not known to be committed.
func (r *Replica) suspend() {
	hasLeader := r.role == leading || r.role == forwarding
	if !r.keepsClients || !hasLeader || r.suspension.active {
		return
	}
	r.suspension = suspension{active: true, since: r.now.Mono, epoch: r.epochStart.Epoch()}
	for i := range r.pending.len() {
		switch p := r.pending.at(i); {
		case p.conn == nil:
		case p.conn.open:
			p.conn.kept = append(p.conn.kept, *p)
		default:
			// A local session resumes without a claim. The request of its earlier connection could
			// be taken for one of the next connection.
			r.markMoved(p.conn.Session)
		}
	}
	r.pending.clear()
	r.bodies, r.senders = nil, nil
}

// keep keeps a write or sync of c that cannot be sent yet.
func (r *Replica) keep(c *Conn, req *Request, path string) {
	c.submitted++
	c.kept = append(c.kept, pendingWrite{
		conn:   c,
		xid:    req.Xid,
		op:     req.Op,
		at:     req.At,
		path:   path,
		body:   slices.Clone(req.Body),
		ids:    req.IDs,
		unsent: true,
	})
}

// keepBody returns a copy of the body of a write that a leader plans for its own client. A learner
// needs no copy, because it has the packet. The copies share chunks, which are freed with their
// last request.
func (r *Replica) keepBody(body []byte) []byte {
	const chunk = 64 << 10
	if r.pending.len() == 0 && cap(r.bodies) == chunk {
		r.bodies = r.bodies[:0]
	}
	if cap(r.bodies)-len(r.bodies) < len(body) {
		r.bodies = make([]byte, 0, max(chunk, len(body)))
	}
	at := len(r.bodies)
	r.bodies = append(r.bodies, body...)
	return r.bodies[at:len(r.bodies):len(r.bodies)]
}

// findKept checks whether the next transaction comes from a kept request. If so, that request
// waits for it again, and the syncs before it wait for nothing.
func (r *Replica) findKept(hdr *proto.TxnHeader) {
	c := r.bySession[hdr.ClientID]
	if c == nil {
		return
	}
	n := slices.IndexFunc(c.kept, func(p pendingWrite) bool { return p.op != proto.OpSync })
	if n < 0 {
		return
	}
	write := c.kept[n]
	if write.unsent || write.xid != hdr.Cxid || !canProduce(write.op, hdr.Type) {
		return
	}
	for _, sync := range c.kept[:n] {
		sync.zxid = r.applied
		r.pending.push(sync)
	}
	write.zxid = hdr.Zxid
	r.pending.push(write)
	c.kept = c.kept[n+1:]
}

// replayAtEnd applies a transaction that is in the log at the end of a role, but is not known to be
// committed.
func (r *Replica) replayAtEnd(txn []byte) error {
	r.suspend()
	defer r.postponeChanges(len(r.triggered))
	if !r.suspension.active {
		if err := r.replay(txn); err != nil {
			return err
		}
		for _, ch := range r.res.Changes {
			r.triggered = append(r.triggered, TriggeredWatch{ch.Type, ch.Path, ch.Size, 0})
		}
		r.addACLChange()
		return nil
	}
	var hdr proto.TxnHeader
	d := proto.NewDecoder(txn)
	hdr.Decode(&d) // replay reports an error
	r.findKept(&hdr)
	r.AnswerReadyRequests()
	if err := r.replay(txn); err != nil {
		return err
	}
	r.sendEvents(r.applied)
	r.noticeMove(&hdr)
	r.answerUpTo(r.applied, &r.res)
	if hdr.Type == proto.OpCloseSession {
		r.endSession(hdr.ClientID)
	}
	return nil
}

// postponeChanges keeps the changes after the first n from [Replica.TakeTriggeredWatches], because
// they may not be committed.
func (r *Replica) postponeChanges(n int) {
	for _, t := range r.triggered[n:] {
		t.Path = strings.Clone(t.Path)
		r.postponed = append(r.postponed, t)
	}
	r.triggered = r.triggered[:n]
}

// reportPostponed reports the postponed changes when service begins.
func (r *Replica) reportPostponed() {
	r.triggered, r.postponed = append(r.triggered, r.postponed...), nil
}

// setConfigNode writes the configuration into its node when service begins. Without a transaction
// for it, kept clients would miss a change.
func (m *Member) setConfigNode() {
	if m.readOnly && m.lastSeen != nil {
		return // the node shows whether the history contains the proposal
	}
	r := m.r
	node := r.tree.Lookup(configPath)
	changed := node != nil && string(node.Data()) != m.committed.String()
	r.tree.SetConfig(m.committed, r.now.Wall, &r.res)
	if changed && r.suspension.active {
		r.sendEvents(r.applied)
	}
}

// continueService ends a suspension when the replica serves in a later epoch. [Member.sendKept]
// sends the kept requests afterwards.
func (r *Replica) continueService() {
	for _, c := range r.conns {
		switch {
		case c == nil:
		case c.moved:
			r.closeConn(c)
		case c.isClaiming():
			// This leader has not checked the session, and does not know its owner.
			r.revalidateLater = append(r.revalidateLater, revalidation{c, c.kept[0].at})
			c.submitted = c.completed
			r.detach(c)
		case len(c.kept) > 0:
			r.senders = append(r.senders, c)
		}
	}
	r.suspension = suspension{}
	for c := range r.Conns {
		r.Touch(c, r.now.Mono)
	}
	r.leases.urgent = true
	r.releaseHeld()
	for _, v := range r.revalidateLater {
		if !v.conn.disconnected {
			r.resumeGlobal(v.conn, v.at)
		}
	}
	r.revalidateLater = nil
}

// sendKept passes kept requests to the leader. That cannot be done while transactions are applied.
func (m *Member) sendKept() {
	for _, c := range m.r.senders {
		m.sendKeptOf(c)
	}
	m.r.senders = nil
}

func (m *Member) sendKeptOf(c *Conn) {
	r, kept := m.r, c.kept
	c.kept = nil
	c.submitted -= uint64(len(kept))
	// The writes before the upgrade of a session need its local form, if this server now leads.
	creates := func(p pendingWrite) bool { return p.op == proto.OpCreateSession }
	if c.established && slices.ContainsFunc(kept, creates) {
		r.locals.Track(c.Session, c.Timeout, r.now.Mono)
		defer r.locals.Remove(c.Session)
	}
	for i := range kept {
		p := &kept[i]
		req := Request{Xid: p.xid, Op: p.op, Body: p.body, IDs: p.ids, At: p.at}
		switch p.op {
		case proto.OpSync:
			req.Body = proto.AppendStr(nil, p.path)
			r.sync(c, &req)
		case proto.OpReconfig:
			m.updatePlanner()
			r.write(c, &req)
		default:
			r.write(c, &req)
		}
	}
}

// limitSuspension closes the connections that have waited too long for a leader. A client with a
// short timeout needs the rest of it to find another server.
func (r *Replica) limitSuspension() {
	waited := r.now.Mono - r.suspension.since
	if waited >= maxSuspension {
		r.closeClients()
		return
	}
	closeIfLate := func(c *Conn) {
		waits := !c.disconnected || c.held != nil
		if waits && waited >= proto.Millis(c.Timeout)/3 {
			r.closeConn(c)
		}
	}
	for _, c := range r.conns {
		if c != nil {
			closeIfLate(c)
		}
	}
	for _, c := range r.holders {
		closeIfLate(c)
	}
	for _, v := range r.revalidateLater {
		closeIfLate(v.conn)
	}
}

// SendClientsAway closes the connections that the member has kept since its last role.
func (m *Member) SendClientsAway() { m.r.voidSuspension() }

func (r *Replica) voidSuspension() { r.suspension.void = r.suspension.active }
