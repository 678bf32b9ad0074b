package sim

import (
	"bytes"
	"fmt"
	"slices"

	"zebu/proto"
)

// checkReply compares a whole reply with the model's state at its zxid.
func (c *checker) checkReply(cl *client, r *request, hdr *proto.ReplyHeader, body []byte) {
	s := c.committedState(cl, hdr.Zxid)
	if s == nil {
		return
	}
	if r.xid == proto.XidSetWatches {
		c.checkWatchesReset(cl, s, hdr.Zxid)
	}
	c.recordSeen(cl, hdr.Zxid)
	var want answer
	switch {
	case r.write != nil || r.op == proto.OpCloseSession || r.op == proto.OpReconfig:
		want = c.checkWriteReply(cl, r, hdr, body)
	case r.op == proto.OpSync:
		want.body = proto.AppendStr(nil, c.w.path(r.key))
	case r.op == proto.OpAddWatch:
		cl.recordPersistentWatch(r.key)
		want.body = proto.AppendInt32(nil, 0)
	case r.op == proto.OpRemoveWatches, r.op == proto.OpCheckWatches:
		want.err = cl.lookForWatch(r)
	case r.xid != proto.XidSetWatches:
		want, body = s.read(cl.w, cl.user, cl.session, r), sortList(r.op, body)
		c.recordRead(cl, r, hdr, &s.nodes[r.key])
	}
	if why := want.difference(hdr.Err, body); why != "" {
		c.w.recordFailure("client %d (user %d): %v of key %d at %s: %s",
			cl.index, cl.user, r.op, r.key, lazyZxid(hdr.Zxid), why)
	}
	if r.key >= 0 && r.key < c.w.root() && r.xid != proto.XidSetWatches {
		cl.versions[r.key] = s.nodes[r.key].stat.Version
		c.record(cl, r, &s.nodes[r.key], resultOf(r, hdr.Err, body))
	}
}

// committedState returns the state at a zxid that a client has been sent. It fails and returns nil
// unless that is committed.
func (c *checker) committedState(cl *client, zxid proto.Zxid) *state {
	z := c.lastTxnBefore(zxid)
	if z > c.lastCommitted() { // the server lost its role right after the commit
		c.recordCommits(c.w.hosts[cl.e.peer.node], z)
	}
	if !c.isCommitted[z] {
		c.w.recordFailure("client %d sees %s, which was not committed", cl.index, lazyZxid(zxid))
		return nil
	}
	return c.states[z]
}

// difference describes how a reply differs from the answer. It returns "" if they are equal.
func (a answer) difference(err proto.ErrCode, body []byte) string {
	if err == a.err && bytes.Equal(body, a.body) {
		return ""
	}
	return fmt.Sprintf("got %v with [% .200x], want %v with [% .200x]", err, body, a.err, a.body)
}

// resultOf returns the error of a reply. That of a multi is in its results.
func resultOf(r *request, err proto.ErrCode, body []byte) proto.ErrCode {
	if r.op != proto.OpMulti {
		return err
	}
	d := proto.NewDecoder(body)
	for err == proto.OK {
		var hdr proto.MultiHeader
		hdr.Decode(&d)
		if hdr.Op != proto.OpError || hdr.Done {
			break
		}
		err = proto.ErrCode(d.Int32())
	}
	return err
}

// sortList sorts the names in a reply that lists nodes. They have no defined order.
func sortList(op proto.OpCode, body []byte) []byte {
	if len(body) == 0 || (op != proto.OpGetChildren2 && op != proto.OpGetEphemerals) {
		return body
	}
	var list proto.StringsResponse
	d := proto.NewDecoder(body)
	list.Decode(&d)
	slices.Sort(list.Strings)
	return append(list.Append(nil), d.Rest()...)
}

// read returns the answer to a read.
func (t *tree) read(w *World, u user, session proto.SessionID, r *request) answer {
	list := func(names []string) []byte {
		return (&proto.StringsResponse{Strings: append([]string{}, names...)}).Append(nil)
	}
	n, perm := &t.nodes[r.key], proto.PermRead
	if r.op == proto.OpGetACL {
		perm |= proto.PermAdmin
	}
	var body []byte
	switch {
	case r.op == proto.OpGetEphemerals:
		return answer{body: list(t.ephemeralsOf(w, session))}
	case !n.exists:
		return answer{err: proto.ErrNoNode}
	case !n.acl.permits(u, perm):
		return answer{err: proto.ErrNoAuth}
	case r.op == proto.OpGetACL:
		reply := proto.GetACLResponse{ACL: n.acl.entries(), Stat: n.stat}
		if !n.acl.permits(u, proto.PermAdmin) {
			reply.ACL = masked(reply.ACL)
		}
		return answer{body: reply.Append(nil)}
	case r.op == proto.OpGetData:
		body = proto.AppendStr(nil, n.value)
	case r.op == proto.OpGetChildren2:
		body = list(t.childrenOf(w, r.key))
	}
	return answer{body: n.stat.Append(body)}
}

