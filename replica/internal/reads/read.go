// Package reads builds the replies to requests that are not writes, in ZooKeeper's protocol and in
// ClickHouse Keeper's dialect. Its only side effects are on watches, and on a client's dialect.
package reads

import (
	"strings"

	"zebu/proto"
	"zebu/replica/internal/requests"
	"zebu/replica/internal/state"
	"zebu/watch"
	"zebu/znode"
)

// Reader serves read requests from a replica's state. The caller holds the state lock for reading,
// unless a method's comment or [NeedsExclusiveAccess] requires it for writing.
type Reader struct {
	State   *state.Machine
	Watches *watch.Registry
	Options znode.Options
	// KeeperWrites says that every server that may lead can plan the writes of Keeper's dialect.
	KeeperWrites bool
	// Lists encodes large child lists for sharing between replies. If it is nil, replies have no
	// [SharedParts].
	Lists Lists
}

// Client is what a read needs to know about an open connection. A nil *Client stands for a closed
// connection, which gets no reply and no watch.
type Client struct {
	ID      watch.ConnID
	Session proto.SessionID
	IDs     []proto.ID // the authenticated identities, for ACL checks
	// Keeper points to the connection's Keeper feature flags, which are set when the client reads
	// /keeper/feature_flags. While they are 0, it uses ZooKeeper's protocol.
	Keeper *proto.KeeperFlags
}

// Watch is a one-shot watch that a read sets.
type Watch struct {
	Path  string // shares memory with the request; "" if there is no watch
	Child bool   // it watches the node's children, rather than its data or existence

	next *Watch // the next watch, because Keeper's multiRead can set several
}

// Effect describes the side effects of a read, which the caller must carry out.
type Effect struct {
	Err   proto.ErrCode // the error code in the reply
	Watch Watch         // must be registered before the state lock is released
	Close bool          // the connection ends after the reply

	Shared *SharedParts // the parts to insert into the reply, or nil
}

// NeedsExclusiveAccess reports whether [Reader.Read] needs the state lock for writing to handle op.
// Such operations change or inspect the watch registry directly.
func NeedsExclusiveAccess(op proto.OpCode) bool {
	switch op {
	case proto.OpSetWatches, proto.OpSetWatches2, proto.OpAddWatch, proto.OpRemoveWatches,
		proto.OpCheckWatches:
		return true
	}
	return false
}

// AnswerSize estimates the size of the response to a read, in bytes, without executing the read.
// The caller can use it to limit the responses in progress.
func (r *Reader) AnswerSize(req *requests.Request) int {
	const minPerChild = 40 // bytes; even a child with a short name takes time to visit
	d := proto.NewDecoder(req.Body)
	switch req.Op {
	case proto.OpGetData, proto.OpGetChildren, proto.OpGetChildren2, proto.OpFilteredList:
		n := r.State.Tree.Lookup(d.Str())
		switch {
		case n == nil:
			return 0
		case req.Op == proto.OpGetData:
			return len(n.Data())
		}
		return max(r.listSize(n), n.NumChildren()*minPerChild)
	case proto.OpMultiRead, proto.OpListWithData, proto.OpListRecursive:
		return maxMultiReadBytes
	}
	return len(req.Body)
}

// Register registers the watches that a read has returned in [Effect].Watch.
func (r *Reader) Register(id watch.ConnID, first Watch) {
	for w := &first; w != nil; w = w.next {
		if w.Child {
			r.Watches.AddChild(w.Path, id, watch.Standard)
		} else {
			r.Watches.AddData(w.Path, id, watch.Standard)
		}
	}
}

// CountWatches returns how many watches c has, and how many req would add. The caller must hold the
// watch lock.
func (r *Reader) CountWatches(c *Client, req *requests.Request) (has, adds int) {
	if c == nil {
		return 0, 0
	}
	added := map[Watch]bool{}
	if req.Op != proto.OpMultiRead || *c.Keeper != 0 { // only Keeper's multiRead sets watches
		requests.Scan(req, func(path string, child bool) {
			if !r.Watches.Has(c.ID, path, child) {
				added[Watch{Path: path, Child: child}] = true
			}
		})
	}
	return r.Watches.Count(c.ID), len(added)
}

