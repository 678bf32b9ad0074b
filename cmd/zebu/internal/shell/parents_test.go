package shell

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// parentMakers are commands that create /p/a and /p/a/b as parents. The imports read parentless.
var parentMakers = map[string][]string{
	"create -p":         {"create", "-p", "/p/a/b/c"},
	"above an import":   {"import", "-", "/p/a/b/c"},
	"omitted in a file": {"import", "-", "/p"},
	"omitted root":      {"import", "-", "/p/a/b"},
}

const parentless = `{root: /, nodes: [{path: /a/b/c}]}`

func TestMissingParentsInheritACL(t *testing.T) {
	const open = "world:anyone:cdrwa"
	o := startWithTree(t)
	app, super := as(o, "app:old"), as(o, "app:new")
	for _, c := range []struct{ ancestor, want, failure string }{
		{ancestor: oldID + ":cdrwa", want: oldID + ":cdrwa," + newID + ":cdrwa"},
		{ancestor: "world:anyone:cra", want: "world:anyone:cra," + newID + ":cdrwa"},
		{ancestor: "world:anyone:cdrw", want: open},
		{ancestor: oldID + ":cdrw", failure: "create them first"}, // masked
		{ancestor: oldID + ":c", failure: "Insufficient permission : /p\n"},
		{ancestor: "world:anyone:dra", failure: "Insufficient permission : /p/a"},
	} {
		for name, command := range parentMakers {
			t.Run(c.ancestor+" "+name, func(t *testing.T) {
				require.Zero(t, run(t, super, "create /p x "+c.ancestor+","+newID+":cdrwa").code)
				defer run(t, super, "deleteall /p")
				got := run(t, app, parentless, command...)
				if c.failure != "" {
					assert.Equal(t, ExitPermission, got.code)
					assert.Contains(t, got.err, c.failure)
					assert.Equal(t, "[]\n", run(t, super, "ls /p").out)
					return
				}
				require.Zero(t, got.code, got.err)
				for _, path := range []string{"/p/a", "/p/a/b"} {
					acls := run(t, super, "getAcl -R "+path).out
					assert.Contains(t, acls, fmt.Sprintln(path, c.want))
				}
			})
		}
	}
}

func TestOmittedParentInheritsACLFromFile(t *testing.T) {
	o := startWithTree(t)
	const text = `{root: /app, nodes: [{path: /, acl: [{scheme: world, id: anyone, perms: crwa}]},
  {path: /m/n}, {path: /x, defaultAcl: [{scheme: world, id: anyone, perms: cr}]}, {path: /x/y/z}]}`
	got := run(t, o, text, "import", "-")
	require.Zero(t, got.code, got.err)
	assert.Contains(t, run(t, o, "getAcl -R /app/m").out, "/app/m world:anyone:crwa\n")
	assert.Contains(t, run(t, o, "getAcl -R /app/x/y").out, "/app/x/y world:anyone:cr\n")
}

func TestQuotaInheritsACL(t *testing.T) {
	o := startWithTree(t)
	got := run(t, as(o, "app:old"), "setAcl /zookeeper/quota "+oldID+":cdrwa\n"+
		"setquota -n 5 /app/a\ngetAcl -R /zookeeper/quota")
	assert.Equal(t, "/zookeeper/quota "+oldID+":cdrwa\n", got.out, got.err)
}

func TestParentsInheritACLAcrossChroot(t *testing.T) {
	o := startWithTree(t)
	require.Zero(t, run(t, o, "create /p x world:anyone:cr\ncreate /p/hidden x world:anyone:c").code)
	below := o
	below.Server += "/p/new"
	got := run(t, below, parentless, "import", "-")
	require.Zero(t, got.code, got.err)
	assert.Contains(t, run(t, o, "getAcl -R /p/new").out, "/p/new world:anyone:cr\n")
	below.Server = o.Server + "/p"
	assert.Contains(t, run(t, below, "create -p /hidden/a/b").err, ": /hidden\n  Missing parents")
}
