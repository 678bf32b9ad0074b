package znode

import (
	"slices"

	"zebu/proto"
)

// PermitsExplicitly reports whether an entry of acl gives a permission to one of ids, or whether
// ids has super. Unlike [Tree.Permits], it ignores world:anyone and skipACL.
func (t *Tree) PermitsExplicitly(acl []proto.ACL, perm int32, ids []proto.ID) bool {
	isSuper := func(id proto.ID) bool { return id.Scheme == "super" }
	return slices.ContainsFunc(ids, isSuper) || slices.ContainsFunc(acl, func(a proto.ACL) bool {
		return a.Perms&perm != 0 && a.ID != worldAnyone && t.matches(&a.ID, ids)
	})
}

// PermitsAll reports whether ids have each of the permissions in perms under acl. They are checked
// separately (CVE-2025-58457).
func (t *Tree) PermitsAll(acl []proto.ACL, perms int32, ids []proto.ID) bool {
	for bit := int32(1); bit <= proto.PermAdmin; bit <<= 1 {
		if perms&bit != 0 && !t.Permits(acl, bit, ids) {
			return false
		}
	}
	return true
}
