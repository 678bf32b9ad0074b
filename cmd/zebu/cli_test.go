package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/shell"
	"zebu/internal/client"
	"zebu/internal/security/certs/ca"
	"zebu/internal/sys/exit"
)

func TestCLIFlags(t *testing.T) {
	file := filepath.Join(t.TempDir(), "client.cfg")
	require.NoError(t, os.WriteFile(file, []byte("# of ZooKeeper's client\njute.maxbuffer = 0x100000\nzookeeper.request.timeout=5\n"), 0o644))
	properties := map[string]string{"jute.maxbuffer": "0x100000", "zookeeper.request.timeout": "5"}
	for _, c := range []struct {
		args string
		want shell.Options
		err  string
	}{
		{args: "", want: shell.Options{}},
		{args: "-server h:1 ls -s /", want: shell.Options{Server: "h:1", Command: []string{"ls", "-s", "/"}}},
		{args: "--server=h:1 -timeout 5000 -r -waitforconnection", want: shell.Options{Server: "h:1", Timeout: 5 * time.Second, ReadOnly: true, Wait: true}},
		{args: "-zkcli -o json --timeout 3s --read-only get /a -o text", want: shell.Options{Compat: true, JSON: true, Timeout: 3 * time.Second, ReadOnly: true, Command: []string{"get", "/a", "-o", "text"}}},
		{args: "-client-configuration " + file, want: shell.Options{MaxFrame: 1 << 20, TLS: client.TLSSettings{Properties: properties}}},
		{args: "-cacert a -cert=b --key c", want: shell.Options{TLS: client.TLSSettings{CACert: "a", Cert: "b", Key: "c"}}},
		{args: "-- -x", want: shell.Options{Command: []string{"-x"}}},
		{args: "-client-configuration /none/such", err: "no such file"},
		{args: "-server", err: "needs a value"},
		{args: "-timeout soon", err: "expected milliseconds"},
		{args: "-timeout -5", err: "expected milliseconds"},
		{args: "-o xml", err: "expected text or json"},
		{args: "-secure", err: "unknown flag"},
	} {
		var o shell.Options
		_, err := parseCLIFlags(&o, new(connect.Options), strings.Fields(c.args))
		if c.err != "" {
			assert.ErrorContains(t, err, c.err, c.args)
			continue
		}
		if len(o.Command) == 0 {
			o.Command = nil
		}
		require.NoError(t, err, c.args)
		assert.Equal(t, c.want, o, c.args)
	}
}

// TestCLI checks the help and the exit codes of 'zebu cli'. The tests of package shell check the
// rest.
func TestCLI(t *testing.T) {
	out, code := run(t, "cli", "--help")
	assert.Zero(t, code)
	assert.Contains(t, out, "Exit codes:")
	out, code = run(t, "cli", "-nonsense")
	assert.Equal(t, exit.Invalid, code, "out: %s", out)
	t.Setenv("ZEBU_HISTORY", "")
	_, code = run(t, "cli", "-server", "127.0.0.1:1", "ls", "/")
	assert.Equal(t, shell.ExitConnection, code)
	addr, files := startTLSServer(t)
	out, code = run(t, "cli", "-server", addr, "-cacert", filepath.Join(files, ca.TrustFile), "-cert", files, "ls", "/")
	assert.Zero(t, code, "with TLS")
	assert.Contains(t, out, "zookeeper", "with TLS")
	assert.Empty(t, historyFile(), "an empty ZEBU_HISTORY is a file")
	os.Unsetenv("ZEBU_HISTORY")
	t.Setenv("XDG_STATE_HOME", "/state")
	assert.Equal(t, "/state/zebu/cli_history", historyFile())
}