// Read handles a request that is not a write, and appends its framed reply to dst.
func (r *Reader) Read(c *Client, req *requests.Request, dst []byte) ([]byte, Effect) {
	if c == nil {
		return dst, Effect{Close: true}
	}
	start := len(dst)
	if req.Refuse != proto.OK {
		dst = requests.AppendRefusal(dst, req, r.State.Applied)
		requests.EndFrame(dst, start)
		return dst, fail(req.Refuse)
	}
	if req.Op == proto.OpSetWatches || req.Op == proto.OpSetWatches2 {
		return r.setWatches(c, req, dst)
	}
	if req.Op == proto.OpCloseSession { // of a local session; closing any other is a write
		dst = requests.AppendReplyHeader(dst, req.Xid, r.State.Applied, proto.OK)
		requests.EndFrame(dst, start)
		return dst, Effect{Close: true}
	}
	if req.Op == proto.OpPing {
		// A ping reply always has this xid.
		dst = requests.AppendReplyHeader(dst, proto.XidPing, r.State.Applied, proto.OK)
		requests.EndFrame(dst, start)
		return dst, Effect{}
	}
	dst = requests.AppendReplyHeader(dst, req.Xid, r.State.Applied, proto.OK)
	d := proto.NewDecoder(req.Body)
	dst, effect := r.readBody(c, req.Op, &d, dst)
	if effect.Err != proto.OK {
		z := r.State.Applied
		if effect.Err == proto.ErrUnimplemented {
			z = -1
		}
		dst = requests.AppendReplyHeader(dst[:start], req.Xid, z, effect.Err)
	}
	requests.EndFrame(dst, start)
	effect.Shared.rebase(start)
	return dst, effect
}

// mayRead reports whether c has READ permission on n.
func (r *Reader) mayRead(c *Client, n *znode.Node) bool {
	return r.State.Tree.Permits(r.State.Tree.ACL(n), proto.PermRead, c.IDs)
}

// fail returns the Effect of a read that has failed with code.
func fail(code proto.ErrCode) Effect { return Effect{Err: code} }

// readBody executes the read op, and appends the part of its reply that follows the header.
func (r *Reader) readBody(
	c *Client, op proto.OpCode, d *proto.Decoder, dst []byte,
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
		if *c.Keeper == 0 {
			return r.multiRead(c, d, dst)
		}
	case proto.OpAddWatch:
		return r.addWatch(c, d, dst)
	case proto.OpCheckWatches, proto.OpRemoveWatches:
		return dst, r.checkOrRemoveWatches(c, op, d)
	}
	if *c.Keeper != 0 {
		return r.readKeeper(c, op, d.Rest(), dst)
	}
	return dst, Effect{Err: proto.ErrUnimplemented, Close: true}
}

// readNode handles the reads of one node that can set a watch (docs/protocol/client.md#reads).
func (r *Reader) readNode(
	c *Client, op proto.OpCode, d *proto.Decoder, dst []byte,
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
	n := r.State.Tree.Lookup(req.Path)
	if n == nil {
		if reply, ok := r.readKeeperNode(c, op, req.Path, dst); ok {
			return reply, Effect{}
		}
		if op != proto.OpExists {
			effect.Watch = Watch{}
		} else if strings.ContainsRune(req.Path, 0) {
			return dst, fail(proto.ErrBadArguments)
		}
		effect.Err = proto.ErrNoNode
		return dst, effect
	}
	skipsACL := op == proto.OpExists && r.Options.SkipExistsACL
	if !skipsACL && !r.mayRead(c, n) {
		return dst, fail(proto.ErrNoAuth)
	}
	switch op {
	case proto.OpGetData:
		dst, effect.Shared = r.appendData(dst, n)
	case proto.OpGetChildren, proto.OpGetChildren2:
		dst, effect.Shared = r.appendChildren(dst, req.Path, n)
	}
	if op != proto.OpGetChildren {
		var st proto.Stat
		r.State.Tree.Stat(n, &st)
		dst = st.Append(dst)
	}
	return dst, effect
}
