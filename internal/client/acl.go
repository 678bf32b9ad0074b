package client

import (
	"cmp"
	"slices"
	"strings"

	"zebu/proto"
)

// IsMasked reports whether an ACL contains a masked digest. Servers mask digests for clients
// without the ADMIN permission.
func IsMasked(acl []proto.ACL) bool {
	return slices.ContainsFunc(acl, func(a proto.ACL) bool {
		return a.ID.Scheme == "digest" && strings.HasSuffix(a.ID.ID, ":x")
	})
}

// SameACL reports whether two ACLs have the same entries, in any order.
func SameACL(a, b []proto.ACL) bool {
	order := func(x, y proto.ACL) int {
		return cmp.Or(cmp.Compare(x.ID.Scheme, y.ID.Scheme), cmp.Compare(x.ID.ID, y.ID.ID),
			cmp.Compare(x.Perms, y.Perms))
	}
	return slices.Equal(slices.SortedFunc(slices.Values(a), order),
		slices.SortedFunc(slices.Values(b), order))
}

// permissions has the letters of the permissions, in the order of ZooKeeper's shell.
var permissions = []struct {
	letter rune
	bit    int32
}{
	{'c', proto.PermCreate},
	{'d', proto.PermDelete},
	{'r', proto.PermRead},
	{'w', proto.PermWrite},
	{'a', proto.PermAdmin},
}

// PermLetters formats permissions as ZooKeeper's shell does, such as "cdrwa".
func PermLetters(bits int32) string {
	var letters []rune
	for _, p := range permissions {
		if bits&p.bit != 0 {
			letters = append(letters, p.letter)
		}
	}
	return string(letters)
}

// PermOf returns the permission that a letter stands for, or 0.
func PermOf(letter rune) int32 {
	for _, p := range permissions {
		if p.letter == letter {
			return p.bit
		}
	}
	return 0
}

// IsEmptyACL reports whether an ACL has no entry except the marker for inheritance.
func IsEmptyACL(acl []proto.ACL) bool {
	return !slices.ContainsFunc(acl, func(a proto.ACL) bool { return a != proto.InheritMarker })
}
