package client_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/server/servertest"
)

// TestMulti checks that a transaction is executed completely or not at all, also with a chroot.
func TestMulti(t *testing.T) {
	addr := servertest.Start(t)
	create(t, connect(t, client.Options{Servers: addr}), "/root", "", proto.Persistent)
	c := connect(t, client.Options{Servers: addr + "/root"})
	ops := []client.Op{
		{Op: proto.OpCreate, Path: "/a", Data: []byte("1"), ACL: client.OpenACL()},
		{Op: proto.OpCreate, Path: "/a/b", ACL: client.OpenACL()},
		{Op: proto.OpSetData, Path: "/a", Data: []byte("2"), Version: 0},
		{Op: proto.OpDelete, Path: "/a/b", Version: 7},
	}
	assert.ErrorIs(t, c.Multi(testContext(t), ops), proto.ErrBadVersion, "with a wrong version")
	_, err := c.Exists(testContext(t), "/a", false)
	assert.ErrorIs(t, err, proto.ErrNoNode, "a transaction that failed has done something")
	ops[3].Version = client.AnyVersion
	require.NoError(t, c.Multi(testContext(t), ops))
	data, st, err := c.Get(testContext(t), "/a", false)
	require.NoError(t, err)
	assert.Equal(t, "2", string(data))
	assert.EqualValues(t, 1, st.Version)
	assert.Zero(t, st.NumChildren)
}

// TestCreateChroot creates the node of the chroot itself, alone and in a transaction.
func TestCreateChroot(t *testing.T) {
	addr := servertest.Start(t)
	c := connect(t, client.Options{Servers: addr + "/a"})
	p := create(t, c, "/", "", proto.Persistent)
	assert.Equal(t, "/", p)
	p = create(t, c, "/", "", proto.PersistentSequential)
	assert.Equal(t, "/0000000000", p)
	ops := []client.Op{{Op: proto.OpCreate, Path: "/", ACL: client.OpenACL()}}
	assert.NoError(t, connect(t, client.Options{Servers: addr + "/b"}).Multi(testContext(t), ops))
}
