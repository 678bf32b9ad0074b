package treecopy_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/storage/treecopy"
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

	setACL(t, c, "/team", localACL)
	_, reported := run(t, treecopy.Options{DryRun: true}, addr+"/s", addr+"/team/d", (*treecopy.Mirror).Copy)
	assert.Equal(t, []string{"acl /", "acl /a", "acl /a/b"}, reported, "without the parent's marker")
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
	_, reported = run(t, treecopy.Options{}, src, addr+"/hidden/d", (*treecopy.Mirror).Copy)
	require.Len(t, reported, 1)
	assert.Contains(t, reported[0], "--acl=open")
	assert.Empty(t, tree(t, c, "/hidden/d/db"))

	run(t, treecopy.Options{ACL: treecopy.ACLOpen}, src, addr+"/hidden/d", (*treecopy.Mirror).Copy)
	assert.Equal(t, anyoneMay(proto.PermAll), aclOf(t, c, "/hidden/d/db/password"))
}
