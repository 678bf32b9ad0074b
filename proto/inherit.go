package proto

import "slices"

// InheritMarker is the ACL entry that makes a leader give this ACL to each new child that asks for
// the open one (docs/protocol/authentication.md#acls). It matches no client, and every server and
// client accepts it. The shell reads and prints it as "inherit".
var InheritMarker = ACL{Perms: PermWrite, ID: ID{Scheme: "ip", ID: "255.255.255.255"}}

// Inherits reports whether an ACL has the [InheritMarker].
func Inherits(acl []ACL) bool { return slices.Contains(acl, InheritMarker) }

// IsProtected reports whether an ACL keeps anonymous clients from creating or deleting children.
func IsProtected(acl []ACL) bool {
	const replace = PermCreate | PermDelete
	var granted int32
	for _, entry := range acl {
		if entry.ID == (ID{Scheme: "world", ID: "anyone"}) {
			granted |= entry.Perms
		}
	}
	return granted&replace != replace
}
