package treecopy

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/server/servertest"
)

var oneHost = proto.ID{Scheme: "ip", ID: "192.0.2.1"}

func grant(id proto.ID, perms int32) []proto.ACL { return []proto.ACL{{Perms: perms, ID: id}} }

func TestHasOtherReaders(t *testing.T) {
	reads := grant(oneHost, proto.PermRead)
	assert.False(t, hasOtherReaders(reads, reads))
	assert.False(t, hasOtherReaders(reads, grant(anyone, proto.PermRead)))
	assert.True(t, hasOtherReaders(reads, grant(oneHost, proto.PermWrite)))
	assert.False(t, hasOtherReaders(grant(anyone, proto.PermWrite), reads))
}

func TestOverwriteWritesNoSecretThatItCannotProtect(t *testing.T) {
	c, err := client.New(client.Options{Servers: servertest.Start(t)})
	require.NoError(t, err)
	defer c.Close(t.Context())
	open := grant(anyone, proto.PermRead|proto.PermWrite)
	_, _, err = c.Create(t.Context(), client.Create{Path: "/a", ACL: open})
	require.NoError(t, err)
	secret := &change{data: []byte("secret"), acl: grant(oneHost, proto.PermRead)}
	assert.ErrorIs(t, overwrite(t.Context(), c, "/a", secret), proto.ErrNoAuth)
	data, _, err := c.Get(t.Context(), "/a", false)
	require.NoError(t, err)
	assert.Empty(t, data)
}
