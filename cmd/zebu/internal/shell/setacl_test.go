package shell

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
)

// The identities of the credentials app:old and app:new.
const (
	oldID = "digest:app:NXSyuZZQeiIPi9Pa8KiXbN+97DE="
	newID = "digest:app:F6NZvpKMHZsgQ+kj6xE/hKLA8/8="
)

func as(o Options, credentials string) Options {
	o.Identities = []Identity{{"digest", credentials}}
	return o
}

func TestRotatePassword(t *testing.T) {
	o := startWithTree(t)
	before, after := as(o, "app:old"), as(o, "app:new")
	got := run(t, before, "setAcl -R /app "+oldID+":cdrwa\n"+
		"setAcl /app/a --add world:anyone:r --add ip:10.0.0.1:r\n"+
		"setAcl -R /app --add "+newID+":cdrwa")
	require.Equal(t, outcome{err: "Changed 1 of 1 ACLs\nChanged 5 of 5 ACLs\n"}, got)
	assert.Equal(t, "root\n", run(t, before, "get /app").out)

	got = run(t, after, "setAcl -R /app --remove "+oldID+":cdrwa\ngetAcl -R /app")
	assert.Equal(t, "Changed 5 of 5 ACLs\n", got.err)
	assert.Equal(t, "/app "+newID+":cdrwa\n"+
		"/app/a world:anyone:r,ip:10.0.0.1:r,"+newID+":cdrwa\n"+
		"/app/a/x "+newID+":cdrwa\n", got.out)
	assert.Equal(t, ExitPermission, run(t, before, "get /app/a/x").code)
}

func TestRotatePasswordWithMixedACLs(t *testing.T) {
	o := startWithTree(t)
	const open = "world:anyone:ra"
	got := run(t, o, "setAcl -R /app "+open+"\n"+
		"setAcl /app --add "+oldID+":cdrwa\n"+
		"setAcl /app/a/x "+open+","+oldID+":r,"+oldID+":w")
	require.Zero(t, got.code, got.err)

	rotate := "setAcl -R /app --add " + newID + ":cdrwa --like " + oldID
	got = run(t, o, rotate+"\n"+rotate+" --remove "+oldID+":cdrwa\ngetAcl -R /app/a\n")
	assert.Equal(t, "Changed 2 of 5 ACLs\nChanged 2 of 5 ACLs\n", got.err)
	assert.Equal(t, "/app/a "+open+"\n/app/a/x "+open+","+newID+":rw\n", got.out)
	assert.Contains(t, run(t, o, "getAcl -R /app").out, "/app "+open+","+newID+":cdrwa\n")

	got = run(t, o, "setAcl -R /app --add ip:::1:cr --like "+newID+"\ngetAcl -R /app/a/x")
	assert.Equal(t, "/app/a/x "+open+","+newID+":rw,ip:::1:r\n", got.out, "only listed permissions")
}

func TestSetACLFailsIfNoNodeHasTheEntry(t *testing.T) {
	o := startWithTree(t)
	require.Zero(t, run(t, o, "setAcl /app/a --add "+oldID+":r").code)
	before := run(t, o, "getAcl -R /").out
	for _, args := range []string{
		"--remove " + newID + ":cdrwa",
		"--remove " + strings.Replace(oldID, "app", "ap", 1) + ":cdrwa",
		"--remove " + strings.Replace(oldID, "digest", "sasl", 1) + ":cdrwa",
		"--remove " + oldID + ":w",
		"--remove " + oldID + ":",
		"--remove " + oldID + ":r --remove ip:::1:r --add ip:::2:r",
		"--add ip:::1:r --like " + newID,
	} {
		got := run(t, o, "setAcl -R /app "+args+"\ndeleteall /app")
		assert.Equal(t, ExitFailed, got.code, args)
		assert.Contains(t, got.err, "Nothing was changed", args)
		assert.Equal(t, before, run(t, o, "getAcl -R /").out, args)
	}
}

func TestRemoveDropsAnIdentityWhateverItsPermissions(t *testing.T) {
	id := proto.ID{Scheme: "ip", ID: "::1"}
	edit := aclEdit{remove: []proto.ACL{{Perms: proto.PermAll, ID: id}}}
	for _, perms := range []int32{0, proto.PermRead, proto.PermAll, -1} {
		old := append(client.OpenACL(), proto.ACL{Perms: perms, ID: id})
		assert.True(t, matches(old, edit.remove[0]), perms)
		assert.Equal(t, client.OpenACL(), edit.apply(old), perms)
	}
}

