package shell

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/proto"
)

const teamACL = oldID + ":cdrwa,inherit"

func TestInheritIsReadAndPrinted(t *testing.T) {
	o := as(startWithTree(t), "app:old")
	got := run(t, o, "create /t '' auth::cdrwa,inherit\ncreate /t/a '' world:anyone:cdrwa\n"+
		"getAcl -R /t\ngetAcl /t/a")
	require.Zero(t, got.code, got.err)
	assert.Equal(t, "/t "+teamACL+"\n'digest,'"+oldID[len("digest:"):]+"\n: cdrwa\ninherit\n", got.out)

	got = run(t, o, "setAcl /t --remove inherit\ngetAcl -R /t")
	assert.Equal(t, "/t "+oldID+":cdrwa\n/t/a "+teamACL+"\n", got.out)
	got = run(t, o, "setAcl /t --add inherit\ngetAcl -R /t")
	assert.Equal(t, "/t "+teamACL+"\n", got.out)

	o.Compat = true
	assert.Contains(t, run(t, o, "getAcl /t").out, "'ip,'255.255.255.255\n: w\n")
}

func TestInheritBesideCertificate(t *testing.T) {
	for _, text := range []string{"x509:CN=a,O=b:cdrwa,inherit", "inherit,x509:CN=a,O=b:cdrwa"} {
		acl, err := parseACL(text)
		require.NoError(t, err)
		assert.Len(t, acl, 2)
		assert.Equal(t, text, aclText(acl))
	}
}

func TestInheritAloneIsRefused(t *testing.T) {
	o := as(startWithTree(t), "app:old")
	require.Zero(t, run(t, o, "create /t '' "+teamACL).code)
	for _, line := range []string{
		"setAcl /t inherit",
		"setAcl /t ip:255.255.255.255:w",
		"setAcl /t --remove " + oldID + ":cdrwa",
		"create /t/a '' inherit",
	} {
		assert.Equal(t, ExitUsage, run(t, o, line).code, line)
	}
	assert.Equal(t, "/t "+teamACL+"\n", run(t, o, "getAcl -R /t").out)
}

func TestRotationKeepsInherit(t *testing.T) {
	o := as(startWithTree(t), "app:old")
	got := run(t, o, "create /t '' auth::cdrwa\n"+
		"setAcl -R /t --add "+newID+":cdrwa,inherit --like "+oldID+"\n"+
		"create /t/a\nsetAcl -R /t --remove "+oldID+":cdrwa")
	require.Zero(t, got.code, got.err)
	assert.Equal(t, "/t "+newID+":cdrwa,inherit\n", run(t, as(o, "app:new"), "getAcl -R /t").out)
}

func TestCreateGetsACLOfProtectedParent(t *testing.T) {
	const open, admin = "world:anyone:cdrwa", "," + newID + ":cdrwa"
	o := startWithTree(t)
	app, super := as(o, "app:old"), as(o, "app:new")
	for _, c := range []struct{ parent, command, want string }{
		{oldID + ":cdrwa", "create /p/a", oldID + ":cdrwa" + admin},
		{oldID + ":cdrwa", "create -p /p/a/b", oldID + ":cdrwa" + admin},
		{oldID + ":cdrwa", "create /p/a x world:anyone:r", "world:anyone:r"},
		{"world:anyone:cra", "create /p/a", "world:anyone:cra" + admin},
		{"world:anyone:dra,ip:127.0.0.1:c", "create /p/a", "world:anyone:dra,ip:127.0.0.1:c" + admin},
		{"world:anyone:cdr", "create /p/a", open},
		{oldID + ":cdrw", "create /p/a", ""}, // masked
		{oldID + ":c", "create /p/a", ""},
		{oldID + ":c", "create /p/a x " + open, open},
	} {
		t.Run(c.parent+" "+c.command, func(t *testing.T) {
			require.Zero(t, run(t, super, "create /p x "+c.parent+admin).code)
			defer run(t, super, "deleteall /p")
			got := run(t, app, c.command)
			if c.want == "" {
				assert.Equal(t, ExitPermission, got.code)
				assert.Contains(t, got.err, "create /p/a DATA auth::cdrwa")
				assert.Equal(t, "[]\n", run(t, super, "ls /p").out)
				return
			}
			require.Zero(t, got.code, got.err)
			assert.Equal(t, "/p/a "+c.want+"\n", run(t, super, "getAcl -R /p/a").out)
		})
	}
}

