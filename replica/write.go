package replica

import (
	"fmt"
	"strings"

	"zebu/proto"
	"zebu/session"
	"zebu/znode"
)

// queueChunk is the size, in bytes, of the buffers in which a connection keeps the bodies of
// waiting requests.
const queueChunk = 4 << 10

// IsWrite reports whether an operation becomes a transaction.
func IsWrite(op proto.OpCode) bool {
	switch op {
	case proto.OpCreate, proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL,
		proto.OpDelete, proto.OpSetData, proto.OpSetACL, proto.OpMulti, proto.OpReconfig,
		proto.OpCloseSession:
		return true
	}
	return op.IsKeeperWrite()
}

// needsLeader reports whether a server without a leader must refuse an operation of c.
func needsLeader(c *Conn, op proto.OpCode) bool {
	if c.local && op == proto.OpCloseSession {
		return false
	}
	return IsWrite(op) || op == proto.OpSync
}

// Submit handles a request that must keep its place in its session's order: a write, a sync, or a
// read after one of these. A write is planned into the lent log, and Apply returns the answer. A
// read runs when the writes before it have been applied.
func (r *Replica) Submit(c *Conn, req *Request) {
	if r.role == readOnly && needsLeader(c, req.Op) {
		req.Refuse = proto.ErrNotReadOnly
	}
	if c.closeQueued { // a write would overtake the end of the session, and might make it global
		req.Refuse = proto.ErrSessionExpired
	}
	if !c.open {
		return
	}
	if c.keeper != 0 || req.Op.IsKeeperWrite() {
		if handled := r.submitKeeper(c, req); handled {
			return
		}
	}
	if c.local {
		if handled := r.submitLocal(c, req); handled {
			return
		}
	}
	switch {
	case IsWrite(req.Op) && req.Refuse == proto.OK:
		r.write(c, req)
	case req.Op == proto.OpSync:
		if accepted := r.sync(c, req); !accepted {
			r.enqueue(c, req) // the refusal keeps its place in the order
		}
	default:
		r.enqueue(c, req)
	}
}

// write plans a write of c, forwards it to the leader, or keeps it until there is one.
func (r *Replica) write(c *Conn, req *Request) {
	switch {
	case r.suspension.active:
		r.keep(c, req, "")
	case r.role == forwarding:
		r.forward(c, req, "")
	default:
		if req.Op == proto.OpCreateSession {
			r.tracker.Track(c.Session, c.Timeout, r.now.Mono)
			r.tracker.SetOwner(c.Session, c.owner())
		}
		r.plan(c, c.owner(), c.Session, req)
	}
}

// enqueue queues a request that runs when the writes before it have been applied.
func (r *Replica) enqueue(c *Conn, req *Request) {
	q := queuedRead{req: *req, after: c.submitted}
	q.req.Body = c.copyBody(req.Body)
	c.queue = append(c.queue, q)
	if c.submitted == c.completed {
		r.runnable = append(r.runnable, c)
	}
}

// copyBody copies a body that must outlive the call. When a chunk is full, it allocates a new one,
// and the old one is freed with its last body. A single growing buffer would keep all bodies as
// long as the queue is not empty, which may be forever under a steady load.
func (c *Conn) copyBody(body []byte) []byte {
	if cap(c.queueBuf)-len(c.queueBuf) < len(body) {
		c.queueBuf = make([]byte, 0, max(queueChunk, len(body)))
	}
	at := len(c.queueBuf)
	c.queueBuf = append(c.queueBuf, body...)
	return c.queueBuf[at:len(c.queueBuf):len(c.queueBuf)]
}

// HasReadyRequests reports whether there are requests that need only the current state: a sync with
// nothing outstanding, or a read whose writes were applied before it arrived. AnswerReadyRequests
// answers them.
func (r *Replica) HasReadyRequests() bool {
	return len(r.runnable) > 0 || r.pending.waitsFor(r.applied)
}

// AnswerReadyRequests answers the requests that HasReadyRequests reports.
func (r *Replica) AnswerReadyRequests() {
	r.answerUpTo(r.applied, nil)
	for i, c := range r.runnable {
		r.runQueue(c)
		r.runnable[i] = nil
	}
	r.runnable = r.runnable[:0]
}

