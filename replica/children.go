package replica

import (
	"zebu/proto"
	"zebu/znode"
)

// ChildrenReply is the reply to a getChildren request, not yet encoded. It does not change when the
// state does.
type ChildrenReply struct {
	Zxid     proto.Zxid
	xid      int32
	children znode.ChildList
	stat     *proto.Stat // not for getChildren
}

// ReadChildren handles a getChildren, getChildren2 or filteredList request and registers its watch.
// It needs exclusive access to the state, but does not visit the children. It returns nil if the
// request would fail or has a filter; [Replica.Read] then makes the reply.
func (r *Replica) ReadChildren(c *Conn, req *Request) *ChildrenReply {
	var body proto.PathWatchRequest
	d := proto.NewDecoder(req.Body)
	body.Decode(&d)
	if req.Op == proto.OpFilteredList && (c.keeper == 0 || d.Byte() != allChildren) {
		return nil
	}
	if d.Err() != nil || !c.open || req.Refuse != proto.OK {
		return nil
	}
	n := r.tree.Lookup(body.Path)
	if n == nil || !r.tree.Permits(r.tree.ACL(n), proto.PermRead, c.IDs) {
		return nil
	}
	reply := &ChildrenReply{Zxid: r.applied, xid: req.Xid, children: r.tree.ChildList(n)}
	if req.Op != proto.OpGetChildren {
		reply.stat = new(proto.Stat)
		r.tree.Stat(n, reply.stat)
	}
	if body.Watch && body.Path != "" {
		r.Register(c, Watch{Path: body.Path, Child: true})
	}
	return reply
}

// Append appends the framed reply. It needs no access to the state.
func (c *ChildrenReply) Append(dst []byte) []byte {
	start := len(dst)
	dst = c.children.Append(appendReplyHeader(dst, c.xid, c.Zxid, proto.OK))
	if c.stat != nil {
		dst = c.stat.Append(dst)
	}
	endFrame(dst, start)
	return dst
}
