package conns

import (
	"math"

	"zebu/proto"
	"zebu/replica/internal/requests"
)

// Only a leader knows which server owns a session, and its successor does not inherit that. In
// ZooKeeper that is sufficient, because all clients reconnect after an election. With zebu they
// stay connected, so a server could resend the old requests of a client that has moved elsewhere.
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

// Accept completes the handshake for a session that the leader has found alive. If this server
// keeps its clients through elections, it commits a claim first.
func (x Exclusive) Accept(h Handshake) {
	if !x.keepsClients {
		x.answerConnect(h.Conn, true, h.At)
		return
	}
	x.Claim(h)
}

// Claim commits a claim for the session, and then completes the handshake. So the connection starts
// after everything that the leader has proposed so far.
func (x Exclusive) Claim(h Handshake) {
	c := h.Conn
	// The cxid is negative and contains the server id, so no client or other server uses it.
	x.claims++
	xid := math.MinInt32 + int32(x.opt.ServerID&0x3fff)<<16 + int32(x.claims)
	x.KeepForLeader(c,
		&requests.Request{Xid: xid, Op: proto.OpMulti, Body: emptyMulti, IDs: c.IDs, At: h.At})
	if !x.suspension.active {
		x.toResend = append(x.toResend, c)
	}
}

// isClaiming reports whether the handshake of c waits for a claim that is not known to be
// committed.
func (c *Conn) isClaiming() bool {
	return !c.established && len(c.awaitingLeader) > 0 && c.awaitingLeader[0].op == proto.OpMulti
}

// CloseOld closes the existing connection of a session on this server, before the leader is asked
// to validate a new one. The leader cannot tell the two apart. It would accept late requests from
// the old connection, even if the client has used another server in between.
func (x Exclusive) CloseOld(s proto.SessionID) {
	if old := x.bySession[s]; old != nil && x.keepsClients {
		x.closeReplaced(old)
	}
}

// detectMove marks a connection as moved if the transaction just applied belongs to its session,
// but came through another server. It must run before the transaction is answered.
func (t *Table) detectMove(hdr *proto.TxnHeader) {
	isOwn := t.pending.waitsFor(hdr.Zxid) && t.pending.at(0).conn != nil
	if t.keepsClients && !isOwn && !requests.IsRefusedAsMoved(&t.state.Result) {
		t.markMoved(hdr.ClientID)
	}
}

// markMoved records that a session has moved to another connection, so that its connection here is
// closed at the next election. Until then the leader rejects that connection's writes, as in
// ZooKeeper.
func (t *Table) markMoved(s proto.SessionID) {
	if c := t.bySession[s]; c != nil && c.established {
		c.moved = true
	}
}
