package replica

import (
	"fmt"

	"zebu/proto"
	"zebu/session"
)

// leaderRequests contains what a learner sends to its leader, and the answers that it waits for.
type leaderRequests struct {
	packets       []proto.QuorumPacket // to send
	revalidations []revalidation
	activeConns   []*Conn // active since the last PING
}

// revalidation is a client's request to resume its session. It waits for the leader's answer
// whether the session exists.
type revalidation struct {
	conn *Conn
	at   proto.Millis
}

func (l *leaderRequests) clear() {
	for _, c := range l.activeConns {
		c.active = false
	}
	clear(l.packets)
	clear(l.revalidations)
	clear(l.activeConns)
	l.packets = l.packets[:0]
	l.revalidations = l.revalidations[:0]
	l.activeConns = l.activeConns[:0]
}

// unknownZxid stands for the zxid of a forwarded request until its transaction arrives. Only the
// leader assigns zxids.
const unknownZxid proto.Zxid = 1<<63 - 1

// forward forwards a client's write or sync to the leader. The leader handles a learner's requests
// in order, so they are answered in order.
func (r *Replica) forward(c *Conn, req *Request, path string) {
	f := proto.ForwardedRequest{Session: c.Session, Cxid: req.Xid, Op: req.Op, Body: req.Body}
	p := proto.QuorumPacket{
		Type:     proto.PacketRequest,
		Zxid:     -1,
		Data:     f.Append(nil),
		AuthInfo: req.IDs,
	}
	r.leaderRequests.packets = append(r.leaderRequests.packets, p)
	c.submitted++
	r.pending.push(pendingWrite{
		zxid:    unknownZxid,
		session: c.Session,
		conn:    c,
		xid:     req.Xid,
		op:      req.Op,
		at:      req.At,
		path:    path,
		body:    p.Data[len(p.Data)-len(req.Body):],
		ids:     req.IDs,
	})
}

// matchForwarded checks whether a committed transaction comes from a request that this learner has
// forwarded. It compares the session and the cxid (docs/protocol/zab.md#broadcast). If they match,
// it records the zxid.
//
// Requests are answered in order. So the leader has skipped all requests that were forwarded before
// this one. It may do so with a request that it cannot decode.
func (r *Replica) matchForwarded(hdr *proto.TxnHeader) {
	for i := range r.pending.len() {
		p := r.pending.at(i)
		sameRequest := p.session == hdr.ClientID && p.xid == hdr.Cxid
		if p.zxid == unknownZxid && sameRequest && canProduce(p.op, hdr.Type) {
			p.zxid = hdr.Zxid
			r.dropOldest(i)
			return
		}
		if i == 0 && r.bySession[hdr.ClientID] == nil {
			return
		}
	}
}

// dropOldest drops the oldest n requests, which will never be answered. Their result is unknown, so
// the connections that wait for them are closed.
func (r *Replica) dropOldest(n int) {
	for range n {
		c := r.pending.at(0).conn
		r.pending.drop()
		if c != nil && c.open {
			r.closeConn(c)
		}
	}
}

// canProduce reports whether a request with operation op can lead to a transaction of type txn. The
// end of a session has no cxid of its own, so without this check it could be taken for a request
// with the same cxid.
func canProduce(op, txn proto.OpCode) bool {
	switch op {
	case proto.OpSync:
		return false
	case proto.OpCreate, proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		return txn == proto.OpCreate || txn == proto.OpCreate2 || txn == proto.OpCreateContainer ||
			txn == proto.OpCreateTTL || txn == proto.OpError
	case proto.OpCreateIfNotExists, proto.OpRemoveRecursive, proto.OpTryRemove:
		return txn == proto.OpMulti || txn == proto.OpError
	case proto.OpReconfig:
		return txn == proto.OpReconfig || txn == proto.OpSetData || txn == proto.OpError
	}
	return op == txn || txn == proto.OpError
}