// plan turns a write of session s into the next transaction. c is nil if no client of this server
// waits for the answer. owner is the connection or link that serves the session, or 0 for the
// server's own writes.
func (r *Replica) plan(c *Conn, owner session.Owner, s proto.SessionID, req *Request) {
	zr := &r.request
	*zr = znode.Request{Session: s, Cxid: req.Xid, Op: req.Op, Body: req.Body, IDs: req.IDs}
	if owner != 0 && req.Op != proto.OpCreateSession {
		zr.SessionErr = r.checkSession(s, owner, req)
	}
	r.proposed++
	buf := r.planner.Plan(r.log.Begin(), zr, r.proposed, r.now.Wall)
	r.log.End(buf, r.proposed)
	if req.Op == proto.OpCloseSession {
		r.tracker.SetClosing(s)
	}
	r.kv.used = r.kv.used || req.Op == proto.OpEtcd
	p := pendingWrite{zxid: r.proposed, conn: c, xid: req.Xid, op: req.Op, at: req.At}
	if c != nil {
		c.submitted++
		if r.keepsClients {
			p.body, p.ids = r.keepBody(req.Body), req.IDs
		}
	}
	r.pending.push(p)
}

// sync answers a sync when everything planned before it has been applied
// (docs/protocol/client.md#reads). It returns false if the request must be refused.
func (r *Replica) sync(c *Conn, req *Request) bool {
	if req.Refuse != proto.OK {
		return false
	}
	d := proto.NewDecoder(req.Body)
	var body proto.PathRequest
	body.Decode(&d)
	if d.Err() != nil {
		req.Refuse = proto.ErrMarshalling
		return false
	}
	path := strings.Clone(body.Path)
	switch {
	case r.suspension.active:
		r.keep(c, req, path)
		return true
	case r.role == forwarding:
		r.forward(c, req, path)
		return true
	}
	r.planBarrier()
	after := r.proposed
	// Nothing has been planned in this epoch, and everything before it has been applied.
	if after == r.epochStart {
		after = r.applied
	}
	c.submitted++
	r.pending.push(pendingWrite{
		zxid: after,
		conn: c,
		xid:  req.Xid,
		op:   proto.OpSync,
		at:   req.At,
		path: path,
		ids:  req.IDs,
	})
	return true
}

// planBarrier plans an empty transaction for a sync to wait for, if QuorumSync is set. When it is
// committed, a quorum has followed this leader after the sync arrived. So everything that any
// leader had committed by then has been applied. All syncs that arrive before the proposals of this
// batch are sent share one such transaction.
func (r *Replica) planBarrier() {
	if !r.opt.QuorumSync || r.barrier != 0 {
		return
	}
	r.plan(nil, 0, 0, &Request{Op: proto.OpError})
	r.barrier = r.proposed
}

// EndBatch reports that the planned transactions are about to be sent to followers.
func (r *Replica) EndBatch() { r.barrier = 0 }

// Tick expires sessions and removes containers and TTL nodes that are due.
func (r *Replica) Tick() {
	if r.wasSuspended() {
		return
	}
	if r.locals != nil {
		r.expireLocal()
	}
	r.tickEtcd()
	if r.role != leading {
		return
	}
	r.due = r.tracker.Due(r.now.Mono, r.due[:0])
	if n := r.opt.MaxExpired; n > 0 {
		r.due = r.due[:min(n, len(r.due))]
	}
	for _, s := range r.due {
		r.counts.ExpiredSessions++
		r.noteExpiring(s)
		r.plan(nil, 0, s, &Request{Op: proto.OpCloseSession})
	}
	r.removeDue()
}

// wasSuspended reports whether this server was suspended a moment ago, as a stopped process or
// machine is. What clients and learners have sent meanwhile must be read before any session may
// expire.
func (r *Replica) wasSuspended() bool {
	if r.now.Mono > r.lastTick+r.opt.Tick && r.lastTick != 0 {
		r.expiryPausedUntil = r.now.Mono + r.opt.Tick
	}
	r.lastTick = r.now.Mono
	return r.now.Mono < r.expiryPausedUntil
}

