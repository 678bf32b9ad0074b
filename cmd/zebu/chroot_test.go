package main

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/test/harness/freeport"
	"zebu/test/harness/must"
	"zebu/test/harness/tooltest"
)

const (
	ignoresChroot = "ignoring the chroot /app"
	appliesChroot = "with the chroot /app, the path /app/a is ambiguous"
)

// chrootCases has arguments for each command that takes a server or a path, and what it must say.
var chrootCases = map[string]map[string]string{
	"backup":      {"DIR/backup": ignoresChroot},
	"doctor":      {"": ignoresChroot},
	"end-session": {"/app/a": appliesChroot, "-n //app/a/": appliesChroot, "0x1": ignoresChroot},
	"events":      {"--search /a": ignoresChroot},
	"history":     {"/app/a DIR": appliesChroot},
	"limit lift":  {"--identity a": ignoresChroot},
	"limit list":  {"": ignoresChroot},
	"limit set":   {"--identity a --requests 1 --for 1s": ignoresChroot},
	"lock":        {"/app/a -- true": appliesChroot},
	"migrate":     {"--dry-run --config DIR/none.cfg": ignoresChroot},
	"move-leader": {"": ignoresChroot},
	"rejoin":      {"--dry-run --data-dir DIR --server SERVER": ignoresChroot},
	"status":      {"": ignoresChroot, "SERVER": ignoresChroot},
	"top":         {"--once": ignoresChroot},
	"txnlog dump": {"DIR --path /a": ignoresChroot},

	"snapshot summary": {"DIR/snapshot.0 /a": ignoresChroot},
	"copy": {
		"/app/a /b":                 appliesChroot,
		"/b /app/a":                 appliesChroot,
		"/app/a zk://127.0.0.1:1/b": appliesChroot,
		"zk://127.0.0.1:1/b /app/a": appliesChroot,
	},
	"restore": {
		"DIR --path /app/a":                      appliesChroot,
		"DIR --path /b --as /app/a":              appliesChroot,
		"DIR --path /a --to 127.0.0.1:1":         ignoresChroot,
		"DIR --data-dir DIR/new --server SERVER": ignoresChroot,
	},
}

// TestEachCommandHandlesAChroot fails for a new command until it is in chrootCases.
func TestEachCommandHandlesAChroot(t *testing.T) {
	eachCommand(t, newRootCommand(), func(t *testing.T, cmd *cobra.Command, words []string) {
		cases := chrootCases[strings.Join(words, " ")]
		if cmd.Flag("server") != nil || cmd.Flag("path") != nil || strings.Contains(cmd.Use, "PATH") {
			require.NotEmpty(t, cases, "it takes a server or a path: add it to chrootCases")
		}
		for _, server := range []string{"127.0.0.1:1/app", "zk://127.0.0.1:1,127.0.0.1:2/app/"} {
			t.Setenv("ZEBU_SERVER", server)
			for args, want := range cases {
				fill := strings.NewReplacer("DIR", t.TempDir(), "SERVER", server)
				line := strings.Join(words, " ") + " " + fill.Replace(args)
				out := runCancelled(t, strings.Fields(line))
				assert.Equal(t, 1, strings.Count(out, want), "%s:\n%s", line, out)
				assert.Equal(t, want == ignoresChroot, strings.Contains(out, ignoresChroot), line)
			}
		}
	})
}

// runCancelled returns what a command prints before it would wait for a server.
func runCancelled(t *testing.T, args []string) string {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	out := tooltest.NewTranscript()
	root := newRootCommand()
	root.SetArgs(args)
	root.SetOut(out)
	root.SetErr(out)
	err := root.ExecuteContext(ctx)
	return fmt.Sprint(out.Text(), err)
}

func TestChrootMustBeUnambiguous(t *testing.T) {
	expectUsageError(t, "different chroots",
		"end-session", "/a", "--server", "127.0.0.1:1/x", "--server", "127.0.0.1:2/y")
	expectUsageError(t, "relative component", "end-session", "/a", "--server", "127.0.0.1:1/x/..")
}

func TestEndSessionAppliesTheChroot(t *testing.T) {
	port := must.Get(freeport.NextRange(2))(t)
	startServer(t, 1, fmt.Sprintf("clientPortAddress=%[1]s\nclientPort=%[2]d\n"+
		"admin.serverAddress=%[1]s\nadmin.serverPort=%[3]d\n", loopback, port, port+1),
	).Await(t, "The console is at")
	server := fmt.Sprint(loopback, ":", port)
	out, code := run(t, "cli", "--server", server, "create", "/app")
	require.Zero(t, code, out)
	for _, root := range []string{"", "/app"} {
		owner := must.Get(client.New(client.Options{Servers: server + root}))(t)
		t.Cleanup(func() { _ = owner.Close(context.Background()) })
		node := client.Create{Path: "/controller", ACL: client.OpenACL(), Mode: proto.Ephemeral}
		_, _, err := owner.Create(t.Context(), node)
		require.NoError(t, err)
		out, _ := run(t, "end-session", "--dry-run", "--server", server+root, "/controller")
		assert.Contains(t, out, "Session "+owner.SessionID().String()+" would expire")
		assert.Regexp(t, `Client: 127\.0\.0\.1:\d+[^;]*\nNothing was changed`, out)
	}
	expectUsageError(t, "session", "end-session", "--server", server, "controller")
}
