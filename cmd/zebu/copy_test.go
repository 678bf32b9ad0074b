package main

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/copytree"
	"zebu/internal/client"
	"zebu/internal/sys/exit"
	"zebu/server/servertest"
	"zebu/test/harness/zoocfg"
)

// standalone starts a server with the given nodes and returns its address. The server stops at the
// end of the test.
func standalone(t *testing.T, paths ...string) string {
	t.Helper()
	addr := servertest.Start(t)
	cl, err := client.New(client.Options{Servers: addr})
	require.NoError(t, err)
	defer cl.Close(context.Background())
	for _, p := range paths {
		_, _, err := cl.Create(t.Context(), client.Create{Path: p, ACL: client.OpenACL()})
		require.NoError(t, err)
	}
	return addr
}

// TestCopyCommand checks the arguments, the output and the exit codes of 'zebu copy'. The tests of
// package treecopy check the rest.
func TestCopyCommand(t *testing.T) {
	src, dst := standalone(t, "/a", "/a/b"), standalone(t, "/x")
	secret := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(secret, []byte("digest:joe:secret\n"), 0o600))
	for _, c := range []struct {
		args string
		code int
		out  string // part of the standard output or of the error
	}{
		{"", exit.Invalid, "expected SRC DST"},
		{src + "/a", exit.Invalid, "expected SRC DST"},
		{"ftp://x/ " + dst, exit.Invalid, "source: "},
		{src + " zk://", exit.Invalid, "destination: "},
		{src + "/a " + src + "/a/b", exit.Invalid, "overlap"},
		{src + "/a " + dst + "/a --acl=none", exit.Invalid, "--acl=none"},
		{src + "/a " + dst + "/a -o yaml", exit.Invalid, "expected text or json"},
		{src + "/a " + dst + "/a --verify --follow", exit.Invalid, "cannot be combined"},
		{src + "/a " + dst + "/a --verify -n", exit.Invalid, "cannot be combined"},
		{src + "/a " + dst + "/a --rescan 5s", exit.Invalid, "--rescan needs"},
		{src + "/a " + dst + "/a --concurrency 0", exit.Invalid, "--concurrency 0"},
		{src + "/a " + dst + "/a --patience -1s", exit.Invalid, "negative"},
		{src + "/a " + dst + "/a --src-auth joe", exit.Invalid, "SCHEME:CREDENTIALS"},
		{src + "/a " + dst + "/a --src-auth @/none/such", exit.Invalid, "no such file"},
		{src + "/a " + dst + "/a --exclude a[", exit.Invalid, "pattern"},
		{src + "/none " + dst + "/a", copytree.ExitNoNode, "does not exist"},
		{src + "/a 127.0.0.1:1/a", copytree.ExitUnreachable, "destination: zk://127.0.0.1:1/a: no connection"},
		{src + "/a " + dst + "/a -n", 0, "create   /b\n"},
		{src + "/a " + dst + "/a --verify", exit.Unexpected, "missing  /b\n"},
		{src + "/a " + dst + "/a --dst-auth @" + secret, 0, ""},
		{src + "/a " + dst + "/a --verify", 0, ""},
		{src + "/a " + dst + "/a --verify -o json", 0, `"result":"equal"`},
	} {
		out, code := run(t, append([]string{"copy", "-q"}, strings.Fields(c.args)...)...)
		if code != c.code || !strings.Contains(out, c.out) {
			t.Errorf("copy %s: code %d, want %d\n%s", c.args, code, c.code, out)
		}
	}
	out, code := run(t, "copy", src+"/a", dst+"/x/y", "-o", "json")
	var s copytree.Summary
	err := json.Unmarshal([]byte(out[strings.IndexByte(out, '{'):]), &s)
	require.NoError(t, err, "out: %s", out)
	assert.Zero(t, code, "out: %s", out)
	assert.EqualValues(t, 2, s.Created, "out: %s", out)
	assert.Equal(t, "done", s.Result, "out: %s", out)
	assert.Equal(t, "copy", s.Mode, "out: %s", out)
}

func TestCopyRefusesServersThatItWouldIgnore(t *testing.T) {
	addr := standalone(t, "/a")
	config := zoocfg.Write(t, t.TempDir(), "clientPort=1\n")
	expectUsageError(t, "--server is only for",
		"copy", addr+"/a", addr+"/b", "--server", "127.0.0.1:1")
	expectUsageError(t, "--config is only for", "copy", addr+"/a", addr+"/b", "--config", config)

	t.Setenv("ZEBU_SERVER", "127.0.0.1:1") // it is set for all commands
	for _, args := range [][]string{
		{"copy", addr + "/a", addr + "/b"},
		{"copy", addr + "/a", "/c", "--server", addr},
	} {
		out, code := run(t, args...)
		assert.Zero(t, code, "%q: %s", args, out)
		assert.Contains(t, out, "1 created", "%q", args)
	}
}