func TestCreateStaysOpenOnlyBelowRootAndForZkCli(t *testing.T) {
	const open, own = " world:anyone:cdrwa\n", " " + oldID + ":cdrwa\n"
	o := as(startWithTree(t), "app:old")
	require.Zero(t, run(t, o, "setAcl / auth::cdrwa\ncreate /t '' auth::cdrwa\ncreate /top").code)
	compat, chroot, newRoot := o, o, o
	compat.Compat, chroot.Server, newRoot.Server = true, o.Server+"/t", o.Server+"/t/root"
	require.Zero(t, run(t, compat, "create /t/zkcli").code)
	require.Zero(t, run(t, chroot, "create /chroot").code)
	require.Zero(t, run(t, newRoot, "create /").code)
	for path, want := range map[string]string{
		"/top":      open,
		"/t/zkcli":  open,
		"/t/chroot": own,
		"/t/root":   own,
	} {
		assert.Equal(t, path+want, run(t, o, "getAcl -R "+path).out)
	}
	assert.Contains(t, run(t, o, "create /t/no/x").err, "Create its parent /t/no first.")
}

// answering replaces the answers to some four-letter words.
func answering(o Options, answers map[string]string) Options {
	o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := client.DialPlain(ctx, network, addr)
		return &answeringConn{Conn: conn, answers: answers}, err
	}
	return o
}

type answeringConn struct {
	net.Conn
	answers map[string]string
	answer  atomic.Pointer[strings.Reader]
}

func (c *answeringConn) Write(p []byte) (int, error) {
	if text, ok := c.answers[string(p)]; ok {
		c.answer.Store(strings.NewReader(text))
	}
	return c.Conn.Write(p)
}

func (c *answeringConn) Read(p []byte) (int, error) {
	if r := c.answer.Load(); r != nil {
		return r.Read(p)
	}
	return c.Conn.Read(p)
}

func TestInheritNeedsCurrentVoters(t *testing.T) {
	o := as(startWithTree(t), "app:old")
	require.Zero(t, run(t, o, "create /t '' "+teamACL).code)
	before := run(t, o, "getAcl -R /").out
	srvr, err := fourletter.Ask(t.Context(), client.DialPlain, o.Server, "srvr")
	require.NoError(t, err)
	follower := strings.Replace(srvr, "standalone", "follower", 1)
	for want, answers := range map[string]map[string]string{
		o.Server:   {"srvr": strings.Replace(follower, "-zebu", "-abcd", 1)},
		"server 3": {"srvr": follower, "addr": `{"self":3,"members":[{"id":3}]}`},
		"server 2": {"addr": `{"self":1,"inherits":true,"members":[{"id":1},{"id":2,"older":true},` +
			`{"id":4,"older":true,"observer":true}]}`},
	} {
		older := answering(o, answers)
		for _, line := range []string{
			"setAcl /app " + teamACL, "setAcl -R /app --add inherit", "create /new '' " + teamACL,
		} {
			got := run(t, older, line)
			assert.Equal(t, ExitFailed, got.code, line)
			assert.Contains(t, got.err, "inherit is not supported by "+want+"\n", line)
		}
		assert.Zero(t, run(t, older, "setAcl -R /t "+teamACL).code, "it has the marker already")
		got := run(t, older, run(t, o, "export /t").out, "import", "-")
		assert.Zero(t, got.code)
		assert.Contains(t, got.err, "not supported by "+want+".")
	}
	assert.Equal(t, before, run(t, o, "getAcl -R /").out)

	for _, answers := range []map[string]string{
		{"addr": "addr is not executed because it is not in the whitelist."},
		{"srvr": strings.Replace(srvr, "standalone", "observer", 1), "addr": `{"self":4}`},
	} {
		got := run(t, answering(o, answers), "create -s /new '' "+teamACL)
		assert.Zero(t, got.code)
		assert.Contains(t, got.err, "cannot check that all voters support inherit")
	}
}

