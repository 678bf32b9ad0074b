package treecopy_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/storage/treecopy"
	"zebu/znode"
)

var (
	localACL      = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "ip", ID: "127.0.0.1"}}}
	inheritingACL = append(slices.Clone(localACL), proto.InheritMarker)
)

func TestCopyAcceptsInheritedACLs(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s", "/s/a=1", "/s/a/b=2", "/team")
	setACL(t, c, "/team", inheritingACL)
	for _, do := range []pass{(*treecopy.Mirror).Copy, (*treecopy.Mirror).Compare, (*treecopy.Mirror).Copy} {
		_, reported := run(t, treecopy.Options{}, addr+"/s", addr+"/team/d", do)
		assert.Empty(t, reported)
		for _, path := range []string{"/team/d", "/team/d/a", "/team/d/a/b"} {
			assert.Equal(t, inheritingACL, aclOf(t, c, path), path)
		}
	}

	run(t, treecopy.Options{}, addr+"/team", addr+"/other", (*treecopy.Mirror).Copy)
	assert.Equal(t, inheritingACL, aclOf(t, c, "/other"), "a copy keeps the marker")
}

func TestOpenSourceKeepsMarker(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s=copied", "/s/a", "/team")
	setACL(t, c, "/team", inheritingACL)
	run(t, treecopy.Options{}, addr+"/s", addr+"/team", (*treecopy.Mirror).Copy)
	assert.Equal(t, inheritingACL, aclOf(t, c, "/team"))
	assert.Equal(t, inheritingACL, aclOf(t, c, "/team/a"))

	l := znode.NewLoader(znode.Options{})
	require.NoError(t, l.AddACL(1, client.OpenACL()))
	require.NoError(t, l.AddACL(2, inheritingACL))
	require.NoError(t, l.AddNode("", nil, 1, &proto.StatPersisted{}))
	require.NoError(t, l.AddNode("/team", []byte("saved"), 1, &proto.StatPersisted{}))
	require.NoError(t, l.AddNode("/lost", nil, 2, &proto.StatPersisted{}))
	nodes, err := l.Finish(1)
	require.NoError(t, err)
	for _, path := range []string{"/team", "/lost"} {
		restore(t, treecopy.Options{}, treecopy.Saved{Tree: nodes, Overwrite: true}, path, addr+path)
		assert.Equal(t, inheritingACL, aclOf(t, c, path), "restored %s", path)
	}
	assert.Contains(t, tree(t, c, "/"), "/team=saved")
}

func TestCopyFromEtcdUsesACLOfProtectedParent(t *testing.T) {
	keys, write := startKeys(t, "")
	write("/s/db/password=1")
	c, addr := startServer(t)
	src := "etcd://" + keys + "/s"
	createNodes(t, c, "/private", "/hidden", "/hidden/d", "/hidden/d/db")
	setACL(t, c, "/private", localACL)

	_, reported := run(t, treecopy.Options{}, src, addr+"/private/d", (*treecopy.Mirror).Copy)
	assert.Empty(t, reported)
	for _, path := range []string{"/private/d", "/private/d/db", "/private/d/db/password"} {
		assert.Equal(t, localACL, aclOf(t, c, path), path)
	}

	masked := []proto.ACL{
		{Perms: proto.PermAll &^ proto.PermAdmin, ID: localACL[0].ID},
		{Perms: proto.PermAll, ID: proto.ID{Scheme: "digest", ID: "owner:hash"}},
	}
	setACL(t, c, "/hidden/d/db", masked)
	for _, o := range []treecopy.Options{{DryRun: true}, {}} {
		_, reported = run(t, o, src, addr+"/hidden/d", (*treecopy.Mirror).Copy)
		require.Len(t, reported, 1)
		assert.Contains(t, reported[0], "--acl=open")
	}
	assert.Empty(t, tree(t, c, "/hidden/d/db"))

	run(t, treecopy.Options{ACL: treecopy.ACLOpen}, src, addr+"/hidden/d", (*treecopy.Mirror).Copy)
	assert.Equal(t, anyoneMay(proto.PermAll), aclOf(t, c, "/hidden/d/db/password"))

	createNodes(t, c, "/team")
	setACL(t, c, "/team", append(masked, proto.InheritMarker))
	_, reported = run(t, treecopy.Options{}, src, addr+"/team/new/d", (*treecopy.Mirror).Copy)
	assert.Empty(t, reported)
	assert.Equal(t, aclOf(t, c, "/team"), aclOf(t, c, "/team/new/d/db/password"))
}
