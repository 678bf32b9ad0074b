package sim

import (
	"slices"
	"strings"

	"zebu/proto"
)

// This file checks each transaction against the model, whether or not a client gets its answer.

// requestID identifies a request in its transaction.
type requestID struct {
	session proto.SessionID
	xid     int32
}

// sentWrite is a write that a client has sent.
type sentWrite struct {
	request
	user      user
	committed proto.Zxid // its transaction, or 0
}

// recordWrite records a request that may change the clients' nodes.
func (c *checker) recordWrite(cl *client, r *request) {
	r.write = &sentWrite{request: *r, user: cl.user}
	c.writes[requestID{cl.session, r.xid}] = r.write
}

// decodeBody reads what the checks need from the body of a transaction.
func (x *txn) decodeBody(d proto.Decoder) {
	var codes []proto.ErrCode
	switch x.hdr.Type {
	case proto.OpDeleteContainer:
		x.path = strings.Clone(d.Str())
	case proto.OpError:
		codes = append(codes, proto.ErrCode(d.Int32()))
	case proto.OpMulti:
		var multi proto.MultiTxn
		multi.Decode(&d)
		for _, sub := range multi.Txns {
			if d := proto.NewDecoder(sub.Data); sub.Type == proto.OpError {
				codes = append(codes, proto.ErrCode(d.Int32()))
			}
		}
	}
	for _, code := range codes {
		x.err = code
		if code == proto.ErrSessionExpired || code == proto.ErrSessionMoved {
			x.refusal = code
		}
	}
}

// checkFirstApplication computes the state s after a transaction from the state before it, and
// compares it with the first server that applies the transaction.
func (c *checker) checkFirstApplication(h *Host, x *txn, s, before *state) {
	m := model{w: c.w, hdr: &x.hdr, tree: before.tree, shared: true}
	x.write = c.writes[requestID{x.hdr.ClientID, x.hdr.Cxid}]
	switch {
	case x.hdr.Type == proto.OpCloseSession:
		m.endSession()
	case x.hdr.Type == proto.OpDeleteContainer:
		key := slices.Index(c.w.paths, x.path)
		if !m.mayReap(key) {
			c.w.recordFailure("%s removes %s at the time %d, but that is not due: %+v",
				lazyZxid(x.hdr.Zxid), x.path, x.hdr.Time, m.nodes[max(key, 0)])
			break
		}
		m.drop(key)
		c.count("reaped")
	case x.write != nil && x.refusal == proto.OK:
		m.user = x.write.user
		x.answer = m.write(&x.write.request)
		x.created = m.created
	case x.write != nil && x.write.op == proto.OpMulti:
		x.answer.body = endMulti(failedMulti(len(x.write.steps), 0, x.refusal))
	default:
		x.answer.err = x.refusal
	}
	s.tree, s.changes, s.unordered = m.tree, m.changes, m.unordered
	if !m.shared || s.digest != before.digest {
		c.compareTree(h, &s.tree)
	}
	c.checkSessionOf(h, x)
}

// checkSessionOf checks a server's sessions after a transaction. A write is refused as expired if
// and only if its session has ended.
func (c *checker) checkSessionOf(h *Host, x *txn) {
	timeout, exists := h.rep.Sessions().Timeout(x.hdr.ClientID)
	want := exists
	switch {
	case x.hdr.Type == proto.OpCreateSession:
		want = true
	case x.hdr.Type == proto.OpCloseSession, x.refusal == proto.ErrSessionExpired:
		want = false
	case x.write != nil && !c.w.o.LocalSessions:
		want = true
	}
	if exists != want || (exists && !c.w.isAskedFor(timeout)) {
		c.w.recordFailure("after %s (%v, %v), session %v exists: got %t with %d ms, want %t",
			lazyZxid(x.hdr.Zxid), x.hdr.Type, x.refusal, x.hdr.ClientID, exists, timeout, want)
	}
}

// compareTree compares a server's nodes with the model.
func (c *checker) compareTree(h *Host, want *tree) {
	tree := h.rep.Tree()
	for key := range want.nodes {
		var got node
		if n := tree.Lookup(c.w.path(key)); n != nil {
			got = node{exists: true, acl: aclOf(tree.ACL(n)), value: want.nodes[key].value}
			if string(n.Data()) != got.value {
				got.value = string(n.Data())
			}
			tree.Stat(n, &got.stat)
		}
		if got != want.nodes[key] {
			c.w.recordFailure("server %d at %s: %s is %+v, want %+v",
				h.id, lazyZxid(h.rep.Applied()), c.w.path(key), got, want.nodes[key])
		}
	}
	for _, s := range want.sequential {
		var got proto.Stat
		if n := tree.Lookup(s.path); n != nil {
			tree.Stat(n, &got)
			if list := aclOf(tree.ACL(n)); list != s.acl {
				c.w.recordFailure("server %d at %s: %s has ACL %d, want %d",
					h.id, lazyZxid(h.rep.Applied()), s.path, list, s.acl)
			}
		}
		if got.EphemeralOwner != s.owner {
			c.w.recordFailure("server %d at %s: %s has the owner %v, want %v",
				h.id, lazyZxid(h.rep.Applied()), s.path, got.EphemeralOwner, s.owner)
		}
	}
}

// checkWrittenOnce checks that the request of a committed transaction has no other one, even if one
// of them fails. So a refused write never takes effect. A request that is sent again may also be in
// the log of an old leader, which never commits it.
func (c *checker) checkWrittenOnce(z proto.Zxid) {
	x := c.txns[z]
	switch w := x.write; {
	case w == nil:
	case w.committed != 0 && w.committed != z:
		c.w.recordFailure("request %d of session %v is committed as %s and again as %s",
			w.xid, x.hdr.ClientID, lazyZxid(w.committed), lazyZxid(z))
	default:
		w.committed = z
	}
}
