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

// MayReadAll reports whether a client with ids could read all nodes and their ACLs. Without the
// permission ADMIN it cannot read the password hashes in an ACL.
func (t *Tree) MayReadAll(ids []proto.ID) bool {
	return t.allACLs(nil, func(acl []proto.ACL) bool { return t.mayRead(acl, ids) })
}

func (t *Tree) mayRead(acl []proto.ACL, ids []proto.ID) bool {
	perms := proto.PermRead
	if slices.ContainsFunc(acl, func(a proto.ACL) bool { return a.ID.Scheme == "digest" }) {
		perms |= proto.PermAdmin
	}
	return t.PermitsAll(acl, perms, ids)
}

// MayReadTxn is [Tree.MayReadAll] for the ACLs that a logged transaction sets. It does not depend
// on the nodes of the tree.
func (t *Tree) MayReadTxn(txn []byte, ids []proto.ID) bool {
	var h proto.TxnHeader
	var x txnDecoder
	d := proto.NewDecoder(txn)
	h.Decode(&d)
	readable := func() bool { return x.txn.acl == nil || t.mayRead(x.txn.acl, ids) }
	if d.Err() != nil || x.decode(&h, h.Type, &d) != nil || !readable() {
		return false
	}
	for _, sub := range x.multi.Txns {
		d := proto.NewDecoder(sub.Data)
		if x.decodeSub(&h, sub.Type, &d) != nil || !readable() {
			return false
		}
	}
	return true
}

// MayChangeAll reports whether a client with ids has all permissions on all nodes. It ignores
// /zookeeper/config, which is read-only in every tree.
func (t *Tree) MayChangeAll(ids []proto.ID) bool {
	return t.allACLs(t.Lookup("/zookeeper/config"), func(acl []proto.ACL) bool {
		return t.PermitsAll(acl, proto.PermAll, ids)
	})
}

// allACLs reports whether ok is true for the ACLs of all nodes except one, which may be nil. It
// takes time for each distinct ACL, not for each node.
func (t *Tree) allACLs(except *Node, ok func([]proto.ACL) bool) bool {
	for i, e := range t.acls.entries {
		nodes := e.refs
		if uint32(i) == aclOpen || uint32(i) == aclNoPermissions {
			nodes-- // the table itself has a reference
		}
		if except != nil && except.acl == uint32(i) {
			nodes--
		}
		if nodes > 0 && !ok(e.list) {
			return false
		}
	}
	return true
}