// Apply applies a committed transaction. It changes the tree, fires watches, and answers the
// request if it came through this server. An error means that the state is corrupt and the server
// must stop.
func (r *Replica) Apply(txn []byte) error {
	d := proto.NewDecoder(txn)
	var hdr proto.TxnHeader
	hdr.Decode(&d)
	if d.Err() != nil {
		return fmt.Errorf("transaction after %v: header: %w", r.applied, d.Err())
	}
	if r.suspension.active {
		r.findKept(&hdr)
	}
	// A read that arrived before this write must not see it, and must be answered before it.
	if r.HasReadyRequests() {
		r.AnswerReadyRequests()
	}
	if hdr.Type == proto.OpCloseSession {
		r.noteSessionEnd(&hdr)
		r.notePace(r.ephemeralsOf(hdr.ClientID))
	}
	if err := r.applyToState(&hdr, d.Rest()); err != nil {
		return err
	}
	r.sendEvents(hdr.Zxid)
	switch r.role {
	case leading:
		r.planner.Applied(hdr.Zxid)
	case forwarding:
		r.matchForwarded(&hdr)
	}
	r.countRemote(&hdr)
	r.noticeMove(&hdr)
	r.answerUpTo(hdr.Zxid, &r.res)
	r.answerCall(&hdr)
	r.finishAppliedReads()
	if hdr.Type == proto.OpCloseSession {
		if r.opt.Audit {
			for _, ch := range r.res.Changes {
				if ch.Type == proto.EventNodeDeleted {
					r.ended = append(r.ended, Ended{hdr.ClientID, strings.Clone(ch.Path)})
				}
			}
		}
		r.endSession(hdr.ClientID)
	}
	return nil
}

// countRemote counts a transaction if it is a write of another server's client.
func (r *Replica) countRemote(hdr *proto.TxnHeader) {
	switch {
	case r.standalone, hdr.ClientID == 0, hdr.ClientID == r.kv.session:
	case hdr.Type == proto.OpCreateSession, hdr.Type == proto.OpCloseSession:
	case r.bySession[hdr.ClientID] == nil:
		r.counts.RemoteWrites++
	}
}

// applyToState applies one transaction to the tree and the session table.
func (r *Replica) applyToState(hdr *proto.TxnHeader, body []byte) error {
	if err := checkZxidOrder(r.applied, hdr.Zxid); err != nil {
		return err
	}
	if err := r.tree.Apply(hdr, body, &r.res); err != nil {
		return fmt.Errorf("apply %v: %w", hdr.Zxid, err)
	}
	switch hdr.Type {
	case proto.OpCreateSession:
		d := proto.NewDecoder(body)
		var txn proto.CreateSessionTxn
		txn.Decode(&d)
		if d.Err() != nil {
			return fmt.Errorf("apply %v: createSession: %w", hdr.Zxid, d.Err())
		}
		r.table.Add(hdr.ClientID, txn.Timeout)
	case proto.OpCloseSession:
		r.table.Remove(hdr.ClientID)
	case proto.OpError:
		r.counts.FailedTxns++
	}
	if err := r.applyToKeySpace(hdr, r.res.Record); err != nil {
		return err
	}
	r.counts.Transactions++
	r.applied = hdr.Zxid
	return r.checkDigest(hdr.Zxid)
}

// TakeEnded returns the ephemeral nodes that were deleted with their sessions since the last call.
// It needs Options.Audit.
func (r *Replica) TakeEnded() []Ended {
	ended := r.ended
	r.ended = nil
	return ended
}

// TakeOverQuota calls [znode.Planner.TakeOverQuota].
func (r *Replica) TakeOverQuota() []string {
	if r.planner == nil {
		return nil
	}
	return r.planner.TakeOverQuota()
}

// TakeTriggeredWatches returns the changes since the last call, with the number of watches that
// each has fired. The result is valid until the next Apply, and only as long as the transactions
// are.
func (r *Replica) TakeTriggeredWatches() []TriggeredWatch {
	fired := r.triggered
	r.triggered = r.triggered[:0]
	return fired
}

// checkZxidOrder checks the order of zxids (docs/protocol/client.md#writes): no gaps within an
// epoch, and ascending across epochs.
func checkZxidOrder(last, next proto.Zxid) error {
	if next == last+1 || next.Epoch() > last.Epoch() {
		return nil
	}
	return fmt.Errorf("transaction %v follows %v: not contiguous", next, last)
}

