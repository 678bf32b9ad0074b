package sim

import (
	"zebu/proto"
	"zebu/replica"
	"zebu/session"
)

// A client that loses its connection does not learn the results of its requests. So this file
// checks that a server closes one only when it must, and leaves no request waiting.

// maxSuspension is how long a server without a leader keeps its clients, in milliseconds.
const maxSuspension proto.Millis = 3000

// serviceRecord describes the last time at which a process has served.
type serviceRecord struct {
	at         proto.Millis
	epoch      proto.Epoch
	role       int  // the number of role changes
	hasWaited  bool // as a leader, it has waited for its quorum since
	isReplaced bool // a snapshot or a truncation has replaced its state since
}

// connPromise is what the checks know about the server's side of a connection.
type connPromise struct {
	mayRefuse  bool         // the server cannot serve this client
	answeredAt proto.Millis // the last reply under a lease, or the arrival of the handshake
	arrivedAt  Time         // of the handshake
	unanswered []submitted

	resumesLocal bool // the handshake has named a session that is not global
}

// submitted is a request that the member has got.
type submitted struct {
	xid int32
	at  Time
}

// recordHandshake records whether a server may close a new connection at once.
func (c *clientConn) recordHandshake(req *proto.ConnectRequest) {
	h := c.h
	isAhead := req.LastZxidSeen > max(h.rep.Applied(), proto.MakeZxid(h.entered, 0))
	_, isGlobal := h.rep.Sessions().Timeout(req.SessionID)
	c.promise.resumesLocal = h.w.o.LocalSessions && req.SessionID != 0 && !isGlobal
	c.promise.mayRefuse = isAhead || !h.m.Serving()
	c.promise.answeredAt, c.promise.arrivedAt = h.mono(), h.w.now
}

func (c *clientConn) recordSent(isEvent bool) {
	if isEvent {
		return
	}
	c.promise.mayRefuse = false
	if c.h.m.UsesSessionLeases() {
		c.promise.answeredAt = c.h.mono()
	}
}

// client returns the client that still uses the connection, or nil.
func (c *clientConn) client() *client {
	w := c.h.w
	if i := c.e.peer.node - len(w.hosts); i < len(w.clients) && w.clients[i].e == c.e.peer {
		return w.clients[i]
	}
	return nil
}

// checkOutput checks that a server may send an output now.
func (c *clientConn) checkOutput(o *replica.Output) {
	cl, p := c.client(), &c.promise
	switch {
	case !o.Reply:
	case o.Op != proto.OpCreateSession:
		if o.Op == proto.OpSync && cl != nil {
			c.h.checkConfirmed("a sync", p.unanswered[0].at)
		}
		p.unanswered = p.unanswered[1:]
	case o.Err == proto.ErrSessionExpired && cl != nil && !cl.sentWrongPassword:
		c.h.checkConfirmed("a handshake for an unknown session", p.arrivedAt)
	}
	if o.Close && cl != nil {
		c.checkClose(cl, o)
	}
}

// checkClose checks an output with which a server closes a connection.
func (c *clientConn) checkClose(cl *client, o *replica.Output) {
	saysWhy := o.End > o.Start
	if saysWhy || c.promise.mayRefuse || !c.e.open {
		return
	}
	reason := c.reasonToClose(cl)
	if reason == "" {
		c.h.w.recordFailure("server %d closes the connection of client %d without a reason (%v)",
			c.h.id, cl.index, o.Err)
	}
	c.h.w.check.count("closed: " + reason)
}

// reasonToClose returns why the server may close the connection, or "".
func (c *clientConn) reasonToClose(cl *client) string {
	h, timeout := c.h, negotiate(cl.timeout())
	_, epoch := h.m.Epochs()
	isInterrupted := !h.m.Serving() || h.roleChanges != h.service.role || h.service.hasWaited
	_, isGlobal := h.rep.Sessions().Timeout(c.rc.Session)
	isSilent := h.mono()-c.touchedAt >= proto.Millis(timeout)
	// The lease allowed the last reply, so it began at most AnswerTime before.
	leaseEnd := c.promise.answeredAt - session.AnswerTime(timeout) + session.CloseTime(timeout)
	switch {
	case isInterrupted && !h.memberOptions().FastFailover:
		return "the role has ended"
	case isInterrupted && h.mono()-h.service.at >= min(maxSuspension, proto.Millis(timeout)/3):
		return "no leader"
	case isInterrupted && h.service.isReplaced:
		return "the state is replaced"
	case isInterrupted && h.m.ReadOnly():
		return "read-only"
	case h.roleChanges != h.service.role && h.m.Serving() && epoch == h.service.epoch:
		return "the same leader"
	case isInterrupted && c.promise.resumesLocal && cl.leftWritesAt == h:
		return "requests of a local session's earlier connection"
	case h.m.UsesSessionLeases() && h.mono() >= leaseEnd:
		return "no lease"
	case !isGlobal && (isSilent || h.w.check.closed[c.rc.Session]):
		return "the session has ended"
	case h.w.check.orderedToEnd[cl.session] && h.rep.AdminActions().Ends(cl.session):
		return "the end of the session is ordered"
	case h.mayLoseKeeper():
		return "a server lacks Keeper's dialect"
	case cl.mayBeTakenOver:
		return "the session has moved"
	}
	return ""
}

// mayLoseKeeper reports whether a server with Keeper's dialect may hear of one without it. An
// observer master does not pass it on.
func (h *Host) mayLoseKeeper() bool {
	o := &h.w.o
	servers := uint64(1)<<(len(h.w.hosts)+1) - 2
	mayHaveMaster := o.ObserverMasters && h.role == proto.Observing
	return o.Keeper&(1<<h.id) != 0 && (o.Keeper&servers != servers || mayHaveMaster)
}

// recordService records that a server serves.
func (h *Host) recordService() {
	if h.m.WaitsForQuorum() {
		h.service.hasWaited = true
	} else if h.m.Serving() {
		if c := &h.w.check; h.service.hasWaited && h.service.role == h.roleChanges {
			c.count("leaders resumed")
			c.timeoutStarts = append(c.timeoutStarts, h.w.now)
		}
		_, epoch := h.m.Epochs()
		h.service = serviceRecord{at: h.mono(), epoch: epoch, role: h.roleChanges}
	}
}

// checkNothingIsOwed checks that a server has answered all that it can, at the end of an iteration.
func (h *Host) checkNothingIsOwed() {
	h.checkOpenCalls()
	if !h.m.Serving() {
		return
	}
	h.recordService()
	h.checkCutOff()
	for _, c := range h.clients {
		if len(c.promise.unanswered) > 0 && h.rep.MayAnswer(&c.rc, h.mono()) {
			c.checkOldestRequest(c.promise.unanswered[0].xid)
		}
	}
}

// checkOldestRequest checks that a request still has something to wait for.
func (c *clientConn) checkOldestRequest(xid int32) {
	cl := c.client()
	if cl == nil {
		return
	}
	for i := range cl.pending {
		r := &cl.pending[i]
		isRead := !replica.IsWrite(r.op) && r.op != proto.OpSync
		isApplied := r.write != nil && r.write.committed != 0 &&
			r.write.committed <= c.h.rep.Applied()
		if r.xid == xid && (isRead || isApplied) {
			c.h.w.recordFailure("server %d does not answer %v of client %d, although it could",
				c.h.id, r.op, cl.index)
		}
	}
}
