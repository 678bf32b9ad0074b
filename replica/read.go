package replica

import (
	"zebu/proto"
	"zebu/watch"
)

// Watch is a one-shot watch that a read sets.
type Watch struct {
	Path  string // points into the request; "" if there is no watch
	Child bool   // the watch is in the child table, not in the data table

	next *Watch // Keeper's multiRead can set several
}

// Effect is what a read causes besides its reply.
type Effect struct {
	Err   proto.ErrCode
	Watch Watch // must be registered before the state lock is released
	Close bool  // the connection ends after the reply
}

// Exclusive reports whether an operation changes the watch registry in such a way that
// [Replica.Read] needs exclusive access to the state.
func Exclusive(op proto.OpCode) bool {
	switch op {
	case proto.OpSetWatches, proto.OpSetWatches2, proto.OpAddWatch, proto.OpRemoveWatches,
		proto.OpCheckWatches:
		return true
	}
	return false
}

// AnswerSize estimates the size of the answer to a read, in bytes. The caller can use it to limit
// the answers in progress. Like [Replica.Read], it changes nothing.
func (r *Replica) AnswerSize(req *Request) int {
	const perChild = 40
	d := proto.NewDecoder(req.Body)
	switch req.Op {
	case proto.OpGetData, proto.OpGetChildren, proto.OpGetChildren2, proto.OpFilteredList:
		n := r.tree.Lookup(d.Str())
		switch {
		case n == nil:
			return 0
		case req.Op == proto.OpGetData:
			return len(n.Data())
		}
		return n.NumChildren() * perChild
	case proto.OpMultiRead, proto.OpListWithData, proto.OpListRecursive:
		return maxMultiRead
	}
	return len(req.Body)
}

// Register registers the watches of a read that has just run.
func (r *Replica) Register(c *Conn, first Watch) {
	for w := &first; w != nil; w = w.next {
		if w.Child {
			r.watches.AddChild(w.Path, c.ID, watch.Standard)
		} else {
			r.watches.AddData(w.Path, c.ID, watch.Standard)
		}
	}
}

// Read handles a request that is not a write, and appends its framed reply to dst. If the
// connection's session has ended or moved to another connection, there is no reply and no watch,
// because the connection's slot may belong to another one by now.
func (r *Replica) Read(c *Conn, req *Request, dst []byte) ([]byte, Effect) {
	if !c.open {
		return dst, Effect{Close: true}
	}
	start := len(dst)
	if req.Refuse != proto.OK {
		dst = r.appendRefusal(dst, req)
		endFrame(dst, start)
		return dst, fail(req.Refuse)
	}
	if req.Op == proto.OpSetWatches || req.Op == proto.OpSetWatches2 {
		return r.setWatches(c, req, dst)
	}
	if req.Op == proto.OpCloseSession { // the session is local
		dst = appendReplyHeader(dst, req.Xid, r.applied, proto.OK)
		endFrame(dst, start)
		return dst, Effect{Close: true}
	}
	if req.Op == proto.OpPing {
		// A ping's answer always has this xid.
		dst = appendReplyHeader(dst, proto.XidPing, r.applied, proto.OK)
		endFrame(dst, start)
		return dst, Effect{}
	}
	dst = appendReplyHeader(dst, req.Xid, r.applied, proto.OK)
	d := proto.NewDecoder(req.Body)
	dst, effect := r.readBody(c, req.Op, &d, dst)
	if effect.Err != proto.OK {
		z := r.applied
		if effect.Err == proto.ErrUnimplemented {
			z = -1
		}
		dst = appendReplyHeader(dst[:start], req.Xid, z, effect.Err)
	}
	endFrame(dst, start)
	return dst, effect
}

// fail is an Effect with an error.
func fail(code proto.ErrCode) Effect { return Effect{Err: code} }

func (r *Replica) readBody(
	c *Conn, op proto.OpCode, d *proto.Decoder, dst []byte,
) ([]byte, Effect) {
	switch op {
	case proto.OpGetData, proto.OpExists, proto.OpGetChildren, proto.OpGetChildren2:
		return r.readNode(c, op, d, dst)
	case proto.OpGetACL:
		return r.getACL(c, d, dst)
	case proto.OpGetAllChildrenNumber:
		return r.getAllChildrenNumber(c, d, dst)
	case proto.OpGetEphemerals:
		return r.getEphemerals(c, d, dst)
	case proto.OpWhoAmI:
		return whoAmI(c, dst), Effect{}
	case proto.OpMultiRead:
		if c.keeper == 0 {
			return r.multiRead(c, d, dst)
		}
	case proto.OpAddWatch:
		return r.addWatch(c, d, dst)
	case proto.OpCheckWatches, proto.OpRemoveWatches:
		return dst, r.matchWatches(c, op, d)
	}
	if c.keeper != 0 {
		return r.readKeeper(c, op, d.Rest(), dst)
	}
	return dst, Effect{Err: proto.ErrUnimplemented, Close: true}
}

// readNode handles the reads of one node that can set a watch (docs/protocol/client.md#reads).
func (r *Replica) readNode(
	c *Conn, op proto.OpCode, d *proto.Decoder, dst []byte,
) ([]byte, Effect) {
	var req proto.PathWatchRequest
	req.Decode(d)
	if d.Err() != nil {
		return dst, fail(proto.ErrMarshalling)
	}
	var effect Effect
	if req.Watch {
		child := op == proto.OpGetChildren || op == proto.OpGetChildren2
		effect.Watch = Watch{Path: req.Path, Child: child}
	}
	n := r.tree.Lookup(req.Path)
	if n == nil {
		if reply, ok := r.readKeeperNode(c, op, req.Path, dst); ok {
			return reply, Effect{}
		}
		if op != proto.OpExists {
			effect.Watch = Watch{}
		} else if hasNUL(req.Path) {
			return dst, fail(proto.ErrBadArguments)
		}
		effect.Err = proto.ErrNoNode
		return dst, effect
	}
	if !r.tree.Permits(r.tree.ACL(n), proto.PermRead, c.IDs) {
		return dst, fail(proto.ErrNoAuth)
	}
	switch op {
	case proto.OpGetData:
		dst = proto.AppendBuf(dst, n.Data())
	case proto.OpGetChildren, proto.OpGetChildren2:
		dst = r.tree.AppendChildren(dst, n)
	}
	if op != proto.OpGetChildren {
		var st proto.Stat
		r.tree.Stat(n, &st)
		dst = st.Append(dst)
	}
	return dst, effect
}

func hasNUL(path string) bool {
	for i := range len(path) {
		if path[i] == 0 {
			return true
		}
	}
	return false
}
