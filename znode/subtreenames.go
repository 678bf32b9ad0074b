package znode

import "zebu/proto"

// Names reports whether the client can find out that the ACL of n names it: the entry gives it more
// than anyone has, or anyone may read the hashes in the ACL.
func (s *Subtree) Names(n *Node) bool {
	acl, own := s.image.acls[n.acl], int32(proto.PermAll)
	for _, a := range acl {
		if a.ID == worldAnyone && a.Perms&proto.PermAdmin == 0 {
			own &^= a.Perms
		}
	}
	return s.options.PermitsExplicitly(acl, own, s.ids)
}
