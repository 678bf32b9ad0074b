package conns

import (
	"zebu/proto"
	"zebu/replica/internal/requests"
)

// unknownZxid stands for the zxid of a forwarded request until its transaction arrives. Only the
// leader assigns zxids.
const unknownZxid proto.Zxid = 1<<63 - 1

// Forward returns the packet that takes a write or sync of c to the leader. The leader handles a
// learner's requests in order, so they are answered in order.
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

// Barrier returns a sync of the server itself, which a learner that makes no claims must forward
// before the first request of a resumed session. The leader answers it after it has committed the
// writes of the session's earlier connections, so [Exclusive.MatchForwarded] can tell them apart.
//
// It names no session, because an observer master ends the link of an observer that forwards a
// request of a session that has moved on.
func (t *Table) Barrier() proto.QuorumPacket {
	t.pending.push(pendingWrite{zxid: unknownZxid, op: proto.OpSync})
	// A leader's own transactions have no session either, but they have the cxid 0.
	f := proto.ForwardedRequest{Cxid: 1, Op: proto.OpSync, Body: proto.AppendStr(nil, "/")}
	return proto.QuorumPacket{Type: proto.PacketRequest, Zxid: -1, Data: f.Append(nil)}
}

// Withdraw drops a forwarded request that will not reach the leader. It must not stay pending, or
// it would take the leader's answer to a later one. [Exclusive.CloseMarked] closes its connection.
func (t *Table) Withdraw(s proto.SessionID, xid int32) {
	if p, found := t.pending.remove(s, xid); found {
		t.withdrawn = append(t.withdrawn, p.conn)
	}
}

// MatchForwarded checks whether a committed transaction comes from a request that this learner has
// forwarded. It compares the session and the cxid (docs/protocol/zab.md#broadcast). If they match,
// it records the zxid.
//
// Requests are answered in order. So the leader has skipped all requests that were forwarded before
// this one. It may do so with a write that it cannot decode, but never with a sync.
//
// Some clients, such as kazoo, count from 1 on each connection. So a transaction of a session's
// other connection can have the cxid of a request that waits here.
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
		if i == 0 && !x.mayOvertake(hdr) {
			return
		}
	}
}

// mayOvertake reports whether the transaction just applied can match a request behind the oldest
// one. A transaction that may come from another connection of its session must not. That is the
// case if the session has moved, or if the leader has refused the request because of the session.
func (t *Table) mayOvertake(hdr *proto.TxnHeader) bool {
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

// AnswerSync answers the oldest sync after a SYNC from the leader. It drops the requests before it,
// as MatchForwarded does.
func (x Exclusive) AnswerSync() {
	for i := range x.pending.len() {
		p := x.pending.at(i)
		if p.op != proto.OpSync || p.zxid != unknownZxid {
			continue
		}
		p.zxid = x.state.Applied
		x.dropOldest(i)
		x.answerUpTo(x.state.Applied, nil)
		return
	}
}

// MarkActive records that a learner's client was active.
func (t *Table) MarkActive(c *Conn) {
	if !c.active {
		c.active = true
		t.active = append(t.active, c)
	}
}

// TakeActive returns the answer to a PING from the leader: the sessions that were active since the
// last one. It is never null, because ZooKeeper's leader cannot handle that.
func (t *Table) TakeActive() []byte {
	data := []byte{}
	for _, c := range t.active {
		data = proto.AppendTouches(data, proto.Touch{Session: c.Session, Timeout: c.Timeout})
		c.active = false
	}
	clear(t.active)
	t.active = t.active[:0]
	return data
}
