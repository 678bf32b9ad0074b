package client

import (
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
