package shell

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// TestDistinguishedNamesInACLs checks that names with commas are accepted with and without quotes,
// which a shell may have removed.
func TestDistinguishedNamesInACLs(t *testing.T) {
	entry := func(scheme, id string, perms int32) proto.ACL {
		return proto.ACL{Perms: perms, ID: proto.ID{Scheme: scheme, ID: id}}
	}
	const all, read = proto.PermAll, proto.PermRead
	for _, c := range []struct {
		text string
		want []proto.ACL
		err  string
	}{
		{text: `x509:"CN=a,O=b":cdrwa`, want: []proto.ACL{entry("x509", "CN=a,O=b", all)}},
		{text: `x509:CN=a,O=b:cdrwa`, want: []proto.ACL{entry("x509", "CN=a,O=b", all)}},
		{text: `x509:"cn=a, o=b":r`, want: []proto.ACL{entry("x509", "CN=a,O=b", read)}},
		{
			text: `world:anyone:r,x509:"CN=a,O=b":cdrwa,x509:CN=c,O=d:r,ip:::1:r`,
			want: []proto.ACL{
				entry("world", "anyone", read), entry("x509", "CN=a,O=b", all),
				entry("x509", "CN=c,O=d", read), entry("ip", "::1", read),
			},
		},
		{text: `x509:"CN=a\"b:r,O=c":r`, want: []proto.ACL{entry("x509", `CN=a\"b:r,O=c`, read)}},
		{text: `x509:"CN=a,O=b":rx`, err: "Unknown perm type: x"},
		{text: `x509:CN=a,O=b`, err: "scheme:id:perms"},
		{text: `x509:joe:r`, err: "not a distinguished name"},
		{text: `x509:CN=a:r,`, err: "scheme:id:perms"},
	} {
		acl, err := parseACL(c.text)
		if c.err != "" {
			assert.ErrorContains(t, err, c.err, c.text)
			continue
		}
		require.NoError(t, err, c.text)
		assert.Equal(t, c.want, acl, c.text)
	}
}