// answerSync answers the oldest sync after a SYNC from the leader. It drops the requests before it,
// as matchForwarded does.
func (r *Replica) answerSync() {
	for i := range r.pending.len() {
		p := r.pending.at(i)
		if p.op != proto.OpSync || p.zxid != unknownZxid {
			continue
		}
		p.zxid = r.applied
		r.dropOldest(i)
		r.answerUpTo(r.applied, nil)
		return
	}
}

// revalidate asks the leader whether the session of c still exists.
func (r *Replica) revalidate(c *Conn, at proto.Millis) {
	data := proto.AppendTouches(nil, proto.Touch{Session: c.Session, Timeout: c.Timeout})
	p := proto.QuorumPacket{Type: proto.PacketRevalidate, Zxid: -1, Data: data}
	r.leaderRequests.packets = append(r.leaderRequests.packets, p)
	r.leaderRequests.revalidations = append(r.leaderRequests.revalidations, revalidation{c, at})
}

// handleRevalidation handles the leader's answer. It is for the client that has waited longest for
// that session.
func (r *Replica) handleRevalidation(v proto.Revalidation) {
	u := &r.leaderRequests
	for i, w := range u.revalidations {
		if w.conn.Session != v.Session {
			continue
		}
		u.revalidations = append(u.revalidations[:i], u.revalidations[i+1:]...)
		switch {
		case w.conn.disconnected:
		case v.Valid:
			r.replaceConn(w.conn)
			r.touch(w.conn)
			r.accept(w.conn, w.at)
		default:
			r.answerConnect(w.conn, false, w.at)
		}
		return
	}
}

// touch records that a learner's client was active.
func (r *Replica) touch(c *Conn) {
	if !c.active {
		c.active = true
		r.leaderRequests.activeConns = append(r.leaderRequests.activeConns, c)
	}
}

// touches returns the answer to a PING from the leader: the sessions that were active since the
// last one. It is never null, because ZooKeeper's leader cannot handle that.
func (r *Replica) touches() []byte {
	data := []byte{}
	for i, c := range r.leaderRequests.activeConns {
		data = proto.AppendTouches(data, proto.Touch{Session: c.Session, Timeout: c.Timeout})
		c.active = false
		r.leaderRequests.activeConns[i] = nil
	}
	r.leaderRequests.activeConns = r.leaderRequests.activeConns[:0]
	return data
}

// planForwarded plans a request that a learner has forwarded. owner stands for the learner's link.
func (r *Replica) planForwarded(
	owner session.Owner, f *proto.ForwardedRequest, ids []proto.ID,
) error {
	switch {
	case f.Op == proto.OpCreateSession:
		d := proto.NewDecoder(f.Body)
		timeout := d.Int32()
		if d.Err() != nil {
			return fmt.Errorf("createSession of %v: %w", f.Session, d.Err())
		}
		r.tracker.Track(f.Session, timeout, r.now.Mono)
		r.tracker.SetOwner(f.Session, owner)
	case !IsWrite(f.Op):
		// ZooKeeper's followers forward everything that looks like a write, such as a check outside
		// a multi, and wait for an answer.
		f.Op = proto.OpError
	}
	r.plan(nil, owner, f.Session, &Request{Xid: f.Cxid, Op: f.Op, Body: f.Body, IDs: ids})
	return nil
}

// touchSessions handles a learner's list of active sessions.
func (r *Replica) touchSessions(touches []proto.Touch) {
	for _, t := range touches {
		r.tracker.Touch(t.Session, r.now.Mono)
	}
}

// moveSession reports whether a session that a learner has asked about still exists. If so, it
// makes the learner the session's owner.
func (r *Replica) moveSession(owner session.Owner, t proto.Touch) bool {
	if !r.tracker.SetOwner(t.Session, owner) {
		return false
	}
	r.tracker.Track(t.Session, t.Timeout, r.now.Mono)
	return true
}
