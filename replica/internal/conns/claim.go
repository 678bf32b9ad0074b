package conns

import (
	"math"

	"zebu/proto"
	"zebu/replica/internal/requests"
)

// Only a leader knows which server owns a session, and the next leader does not. In ZooKeeper that
// is enough, because all clients connect again after an election. Here they do not, so a server
// could send the old requests of a client that has left it.
//
// So a server that keeps its clients records each move in the history. Before it lets a client
// resume a session, it commits a claim: an empty multi of that session, which every kind of leader
// accepts. This has three effects:
//
//   - The server that had the session applies the claim before it serves in a later epoch. It then
//     closes the old connection. Any other transaction of the session that it has not sent counts
//     like a claim, because servers of Apache ZooKeeper and of older releases make none.
//   - All transactions of the session's earlier connections come before the claim. So they cannot
//     be taken for requests of the new connection, which may use the same cxids.
//   - A quorum has followed the leader after it has renewed the session. That is the first lease of
//     the connection (lease.go).
//
// If the session has moved on before its claim arrives, zebu's leader refuses the claim with
// SESSIONMOVED. The server that sent it then closes that connection at the next election.
//
// With zebu.fastFailover=false there are no claims. A learner then forwards a sync without a
// session when a client resumes one. No transaction that arrives before the response belongs to a
// later request, whatever its cxid. The client does not wait for this sync.

// emptyMulti is the body of a claim.
var emptyMulti = (&proto.MultiHeader{Op: proto.OpError, Done: true, Err: -1}).Append(nil)

// Accept gives a connection a session that the leader has found to be alive.
func (x Exclusive) Accept(h Handshake) {
	if !x.keepsClients {
		x.answerConnect(h.Conn, true, h.At)
		return
	}
	x.Claim(h)
}

// Claim is like Accept, but always commits a claim first. So the connection begins after all that
// the leader has proposed.
func (x Exclusive) Claim(h Handshake) {
	c := h.Conn
	// No client uses such a cxid, and no other server.
	x.claims++
	xid := math.MinInt32 + int32(x.opt.ServerID&0x3fff)<<16 + int32(x.claims)
	x.Keep(c,
		&requests.Request{Xid: xid, Op: proto.OpMulti, Body: emptyMulti, IDs: c.IDs, At: h.At})
	if !x.suspension.active {
		x.toResend = append(x.toResend, c)
	}
}

// isClaiming reports whether c has a claim that is not settled.
func (c *Conn) isClaiming() bool {
	return !c.established && len(c.unsettled) > 0 && c.unsettled[0].op == proto.OpMulti
}

// CloseOld closes the connection that a session has on this server, before the leader is asked
// about the next one. The leader cannot tell the two apart, so it would accept late requests of the
// old one, even if the client has used another server in between.
func (x Exclusive) CloseOld(s proto.SessionID) {
	if old := x.bySession[s]; old != nil && x.keepsClients {
		x.closeReplaced(old)
	}
}

// noticeMove checks whether the transaction just applied shows that a session has left this server.
// It must come before the transaction is answered.
func (t *Table) noticeMove(hdr *proto.TxnHeader) {
	isOwn := t.pending.waitsFor(hdr.Zxid) && t.pending.at(0).conn != nil
	if t.keepsClients && !isOwn && !requests.IsRefusedAsMoved(&t.state.Result) {
		t.markMoved(hdr.ClientID)
	}
}

// markMoved records that the connection of a session must not outlast this epoch. Until then the
// leader refuses its writes, as in ZooKeeper.
func (t *Table) markMoved(s proto.SessionID) {
	if c := t.bySession[s]; c != nil && c.established {
		c.moved = true
	}
}