func TestEditACL(t *testing.T) {
	for _, c := range []struct{ add, remove, want string }{
		{"world:anyone:r", "ip:::1:r", "world:anyone:cdrwa"},
		{"ip:::1:r,ip:::1:w", "world:anyone:cdw", "world:anyone:ra,ip:::1:rw"},
		{"ip:::1:r", "world:anyone:cdrwa", "ip:::1:r"},
		{"world:anyone:r", "world:anyone:cdrwa", "world:anyone:r"},
	} {
		add, err := parseACL(c.add)
		require.NoError(t, err)
		remove, err := parseACL(c.remove)
		require.NoError(t, err)
		assert.Equal(t, c.want, aclText(aclEdit{add: add, remove: remove}.apply(client.OpenACL())))
	}
	noPerms := []proto.ACL{{ID: proto.ID{Scheme: "ip", ID: "::1"}}}
	assert.Equal(t, noPerms, aclEdit{remove: client.OpenACL()}.apply(noPerms))
}

func TestSetACLChecksBeforeItsFirstChange(t *testing.T) {
	o := startWithTree(t)
	owner := as(o, "app:old")
	require.Zero(t, run(t, owner, "setAcl /app/b world:anyone:r,"+oldID+":a\n"+
		"create /two\ncreate /two/secret x "+oldID+":cdrwa").code)
	before := run(t, owner, "getAcl -R /").out
	for args, code := range map[string]int{
		"-R /app --add ip:10.0.0.1:r":                    ExitPermission, // a hash is masked
		"-R /app --remove " + oldID + ":a":               ExitPermission,
		"-R /two world:anyone:ra":                        ExitPermission,
		"-R /app/a --remove world:anyone:cdrwa":          ExitUsage,
		"-R /app/a --remove auth::r":                     ExitUsage,
		"-R /app/a --remove digest:app:old:r":            ExitUsage,
		"-R /app/a --add digest:app:new:r":               ExitUsage,
		"-R /app/a --add ip:::1:r world:anyone:ra":       ExitUsage,
		"-R /two --add ip:10.0.0.1:r":                    ExitPermission,
		"-R /app/a --add ip:10.0.0.1:":                   ExitUsage,
		"-R /app/a --add ip:::1:r --like world":          ExitUsage,
		"-R /app/a --add ip:::1:r --like digest:app:old": ExitUsage,
		"-R /app/a --like world:anyone world:anyone:ra":  ExitUsage,

		"/app/a --add digest:app:new:r --remove world:anyone:w": ExitUsage,
		"/app/a --add digest:app:new:r --like world:anyone":     ExitUsage,
		"/app/a --add ip:::1:r --like ip:::1:r,world:anyone":    ExitUsage,

		"-R /app/a":                          ExitUsage,
		"-R /app/a --add ip:10.0.0.1:r -v 7": ExitConflict,
		"-R /app world:anyone:ra -v 0":       ExitConflict,
		"-R /none --add ip:10.0.0.1:r":       ExitNoNode,
	} {
		got := run(t, o, "setAcl "+args)
		assert.Equal(t, code, got.code, "%s: %s", args, got.err)
		if code == ExitPermission {
			assert.Contains(t, got.err, "Nothing was changed", args)
		}
		assert.Equal(t, before, run(t, owner, "getAcl -R /").out, args)
	}
}

func TestSetACLBesideOtherClients(t *testing.T) {
	o := startWithTree(t)
	const add = "setAcl -R /app/a --add ip:10.0.0.1:r"
	got := run(t, beforeFirstWrite(t, o, "setAcl /app/a/x world:anyone:ra"), add)
	assert.Equal(t, ExitConflict, got.code)
	assert.Equal(t, "/app/a/x world:anyone:ra\n", run(t, o, "getAcl -R /app/a/x").out)
	got = run(t, beforeFirstWrite(t, o, "delete /app/a/x"), add)
	assert.Zero(t, got.code, got.err)
	got = run(t, beforeFirstWrite(t, o, "delete /app/b"), "setAcl /app/b --add ip:10.0.0.1:r")
	assert.Equal(t, ExitNoNode, got.code)
}

func TestSetACLChangesWhatItMay(t *testing.T) {
	o := startWithTree(t)
	got := run(t, o, "setAcl /app/a world:anyone:r\nsetAcl -R /app world:anyone:ra")
	assert.Equal(t, ExitPermission, got.code)
	assert.Contains(t, got.err, "Changed 4 of 5 ACLs\nInsufficient permission : /app/a\n")
}

func TestDigestMustBeAHash(t *testing.T) {
	o := startWithTree(t)
	for _, id := range []string{
		"app:secret", "app:x", "app", "app:" + strings.Repeat("0a", 32),
		"app:password", strings.TrimPrefix(oldID, "digest:") + "x",
	} {
		for _, command := range []string{"setAcl /app ", "create /new x "} {
			got := run(t, o, command+"digest:"+id+":r")
			assert.Equal(t, ExitUsage, got.code, command+id)
			assert.NotContains(t, got.err, "secret")
		}
	}
	zkCli := o
	zkCli.Compat = true
	require.Zero(t, run(t, zkCli, "setAcl /app world:anyone:ra,digest:app:secret:r").code)
	got := run(t, o, "setAcl /app --remove digest:app:secret:r\ngetAcl /app")
	assert.Equal(t, "'world,'anyone\n: ra\n", got.out, "the mistake can be removed")
}
