package treecopy_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/storage/treecopy"
	"zebu/test/harness/wait"
)

func anyoneMay(perms int32) []proto.ACL {
	return []proto.ACL{{Perms: perms, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
}

func setACL(t *testing.T, c *client.Client, path string, acl []proto.ACL) {
	t.Helper()
	_, err := c.SetACL(t.Context(), path, acl, client.AnyVersion)
	require.NoError(t, err)
}

func aclOf(t *testing.T, c *client.Client, path string) []proto.ACL {
	t.Helper()
	acl, _, err := c.ACL(t.Context(), path)
	require.NoError(t, err)
	return acl
}

func TestCopyProtectsNodeBeforeItWritesSecret(t *testing.T) {
	owner := []treecopy.Auth{{Scheme: "digest", Credentials: "owner:pw"}}
	for name, c := range map[string]struct {
		auth   []treecopy.Auth
		perms  int32 // of anyone, at the destination
		copied bool
	}{
		"owner":        {owner, proto.PermAll, true},
		"another user": {[]treecopy.Auth{{Scheme: "digest", Credentials: "joe:pw"}}, proto.PermAll, true},
		"no identity":  {nil, proto.PermAll, false},
		"no ADMIN":     {owner, proto.PermRead | proto.PermWrite, false},
	} {
		t.Run(name, func(t *testing.T) {
			zk, addr := startServer(t)
			require.NoError(t, zk.AddAuth(t.Context(), "digest", []byte("owner:pw")))
			createNodes(t, zk, "/s=", "/s/a=secret", "/d=", "/d/a=old")
			setACL(t, zk, "/s/a", []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}})
			setACL(t, zk, "/d/a", anyoneMay(c.perms))
			o := treecopy.Options{SourceAuth: owner, DestinationAuth: c.auth}
			_, failed := run(t, o, addr+"/s", addr+"/d", (*treecopy.Mirror).Copy)
			if !c.copied {
				assert.Len(t, failed, 1)
				assert.Equal(t, []string{"/d/a=old"}, tree(t, zk, "/d"))
				assert.Equal(t, anyoneMay(c.perms), aclOf(t, zk, "/d/a"))
				return
			}
			assert.Empty(t, failed)
			assert.Equal(t, []string{"/d/a=secret"}, tree(t, zk, "/d"))
			assert.Equal(t, aclOf(t, zk, "/s/a"), aclOf(t, zk, "/d/a"))
		})
	}
}

func TestMissingParentsInheritACL(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s=", "/p=", "/hidden=")
	acl := anyoneMay(proto.PermCreate | proto.PermRead)
	setACL(t, c, "/p", acl)
	run(t, treecopy.Options{}, addr+"/s", addr+"/p/a/b/s", (*treecopy.Mirror).Copy)
	saved := treecopy.Saved{Tree: savedTree(t, nil, "/s")}
	restore(t, treecopy.Options{}, saved, "/s", addr+"/p/c/d/s")
	for _, path := range []string{"/p/a", "/p/a/b", "/p/c", "/p/c/d"} {
		assert.Equal(t, acl, aclOf(t, c, path), path)
	}

	setACL(t, c, "/hidden", anyoneMay(proto.PermCreate))
	err := open(t, treecopy.Options{}, addr+"/s", addr+"/hidden/a/s").Copy(t.Context())
	assert.ErrorIs(t, err, treecopy.ErrHiddenACL)
	assert.NoError(t, open(t, treecopy.Options{}, addr+"/s", addr+"/hidden/s").Copy(t.Context()))

	o := treecopy.Options{DryRun: true, Source: treecopy.Location{Root: "/s"}}
	o.Destination = treecopy.Location{Servers: []string{addr}, Root: "/hidden/a/s"}
	m, err := treecopy.OpenRestore(t.Context(), o, saved)
	require.NoError(t, err)
	defer m.Close()
	assert.ErrorIs(t, m.Copy(t.Context()), treecopy.ErrHiddenACL)
}

func TestFollowCopiesACLChanges(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s=", "/s/a=", "/s/b=", "/s/c=", "/s/old=")
	setACL(t, c, "/s/old", savedACL)
	m := open(t, treecopy.Options{Concurrency: 3}, addr+"/s", addr+"/d")
	stop, done := follow(t, m)
	setACL(t, c, "/s/c", anyoneMay(proto.PermAdmin))
	wait.Until(t, "the unreadable node", func() bool { return m.Progress().Failed > 0 })
	for i, path := range []string{"/a", "/b", "/a"} {
		acl := anyoneMay(proto.PermRead | proto.PermAdmin | int32(i)*proto.PermWrite)
		setACL(t, c, "/s"+path, acl)
		wait.Until(t, path, func() bool { return m.Progress().ACLs > int64(i) })
		assert.Equal(t, acl, aclOf(t, c, "/d"+path))
	}
	p := m.Progress()
	assert.Equal(t, []int64{1, 4, 1}, []int64{p.Passes, p.Changes, p.Failed}, "each is read once")
	stop()
	assert.NoError(t, <-done)
}

func TestComparisonFailsForMaskedACLs(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s=", "/d=")
	for path, id := range map[string]string{"/s": "ann:one", "/d": "ann:other"} {
		ann := proto.ACL{Perms: proto.PermAll, ID: proto.ID{Scheme: "digest", ID: id}}
		setACL(t, c, path, append(anyoneMay(proto.PermRead), ann))
	}
	_, found := run(t, treecopy.Options{}, addr+"/s", addr+"/d", (*treecopy.Mirror).Compare)
	assert.Equal(t, []string{"failed /: " + treecopy.ErrMasked.Error()}, found)
}

func TestExcludedNodesNeedNoPermission(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s=", "/s/private=", "/d=", "/d/x=", "/d/x/private=", "/d/x/y=")
	setACL(t, c, "/s/private", anyoneMay(proto.PermWrite))
	setACL(t, c, "/d/x/private", anyoneMay(proto.PermWrite))
	o := treecopy.Options{Delete: true, Exclude: []string{"private"}}
	p, failed := run(t, o, addr+"/s", addr+"/d", (*treecopy.Mirror).Copy)
	assert.Empty(t, failed)
	assert.EqualValues(t, 1, p.Deleted)
}
