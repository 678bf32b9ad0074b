package reads

import (
	"zebu/proto"
	"zebu/replica/internal/requests"
	"zebu/znode"
)

// ChildrenReply is the reply to a getChildren request, not yet encoded. It does not change when the
// state does.
type ChildrenReply struct {
	Zxid     proto.Zxid
	xid      int32
	children znode.ChildList
	stat     *proto.Stat // nil for getChildren, whose reply has none
}

// ReadChildren handles a getChildren, getChildren2 or filteredList request and registers its watch.
// It needs the state lock for writing, but leaves the slow work of listing the children to
// [ChildrenReply.Append]. It returns nil if the request would fail or has a filter; the caller then
// uses [Reader.Read].
func (r *Reader) ReadChildren(c *Client, req *requests.Request) *ChildrenReply {
	if c == nil {
		return nil
	}
	var body proto.PathWatchRequest
	d := proto.NewDecoder(req.Body)
	body.Decode(&d)
	if req.Op == proto.OpFilteredList && (*c.Keeper == 0 || d.Byte() != allChildren) {
		return nil
	}
	if d.Err() != nil || req.Refuse != proto.OK {
		return nil
	}
	n := r.State.Tree.Lookup(body.Path)
	if n == nil || !r.mayRead(c, n) {
		return nil
	}
	children := r.State.Tree.ChildList(n)
	reply := &ChildrenReply{Zxid: r.State.Applied, xid: req.Xid, children: children}
	if req.Op != proto.OpGetChildren {
		reply.stat = new(proto.Stat)
		r.State.Tree.Stat(n, reply.stat)
	}
	if body.Watch && body.Path != "" {
		r.Register(c.ID, Watch{Path: body.Path, Child: true})
	}
	return reply
}

// Append appends the framed reply. It needs no access to the state.
func (c *ChildrenReply) Append(dst []byte) []byte {
	start := len(dst)
	dst = c.children.Append(requests.AppendReplyHeader(dst, c.xid, c.Zxid, proto.OK))
	if c.stat != nil {
		dst = c.stat.Append(dst)
	}
	requests.EndFrame(dst, start)
	return dst
}