// checkDigest compares the digest of the tree with the one in the transaction.
func (r *Replica) checkDigest(z proto.Zxid) error {
	digest, on := r.tree.Digest()
	if !on {
		return nil
	}
	if z%128 == 0 {
		r.digests.add(z, digest)
	}
	if !r.res.HasDigest || r.res.Digest.Version != proto.DigestVersion {
		return nil
	}
	if r.res.Digest.TreeDigest == digest {
		r.digestError = nil
		return nil
	}
	r.counts.DigestMismatches++
	if r.opt.StrictDigest {
		return fmt.Errorf("apply %v: the tree has digest %#x instead of %#x", z, digest,
			r.res.Digest.TreeDigest)
	}
	return nil
}

// endSession removes what the server keeps for a session that has ended. If the session has
// expired, it closes the connection. If the client has closed the session, the answer has already
// closed the connection.
func (r *Replica) endSession(s proto.SessionID) {
	if r.role == leading {
		r.tracker.Remove(s)
		if r.opt.LocalSessions {
			r.past.add(s)
		}
	}
	if c := r.bySession[s]; c != nil {
		r.closeConn(c)
	}
}

// answerUpTo answers the requests that waited for transactions up to z. res is the result of z.
func (r *Replica) answerUpTo(z proto.Zxid, res *znode.Result) {
	for {
		p, ok := r.pending.pop(z)
		if !ok {
			return
		}
		c := p.conn
		if c == nil {
			continue
		}
		if !c.open {
			if r.opt.Audit && IsWrite(p.op) && c.established {
				r.answerWrite(c, &p, res)
			}
			continue
		}
		// First answer the reads that arrived before this write and waited for nothing.
		r.runQueue(c)
		if !c.open {
			continue
		}
		c.completed++
		switch {
		case !c.established: // the creation of the session, or a claim
			c.moved = res != nil && isRefusedAsMoved(res)
			r.answerConnect(c, true, p.at)
		case p.op != proto.OpCreateSession: // no client waits for the upgrade of a local session
			r.answerWrite(c, &p, res)
		}
		r.runQueue(c)
	}
}

// runQueue runs the reads that waited only for completed writes.
func (r *Replica) runQueue(c *Conn) {
	n := 0
	for n < len(c.queue) && c.queue[n].after <= c.completed && c.open {
		r.runRead(c, &c.queue[n].req)
		n++
	}
	if n == 0 || !c.open {
		return
	}
	rest := copy(c.queue, c.queue[n:])
	clear(c.queue[rest:])
	c.queue = c.queue[:rest]
	if rest == 0 {
		c.queueBuf = c.queueBuf[:0]
		if cap(c.queueBuf) > queueChunk {
			c.queueBuf = nil
		}
	}
}

func (r *Replica) runRead(c *Conn, req *Request) {
	start := len(r.buf)
	var effect Effect
	r.buf, effect = r.Read(c, req, r.buf)
	if effect.Watch.Path != "" {
		r.Register(c, effect.Watch)
	}
	r.emit(Output{
		Conn:  c,
		Start: start,
		End:   len(r.buf),
		Close: effect.Close,
		Reply: true,
		Xid:   req.Xid,
		Op:    req.Op,
		Err:   effect.Err,
		At:    req.At,
		Zxid:  r.applied,
	})
	if effect.Close {
		if c.local && req.Op == proto.OpCloseSession {
			r.locals.Remove(c.Session)
		}
		r.endConn(c)
	}
}

// answerWrite appends the reply to a write or sync. If the connection is closed, the reply is only
// for the audit log.
func (r *Replica) answerWrite(c *Conn, p *pendingWrite, res *znode.Result) {
	code := proto.OK
	switch {
	case p.op != proto.OpSync && p.op != proto.OpMulti:
		code = res.Err
	case p.op == proto.OpMulti && res.Type == proto.OpError:
		code = res.Err
	case p.op == proto.OpMulti && isRefusedAsMoved(res):
		code = proto.ErrSessionMoved
	}
	start := len(r.buf)
	sessionClosed := p.op == proto.OpCloseSession && code == proto.OK
	closing := c.open && (sessionClosed || code == proto.ErrSessionMoved)
	if code != proto.ErrSessionMoved {
		r.buf = appendReplyHeader(r.buf, p.xid, r.applied, code)
		if code == proto.OK {
			r.buf = appendWriteBody(r.buf, p, res)
		}
		endFrame(r.buf, start)
	}
	r.emit(Output{
		Conn:  c,
		Start: start,
		End:   len(r.buf),
		Close: closing,
		Reply: true,
		Lost:  !c.open,
		Xid:   p.xid,
		Op:    p.op,
		Err:   code,
		At:    p.at,
		Zxid:  r.applied,
	})
	if closing {
		r.endConn(c)
	}
}