// recordRead checks that a read is new enough, and records what its client learns from it.
func (c *checker) recordRead(cl *client, r *request, hdr *proto.ReplyHeader, n *node) {
	if r.afterSync && c.lastTxnBefore(hdr.Zxid) < r.minZxid {
		c.w.recordFailure("client %d: a read after a sync has zxid %s, but must have at least %s",
			cl.index, lazyZxid(hdr.Zxid), lazyZxid(r.minZxid))
	}
	setsWatch := hdr.Err == proto.OK || (r.op == proto.OpExists && hdr.Err == proto.ErrNoNode)
	if r.watch && setsWatch {
		cl.watches[r.key] = oneTimeWatch{set: true, exists: n.exists}
	}
	// the reply to its create was lost
	if r.key == c.w.o.key(lockNode) && n.stat.EphemeralOwner == cl.session && !cl.hasLock {
		cl.hasLock, cl.token = true, n.stat.Czxid
	}
}

// checkWriteReply checks that the reply to a write has the zxid of its transaction, and returns the
// answer for that.
func (c *checker) checkWriteReply(
	cl *client, r *request, hdr *proto.ReplyHeader, body []byte,
) answer {
	z := hdr.Zxid
	x := c.txns[z]
	if r.op == proto.OpCloseSession && c.wasLocal(cl.session, x) {
		return answer{} // only its server knew the session, so its end needs no transaction
	}
	if x == nil || x.hdr.ClientID != cl.session || x.hdr.Cxid != r.xid {
		c.w.recordFailure("client %d: the response to %v has zxid %s, which is not its transaction",
			cl.index, r.op, lazyZxid(z))
		return answer{}
	}
	if z <= r.minZxid || z <= cl.lastWrite {
		c.w.recordFailure("client %d: %v became %s, but must come after %s",
			cl.index, r.op, lazyZxid(z), lazyZxid(max(r.minZxid, cl.lastWrite)))
	}
	if x.refusal != proto.OK { // the end or the move of its session closes a connection before
		c.w.recordFailure("client %d: %v is refused with %v on a connection that is in use",
			cl.index, r.op, x.refusal)
	}
	cl.lastWrite = z
	cl.sequentialNodes = append(cl.sequentialNodes, x.created...)
	switch {
	case r.op == proto.OpReconfig:
		return c.answerToReconfig(x, hdr.Err, body)
	// With ErrNoNode the reply to the first attempt was lost.
	case r.op == proto.OpDelete && (hdr.Err == proto.OK || hdr.Err == proto.ErrNoNode):
		c.recordUnlocked(cl, r)
	case r.op == proto.OpCreate2 && hdr.Err == proto.OK:
		c.recordLocked(cl, r, &c.states[z].nodes[r.key])
	}
	return x.answer
}

// answerToReconfig returns the answer for a reconfiguration. The model does not know why one is
// refused, nor the times and versions of its node, so these are taken from the reply.
func (c *checker) answerToReconfig(x *txn, err proto.ErrCode, body []byte) answer {
	c.count("reconfig " + err.String())
	if x.config == nil {
		return answer{err: x.err}
	}
	var got proto.GetDataResponse
	d := proto.NewDecoder(body)
	got.Decode(&d)
	want := proto.GetDataResponse{Data: []byte(x.config.String()), Stat: got.Stat}
	want.Stat.Mzxid, want.Stat.DataLength = x.hdr.Zxid, int32(len(want.Data))
	return answer{body: want.Append(nil)}
}

// checkPing checks the answer to a ping. Like each reply, it comes after the events up to its zxid.
func (c *checker) checkPing(cl *client, hdr *proto.ReplyHeader, body []byte) {
	if why := (answer{}).difference(hdr.Err, body); why != "" {
		c.w.recordFailure("client %d: ping: %s", cl.index, why)
	}
	if c.committedState(cl, hdr.Zxid) != nil {
		c.checkNoEventIsOwed(cl, hdr.Zxid)
	}
}
