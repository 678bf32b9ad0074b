package znode

import (
	"slices"

	"zebu/proto"
	"zebu/proto/adminaction"
)

// Only the leader itself writes the node with the administrators' orders. ACLs cannot ensure that:
// everybody may create and delete children of /zookeeper, and skipACL turns them off.

// isOwn reports whether the server itself has made the request.
func (r *Request) isOwn() bool { return r.Session == 0 }

// checkOrders refuses a client's write to that node.
func (p *Planner) checkOrders(path string) proto.ErrCode {
	if path == adminaction.Path && !p.req.isOwn() {
		return proto.ErrNoAuth
	}
	return proto.OK
}

// IsUnused reports whether the tree has only the server's own nodes, without clients' data.
func (t *Tree) IsUnused() bool {
	own := len(reservedPaths)
	if t.Lookup(adminaction.Path) != nil {
		own++
	}
	hasData := func(path string) bool {
		return path != proto.ConfigPath && len(t.node(t.resolve(path)).Data()) > 0
	}
	return t.count == own && !slices.ContainsFunc(reservedPaths, hasData)
}

// aclOfCreate returns the ACL for the node of a create request.
func (p *Planner) aclOfCreate(c *proto.CreateTTLRequest) ([]proto.ACL, proto.ErrCode) {
	if c.Path == adminaction.Path {
		return adminaction.ACL(), p.checkOrders(c.Path)
	}
	return p.o.t.FixupACL(p.acl[:0], c.ACL, p.req.IDs)
}
