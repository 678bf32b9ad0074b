package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/cmd/zebu/internal/copytree"
	"zebu/cmd/zebu/internal/timeline"
	"zebu/internal/client"
	"zebu/internal/sys/exit"
	"zebu/proto"
	"zebu/storage/timetravel/timetraveltest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
	"zebu/test/harness/zoocfg"
)

// TestHistoryAndRestoreOfPath checks the arguments and the exit codes of the commands that read the
// past. Package test/interop/backup uses them after an incident.
func TestHistoryAndRestoreOfPath(t *testing.T) {
	d := timetraveltest.New(t)
	d.Create(1, "/a", false)
	d.Create(1, "/a/b", false)
	text := "clientPort=2181\ndataDir=" + filepath.ToSlash(d.Path) + "\n"
	config := zoocfg.Write(t, t.TempDir(), text)
	words := strings.NewReplacer("DIR", d.Path, "CFG", config, "ZK", standalone(t))
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"history /a DIR", 0, "# Changes: 1."},
		{"history /a -r -c CFG -o json", 0, `{"type":"summary","changes":2,`},
		{"history /a DIR --since 1h", 0, "# Changes: 0."},
		{"history", exit.Invalid, "expected PATH [DIR]"},
		{"history /a DIR -c CFG", exit.Invalid, "cannot be combined"},
		{"history /a DIR --since 1h --until 2h", exit.Invalid, "before --since"},
		{"history /a DIR --audit DIR/none", exit.Unexpected, "audit log"},
		{"history /a testdata", exit.Unexpected, "neither a data directory nor"},
		{"txnlog dump DIR --path /a/b", 0, "create /a/b"},
		{"txnlog dump DIR --until noon", exit.Invalid, "--until \"noon\""},
		{"restore DIR --path /a", exit.Invalid, "needs --path and --to"},
		{"restore DIR --overwrite --new-clients", exit.Invalid, "needs --path and --to"},
		{"restore DIR --path /a --to ZK --end-sessions", exit.Invalid, "cannot be combined"},
		{"restore DIR --path /a --to ZK/a", exit.Invalid, "without a path"},
		{"restore DIR --path /a --as= --to ZK", exit.Invalid, "--as: expected a path"},
		{"restore DIR --path a --to ZK", exit.Invalid, "etcd://"},
		{"restore DIR --path /a --to ZK --etcd-user a:b", exit.Invalid, "needs --to etcd://"},
		{"restore DIR --path /a/ --as /b --to etcd://ZK", exit.Invalid, "both or none"},
		{"restore DIR --path /a --as /zookeeper/a --to ZK", exit.Invalid, "manages these nodes"},
		{"restore DIR --path /a/b --zxid 0x1 --to ZK", copytree.ExitNoNode, "has no znode /a/b"},
		{"restore DIR --path /a --to ZK -n", 0, "create   /a\ncreate   /a/b\ndone: 2 created"},
		{"restore DIR --path /a --to ZK -o json", 0, `"result":"done","zxid":"0x2"`},
		{"restore DIR --path /a --to ZK", 0, "done: 0 created"},
		{"restore DIR --path /a --as /c/d --to ZK", 0, "done: 3 created"},
	} {
		args := strings.Fields(c.args)
		for i := range args {
			args[i] = words.Replace(args[i])
		}
		if out, code := run(t, args...); code != c.code || !strings.Contains(out, c.want) {
			t.Errorf("%s: exit code %d, want %d and %q:\n%s", c.args, code, c.code, c.want, out)
		}
	}
}

