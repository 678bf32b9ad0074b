package znode

import "zebu/proto"

// Names reports whether the ACL of n gives the client a permission through its own identity, and
// not only through world:anyone.
func (s *Subtree) Names(n *Node) bool {
	return s.options.PermitsExplicitly(s.image.acls[n.acl], proto.PermAll, s.ids)
}
