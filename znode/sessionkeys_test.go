package znode

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

func TestOnlyTheConfigNodeStoresSessionKeys(t *testing.T) {
	g := newGuardedTree(t, "/p", alice, proto.PermAll)
	storedAfterSetACL := func(path string) []proto.ACL {
		set := proto.SetACLRequest{Path: path, ACL: openACL, Version: -1}
		require.Equal(t, proto.OK, g.write(super, proto.OpSetACL, set.Append(nil)))
		return g.acls.entries[g.Lookup(path).acl].list
	}
	assert.Equal(t, openACL, storedAfterSetACL(proto.ConfigPath), "without keys")
	assert.Equal(t, proto.ErrUnimplemented, g.write(super, OpSessionKeys, []byte("a client's")))
	require.Equal(t, proto.OK, g.run(&Request{Op: OpSessionKeys, Body: []byte("secret")}))
	assert.Equal(t, openACL, storedAfterSetACL("/p/n"))

	stored := storedAfterSetACL(proto.ConfigPath)
	assert.Equal(t, "secret", g.SessionKeys())
	assert.Equal(t, openACL, WithoutSessionKeys(stored))
	assert.Empty(t, WithoutSessionKeys(stored[len(openACL):]), "without visible entries")
	assert.Empty(t, WithoutSessionKeys(nil))
}
