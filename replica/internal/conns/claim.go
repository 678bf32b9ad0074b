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
// So a server that keeps its clients through elections records each session move in the history.
// Before it lets a client resume a session, it commits a claim: an empty multi of that session,
// which every kind of leader accepts. This has three effects:
//
//   - The server that had the session applies the claim before it serves in a later epoch, and then
//     closes the old connection. ZooKeeper makes no claims, so any transaction of the session
//     that came through another server has the same effect.
//   - All transactions of the session's earlier connections come before the claim. So they cannot
//     be mistaken for requests of the new connection, which may use the same cxids.
//   - The commit shows that a quorum still followed the leader after it renewed the session. That
//     gives the connection its first session lease (lease.go).
//
// If the session has moved again before the claim arrives, a zebu leader refuses the claim with
// SESSIONMOVED. The server that sent the claim then closes that connection at the next election.
//
// With zebu.fastFailover=false there are no claims. When a client resumes a session, a learner
// forwards a sync instead; see [Table.ResumeBarrier]. The client does not wait for that sync.

// emptyMulti is the request body of a claim: a multi without operations.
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

// Claim queues a claim for the session, to be sent to the leader. The handshake completes when the
// claim is applied, so the client sees everything that the leader proposed before the claim.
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

// ClosePreviousConn closes a session's existing connection to this learner, if clients are kept
// through elections. Call it before asking the leader to validate a new connection. The leader
// cannot tell two connections to one learner apart, so it would accept late requests from the old
// one, even if the client has used another server in between.
func (x Exclusive) ClosePreviousConn(s proto.SessionID) {
	if old := x.bySession[s]; old != nil && x.keepsClients {
		x.closeReplaced(old)
	}
}

// detectMove marks a connection as moved if the transaction just applied belongs to its session,
// but came through another server. It must run before the transaction's request leaves t.pending.
func (t *Table) detectMove(hdr *proto.TxnHeader) {
	isOwn := t.pending.oldestIsDueBy(hdr.Zxid) && t.pending.at(0).conn != nil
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