func appendReplyHeader(b []byte, xid int32, z proto.Zxid, code proto.ErrCode) []byte {
	hdr := proto.ReplyHeader{Xid: xid, Zxid: z, Err: code}
	return hdr.Append(beginFrame(b))
}

func appendWriteBody(b []byte, p *pendingWrite, res *znode.Result) []byte {
	switch p.op {
	case proto.OpSync:
		return proto.AppendStr(b, p.path)
	case proto.OpCreate:
		return proto.AppendStr(b, res.Path)
	case proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		return res.Stat.Append(proto.AppendStr(b, res.Path))
	case proto.OpSetData, proto.OpSetACL:
		return res.Stat.Append(b)
	case proto.OpReconfig:
		return res.Stat.Append(proto.AppendBuf(b, res.Config))
	case proto.OpMulti, proto.OpCreateIfNotExists:
		if p.conn.hasKeeperWrites() {
			return appendKeeperReply(b, p.op, res.Ops)
		}
		for i := range res.Ops {
			b = appendOpResult(b, &res.Ops[i])
		}
		return appendMultiEnd(b)
	}
	return b
}

// appendOpResult appends the result of one operation of a multi (docs/protocol/client.md#multi).
func appendOpResult(b []byte, op *znode.OpResult) []byte {
	hdr := proto.MultiHeader{Op: op.Type, Err: op.Err}
	switch op.Type {
	case proto.OpCreateContainer, proto.OpCreateTTL:
		hdr.Op = proto.OpCreate2
	}
	b = hdr.Append(b)
	switch op.Type {
	case proto.OpCreate:
		return proto.AppendStr(b, op.Path)
	case proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		return op.Stat.Append(proto.AppendStr(b, op.Path))
	case proto.OpSetData:
		return op.Stat.Append(b)
	case proto.OpError:
		return proto.AppendInt32(b, int32(op.Err))
	}
	return b
}

// sendEvents sends the watch events of the transaction just applied (docs/protocol/watches.md), but
// only to clients that may read the node (CVE-2024-23944).
func (r *Replica) sendEvents(z proto.Zxid) {
	r.ttlCounts.Created += r.res.TTL.Created
	r.ttlCounts.Deleted += r.res.TTL.Deleted
	for i := range r.res.Changes {
		ch := &r.res.Changes[i]
		r.watchers = r.watches.Trigger(r.watchers[:0], ch.Type, ch.Path)
		triggered := TriggeredWatch{ch.Type, ch.Path, ch.Size, len(r.watchers)}
		r.triggered = append(r.triggered, triggered)
		if len(r.watchers) == 0 {
			continue
		}
		start, end := len(r.buf), 0
		public := r.tree.Permits(ch.ACL, proto.PermRead, nil)
		for _, id := range r.watchers {
			c := r.conns[id] // nil if it has been closed
			if c != nil && (public || r.tree.Permits(ch.ACL, proto.PermRead, c.IDs)) {
				if end == 0 { // all outputs share one event, and emit may append after it
					r.buf = appendEvent(r.buf, ch.Type, ch.Path, z)
					end = len(r.buf)
				}
				r.emit(Output{Conn: c, Start: start, End: end, Xid: proto.XidWatcherEvent})
			}
		}
	}
	r.addACLChange()
}

// addACLChange adds the change of an access control list, which fires no watches. A multi cannot
// contain one.
func (r *Replica) addACLChange() {
	if r.res.Type == proto.OpSetACL {
		r.triggered = append(r.triggered, TriggeredWatch{Path: r.res.Path})
	}
}

func appendEvent(b []byte, t proto.EventType, path string, z proto.Zxid) []byte {
	start := len(b)
	b = appendReplyHeader(b, proto.XidWatcherEvent, z, proto.OK)
	ev := proto.WatcherEvent{Type: t, State: proto.StateSyncConnected, Path: path}
	b = ev.Append(b)
	endFrame(b, start)
	return b
}