func TestRestoreReusesNoLaterSequenceNumber(t *testing.T) {
	d, addr := timetraveltest.New(t), standalone(t)
	d.Create(1, "/q", false)
	d.Txn(1, 1, proto.OpCreate, &proto.CreateTxn{Path: "/q/0000000006", ParentCVersion: 7})
	d.Skip(1)
	d.Create(1, "/other", false)
	out, code := run(t, "restore", d.Path, "--zxid=0x1", "--path=/q", "--to", addr)
	require.Zero(t, code, out)
	assert.Regexp(t, "warning: sequence numbers .* missing between 0x2 and 0x4", out)
	out, _ = run(t, "cli", "-server", addr, "create", "-s", "/q/n")
	assert.Contains(t, out, "/q/n0000000007")

	out, code = run(t, "restore", d.Path, "--zxid=0x1", "--path=/q", "--as=/copy", "--to", addr)
	require.Zero(t, code, out)
	out, _ = run(t, "cli", "-server", addr, "create", "-s", "/copy/n")
	assert.Contains(t, out, "/copy/n0000000000")
}

func TestHistoryNamesTheDefaultDirectory(t *testing.T) {
	d, etc := timetraveltest.New(t), t.TempDir()
	d.Create(1, "/old", false)
	dir := filepath.ToSlash(d.Path)
	zoocfg.Write(t, etc, "clientPort=2181\ndataDir="+dir+"\n")
	t.Setenv("ZOOCFGDIR", etc)
	t.Chdir(t.TempDir())
	out, _ := run(t, "history", "/app")
	assert.Contains(t, out, "These are the logs of "+dir)
	require.NoError(t, os.Mkdir(defaultDataDir, 0o700))
	out, _ = run(t, "history", "/old")
	assert.Contains(t, out, "reading "+dir+", not ./zebu-data")
}

func TestUndoLineCanBePasted(t *testing.T) {
	t.Setenv("SUDO_USER", "")
	port, err := freeport.NextRange(1)
	require.NoError(t, err)
	dir, addr := t.TempDir(), fmt.Sprint(loopback, ":", port)
	lines := fmt.Sprintf("dataDir=%s\nclientPortAddress=%s\nclientPort=%d\n"+
		"admin.enableServer=false\n", filepath.ToSlash(dir), loopback, port)
	startServer(t, 1, lines)
	wait.Until(t, "the server", func() bool {
		return queryStatus(t, addr).Healthy && timeline.RunningServer(dir) != ""
	})
	mustRun := func(args ...string) string {
		out, code := run(t, args...)
		require.Zero(t, code, "%q: %s", args, out)
		return out
	}
	mustRun("cli", "-server", addr, "create", "-p", "/a/b")
	for _, args := range [][]string{
		{"history", "/a/b", dir},
		{"history", "/a/b", "--config", zoocfg.Write(t, t.TempDir(), lines)},
		{"history", "/b", dir, "--server", addr + "/a", "--auth", "digest:joe:secret"},
	} {
		mustRun("cli", "-server", addr, "delete", "/a/b")
		_, undo, _ := strings.Cut(mustRun(args...), "deleted last: zebu ")
		assert.NotContains(t, undo, "secret")
		words := strings.Fields(strings.ReplaceAll(undo, "'", ""))
		assert.Contains(t, mustRun(words...), "done: 1 created")
	}

	// Another session deletes a job between the two deletions, and the prefix excludes /other.
	session := must.Get(client.New(client.Options{Servers: addr}))(t)
	defer session.Close(t.Context())
	for _, path := range []string{"/a/job", "/ab", "/other"} {
		mustRun("cli", "-server", addr, "create", path)
	}
	require.NoError(t, session.Delete(t.Context(), "/a/b", -1))
	mustRun("cli", "-server", addr, "delete", "/a/job")
	require.NoError(t, session.Delete(t.Context(), "/other", -1))
	require.NoError(t, session.Delete(t.Context(), "/ab", -1))
	_, undo, _ := strings.Cut(mustRun("history", "/a*", dir), "deleted last: zebu ")
	words := strings.Fields(strings.ReplaceAll(undo, "'", ""))
	assert.Contains(t, mustRun(words...), "done: 2 created")
	assert.Contains(t, mustRun("cli", "-server", addr, "ls", "/a"), "[b]")
	_, code := run(t, append(words, "--delete")...)
	assert.Equal(t, 2, code)
	_, code = run(t, append(words, "--as", "/copy")...)
	assert.NotZero(t, code, "--as with a prefix")
}
