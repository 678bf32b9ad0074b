package conns

import (
	"zebu/proto"
	"zebu/replica/internal/requests"
)

// unknownZxid stands for the zxid of a forwarded request until its transaction arrives. Only the
// leader assigns zxids.
const unknownZxid proto.Zxid = 1<<63 - 1

// Forward records a write or sync of c as pending, and returns the packet to send to the leader.
// The leader handles a learner's requests in order, so they are answered in order.
func (t *Table) Forward(c *Conn, req *requests.Request) proto.QuorumPacket {
	f := proto.ForwardedRequest{Session: c.Session, Cxid: req.Xid, Op: req.Op, Body: req.Body}
	packet := proto.QuorumPacket{
		Type:     proto.PacketRequest,
		Zxid:     -1,
		Data:     f.Append(nil),
		AuthInfo: req.IDs,
	}
	p := t.pending.add()
	p.submit(c, req)
	p.zxid = unknownZxid
	p.session = c.Session
	p.body = packet.Data[len(packet.Data)-len(req.Body):]
	return packet
}

// ResumeBarrier returns a sync to forward before the first request of a resumed session. A learner
// without fast failover uses it instead of a claim. The leader responds to the sync after it has
// committed the writes of the session's earlier connections, so [Exclusive.MatchForwarded] cannot
// mistake those writes for new requests.
func (t *Table) ResumeBarrier() proto.QuorumPacket { return t.Barrier(0) }

// Barrier returns a sync to forward, for which no client waits. [Exclusive.AnswerSync] returns id
// when the leader has responded.
//
// The sync has no session, because an observer master (a follower that relays for observers)
// disconnects an observer that forwards a request of a session that has moved.
func (t *Table) Barrier(id int64) proto.QuorumPacket {
	t.pending.push(pendingWrite{zxid: unknownZxid, op: proto.OpSync, barrier: id})
	// The cxid 1 distinguishes this sync from the leader's own transactions, which have no session
	// and the cxid 0.
	f := proto.ForwardedRequest{Cxid: 1, Op: proto.OpSync, Body: proto.AppendStr(nil, "/")}
	return proto.QuorumPacket{Type: proto.PacketRequest, Zxid: -1, Data: f.Append(nil)}
}

// Withdraw removes a forwarded request that will not reach the leader. If it stayed pending, it
// would be matched with the response to a later request. [Exclusive.CloseMarked] then closes its
// connection.
func (t *Table) Withdraw(s proto.SessionID, xid int32) {
	if p, found := t.pending.remove(s, xid); found {
		t.withdrawn = append(t.withdrawn, p.conn)
	}
}

// MatchForwarded checks whether a committed transaction comes from a request that this learner has
// forwarded. It compares the session and the cxid (docs/protocol/zab.md#broadcast). If they match,
// the request gets the transaction's zxid, so that [Exclusive.AnswerRequestsFor] answers it.
//
// The leader handles requests in order, so it has skipped any older pending ones, and they are
// dropped. A leader may skip a write that it cannot decode, but never a sync.
//
// Some clients, such as kazoo, restart their cxids at 1 on each connection. So a transaction from
// another connection of the session can have the cxid of a pending request; see
// mayMatchLaterRequest.
func (x Exclusive) MatchForwarded(hdr *proto.TxnHeader) {
	for i := range x.pending.len() {
		p := x.pending.at(i)
		if p.op == proto.OpSync && p.zxid == unknownZxid {
			return // the leader has not handled any later request yet
		}
		sameRequest := p.session == hdr.ClientID && p.xid == hdr.Cxid
		if p.zxid == unknownZxid && sameRequest && requests.CanProduce(p.op, hdr.Type) {
			p.zxid = hdr.Zxid
			x.dropOldest(i)
			return
		}
		if i == 0 && !x.mayMatchLaterRequest(hdr) {
			return
		}
	}
}

// mayMatchLaterRequest reports whether the transaction just applied may be matched with a pending
// request other than the oldest. That is safe only if no other connection of the session can have
// sent it: the session has not moved, and the result is not "session moved" or "session expired".
func (t *Table) mayMatchLaterRequest(hdr *proto.TxnHeader) bool {
	c := t.bySession[hdr.ClientID]
	return c != nil && !c.moved && !requests.HasSessionError(&t.state.Result)
}

// dropOldest drops the oldest n requests, which will never be answered. Their result is unknown, so
// the connections that wait for them are closed.
func (x Exclusive) dropOldest(n int) {
	for range n {
		c := x.pending.at(0).conn
		x.pending.drop()
		if c != nil && c.open {
			x.Close(c)
		}
	}
}

// AnswerSync answers the oldest forwarded sync, when a SYNC arrives from the leader. The leader has
// skipped any pending requests before that sync, so they are dropped. If the sync is a
// [Table.Barrier], it returns its id, and otherwise 0.
func (x Exclusive) AnswerSync() (barrier int64) {
	for i := range x.pending.len() {
		p := x.pending.at(i)
		if p.op != proto.OpSync || p.zxid != unknownZxid {
			continue
		}
		p.zxid, barrier = x.state.Applied, p.barrier
		x.dropOldest(i)
		x.answerUpTo(x.state.Applied, nil)
		break
	}
	return barrier
}

// MarkActive records that the client of c was active, so that this learner reports its session in
// the next ping response.
func (t *Table) MarkActive(c *Conn) {
	if !c.active {
		c.active = true
		t.active = append(t.active, c)
	}
}

// TakeActiveSessions returns the data for a response to the leader's PING: the sessions that were
// active since the last call. The result is never nil, because ZooKeeper's leader cannot handle
// null data.
func (t *Table) TakeActiveSessions() []byte {
	data := []byte{}
	for _, c := range t.active {
		data = proto.AppendTouches(data, proto.Touch{Session: c.Session, Timeout: c.Timeout})
		c.active = false
	}
	clear(t.active)
	t.active = t.active[:0]
	return data
}