func TestExportAndImportKeepInherit(t *testing.T) {
	o := as(startWithTree(t), "app:old")
	require.Zero(t, run(t, o, "create /t '' "+teamACL+"\ncreate /t/a").code)
	require.Zero(t, run(t, o, run(t, o, "export /t").out, "import", "-", "/u").code)
	assert.Equal(t, "/u "+teamACL+"\n", run(t, o, "getAcl -R /u").out)

	open := run(t, o, "export -a /app").out
	for range 2 {
		require.Zero(t, run(t, o, open, "import", "-", "/t/app").code)
		assert.Equal(t, "/t "+teamACL+"\n", run(t, o, "getAcl -R /t").out)
		assert.Equal(t, outcome{}, run(t, o, "diff -a /t/app /app"))
	}
	require.Zero(t, run(t, o, open, "import", "-", "/t").code)
	assert.Equal(t, "/t "+teamACL+"\n", run(t, o, "getAcl -R /t").out, "onto the marker")
}

func TestCreateBelowMaskedMarker(t *testing.T) {
	const acl = oldID + ":cdrw," + newID + ":cdrwa,inherit"
	o := startWithTree(t)
	app, super := as(o, "app:old"), as(o, "app:new")
	require.Zero(t, run(t, super, "create /t '' "+acl).code)
	got := run(t, app, "create /t/a\ncreate -p /t/b/c/d")
	require.Zero(t, got.code, got.err)
	assert.Equal(t, "/t "+acl+"\n", run(t, super, "getAcl -R /t").out)

	for _, answer := range []string{`{"self":1}`, "addr is not in the whitelist."} {
		older := answering(app, map[string]string{"addr": answer})
		assert.Equal(t, ExitPermission, run(t, older, "create -p /t/x/y").code)
		got = run(t, older, "create /t/x")
		assert.Equal(t, ExitPermission, got.code)
		assert.Contains(t, got.err, "create /t/x DATA auth::cdrwa,inherit\n")
		got = run(t, older, "create /t/x DATA auth::cdrwa,inherit\ndelete /t/x")
		assert.Zero(t, got.code, got.err)
	}
}

// beforeMarker calls f before each write to the server that has the marker.
func beforeMarker(o Options, f func()) Options {
	o.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := client.DialPlain(ctx, network, addr)
		return &markerConn{conn, f}, err
	}
	return o
}

type markerConn struct {
	net.Conn
	before func()
}

func (c *markerConn) Write(p []byte) (int, error) {
	if strings.Contains(string(p), proto.InheritMarker.ID.ID) {
		c.before()
	}
	return c.Conn.Write(p)
}

func TestRecursiveSetACLCoversNewNodes(t *testing.T) {
	o := as(startWithTree(t), "app:old")
	for _, args := range []string{
		"auth::cdrwa,inherit",
		"--remove world:anyone:cdrwa --add auth::cdrwa,inherit",
	} {
		require.Zero(t, run(t, o, "create -p /t/a").code)
		write := sync.OnceFunc(func() { run(t, o, "delete /t/a\ncreate /t/a\ncreate -p /t/b/c") })
		got := run(t, beforeMarker(o, write), "setAcl -R /t "+args)
		assert.Zero(t, got.code, got.err)
		assert.Equal(t, "/t "+teamACL+"\n", run(t, o, "getAcl -R /t\ndeleteall /t").out, args)
	}

	require.Zero(t, run(t, o, "create /t").code)
	inheriting := beforeMarker(o, func() { run(t, o, "create -s /t/n '' world:anyone:cdrwa") })
	assert.Zero(t, run(t, inheriting, "setAcl -R /t "+teamACL).code)
	endless := beforeMarker(o, func() { run(t, o, "create -s /t/n '' world:anyone:ra") })
	got := run(t, endless, "setAcl -R /t "+teamACL)
	assert.Equal(t, ExitFailed, got.code)
	assert.Contains(t, got.err, "keep creating nodes")

	got = run(t, o, "setAcl -R /t "+newID+":cdrwa,inherit")
	assert.Zero(t, got.code, "the user has given the tree away")
	assert.Contains(t, got.err, "Warning: cannot check")
}

func TestInheritIsNotCheckedWithoutSession(t *testing.T) {
	o := startWithTree(t)
	o.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	got := run(t, o, "create /t '' "+teamACL)
	assert.Equal(t, ExitConnection, got.code)
	assert.NotContains(t, got.err, "Warning")
}
