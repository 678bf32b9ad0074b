//go:build unix

package backup

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/storage/backup"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// lock takes a lock of each API. It returns a zxid at which both are held.
func lock(n *node, ttl time.Duration) (*peertest.Client, string) {
	c, e, ctx := peertest.Connect(n.t, ttl, n.client), n.connectEtcd("", ""), timeoutContext(n.t)
	defer e.Close()
	lease, err := e.Grant(ctx, int64(ttl.Seconds()))
	require.NoError(n.t, err)
	require.NoError(n.t, errorOf(e.Put(ctx, "lock", "", clientv3.WithLease(lease.ID))))
	_, stat, err := c.Exists(c.MustCreate("/lock", "", zk.FlagEphemeral))
	require.NoError(n.t, err)
	return c, fmt.Sprintf("%#x", stat.Czxid)
}

func TestRestoredLocksExpire(t *testing.T) {
	t.Parallel()
	n, dir := startNode(t), t.TempDir()
	p := follow(t, n.admin, dir)
	owner, held := lock(n, 4*time.Second)
	owner.Close()
	p.stop()
	zebu(t, 0, "ephemeral 1, sessions 1.*keys 1, leases 1", "restore", dir, "-n", "--zxid", held)
	n.restore(dir, "--zxid", held, "--new-clients")
	start(n)
	c, e, ctx := n.connect(), n.connectEtcd("", ""), timeoutContext(t)
	wait.Until(t, "release of the locks", func() bool {
		exists, _, err := c.Exists("/lock")
		require.NoError(t, err)
		keys, err := e.Get(ctx, "lock")
		require.NoError(t, err)
		return !exists && keys.Count == 0
	})
}

// TestEndSessions restores a lock that a running client has released since.
func TestEndSessions(t *testing.T) {
	t.Parallel()
	n, dir := startNode(t), t.TempDir()
	owner, _ := lock(n, timeout)
	zebu(t, 0, "Saved", "backup", n.admin, dir)
	require.NoError(t, owner.Delete("/lock", -1))
	zebu(t, 0, "restart them", "restore", dir, "-n", "--old", n.admin, "--end-sessions=false")
	n.restore(dir, "--seen-epoch", "0", "--seen-revision", "50")
	start(n)
	all := n.dump()
	assert.Empty(t, all["/lock"]+all["etcd lock"], "a lock is held")
	wait.Until(t, "expiry", owner.Expired)
	r := <-n.connectEtcd("", "").Watch(timeoutContext(t), "lock", clientv3.WithRev(51))
	if !errors.Is(r.Err(), rpctypes.ErrCompacted) {
		t.Errorf("the watch of a client that has seen revision 50 got %+v", r)
	}
}

// TestPrintedFlagsRestoreTheSameState compares first zxids, which depend on the sessions' fate.
func TestPrintedFlagsRestoreTheSameState(t *testing.T) {
	t.Parallel()
	n, dir := startNode(t), t.TempDir()
	lock(n, timeout)
	zebu(t, 0, "Saved", "backup", n.admin, dir)
	plan := func(flags string) []string {
		args := append([]string{"restore", dir, "-n"}, strings.Fields(flags)...)
		return zebu(t, 0, `starts at zxid (\w+).*member:(.*)`, args...)[1:]
	}
	for flags, want := range map[string]string{
		"--old " + n.admin:                           "--end-sessions",
		"--old " + n.admin + " --end-sessions=false": "--end-sessions=false",
		"--seen-epoch 9 --seen-revision 9":           "--end-sessions",
		"--new-clients":                              "--end-sessions=false",
		"--new-clients --end-sessions":               "--end-sessions",
	} {
		first := plan(flags)
		assert.Contains(t, strings.Fields(first[1]), want, flags)
		assert.Equal(t, first[0], plan(first[1])[0], flags)
	}
}

// TestReplace restores into the directory of a server that has later writes.
func TestReplace(t *testing.T) {
	t.Parallel()
	n, dir := startNode(t), t.TempDir()
	n.create("/saved")
	require.NoError(t, errorOf(n.connectEtcd("", "").Put(timeoutContext(t), "saved", "v")))
	zebu(t, 0, "Saved", "backup", n.admin, dir)
	want := n.dump()
	n.create("/later")
	restore := func(code int, pattern string, flags ...string) {
		t.Helper()
		zebu(t, code, pattern,
			append([]string{"restore", dir, "--new-clients", "-c", n.path("zoo.cfg")}, flags...)...)
	}
	restore(1, "stop the server first", "--replace")
	n.Kill()
	restore(1, "add --replace")
	zebu(t, 2, "--replace", "restore", dir, "--replace", "--path", "/saved", "--server", n.client)
	kept := n.path("data/version-2/before-recovery.restore")
	restore(0, "would be in .*before-recovery.restore.*Nothing was written", "--replace", "--dry-run")
	assert.NoDirExists(t, kept)
	restore(0, "are in .*before-recovery.restore.*Done", "--replace")
	zebu(t, 0, "/later", "txnlog", "dump", kept)
	restore(0, `"oldFiles":\["[^"]*before-recovery.restore.2"\]`, "--replace", "-o", "json")
	start(n)
	peertest.RequireSameTree(t, "restored", want, n.dump())
}

// TestLargeData has more than one batch of keys in both the snapshot and the log.
func TestLargeData(t *testing.T) {
	t.Parallel()
	n, dir := startNode(t), t.TempDir()
	c, e, ctx := n.connect(), n.connectEtcd("", ""), timeoutContext(t)
	for round := range 2 {
		large := strings.Repeat(fmt.Sprint(round), 1_000_000)
		require.NoError(t, errorOf(e.Put(ctx, c.MustCreate("/large", large, zk.FlagSequence), large)))
		for i := range 100 {
			ops := make([]clientv3.Op, 100)
			for j := range ops {
				ops[j] = clientv3.OpPut(fmt.Sprint(i%70, "/", j), fmt.Sprint(round, i))
			}
			require.NoError(t, errorOf(e.Txn(ctx).Then(ops...).Commit()))
		}
		deleted, err := e.Delete(ctx, fmt.Sprint(round), clientv3.WithPrefix())
		require.NoError(t, err)
		require.NoError(t, errorOf(e.Compact(ctx, deleted.Header.Revision-10)))
		follow(t, n.admin, dir).stop()
	}
	want := n.dump()
	n.restore(dir, "--new-clients")
	for range 2 {
		start(n)
		peertest.RequireSameTree(t, "restored", want, n.dump())
		n.Kill()
	}
}

func TestInvalidRequests(t *testing.T) {
	t.Parallel()
	n, other, dir := startNode(t), startNode(t), filepath.Join(t.TempDir(), "new")
	require.NoError(t, errorOf(n.connectEtcd("", "").Put(timeoutContext(t), "k", "v")))
	p := follow(t, n.admin, dir)
	zebu(t, 1, "another zebu backup", "backup", n.admin, dir)
	z := n.create("/a")
	p.stop()
	requirePrivate(t, dir)
	zebu(t, 1, "lost its data", "backup", other.admin, dir)
	write(other)()
	zebu(t, 1, "belongs to another ensemble", "backup", other.admin, dir, "--follow")
	zebu(t, 1, "belongs to another ensemble", "restore", dir, "--old", other.admin)
	zebu(t, 1, "not members of one ensemble", "backup", n.admin, other.admin, t.TempDir())
	zebu(t, 0, "Saved the state", "backup", n.client, t.TempDir(), "--auth=ip") // it finds the AdminServer
	zebu(t, 1, "not a directory of zebu backup", "backup", n.admin, n.path("data"))
	zebu(t, 1, "contains server data", "restore", dir, "--new-clients", "-c", n.path("zoo.cfg"))
	zebu(t, 2, "also specify --seen-revision", "restore", dir, "--seen-epoch", "5")
	zebu(t, 2, "expected at least 2", "restore", dir, "--seen-epoch", "5", "--seen-revision", "1")
	require.NoError(t, os.WriteFile(n.path("plain.cfg"), []byte("clientPort=2181\ndataDir="+t.TempDir()), 0o600))
	zebu(t, 2, "set etcd.clientPort", "restore", dir, "--new-clients", "-c", n.path("plain.cfg"))
	zebu(t, 1, "begin at", "restore", dir, "-n", "--time", "24h")
	zebu(t, 0, "no backup covers", "restore", dir, "-n", "--time", "2999-01-01T00:00:00Z")

	mixed, interrupted, b := t.TempDir(), t.TempDir(), backups(t, dir)[0]
	zebu(t, 0, "Saved", "backup", other.admin, mixed)
	other.removeData()
	requireError := func(dir, text string) {
		t.Helper()
		zebu(t, 1, text, "restore", dir, "--new-clients", "-c", other.path("zoo.cfg"))
		left, _ := os.ReadDir(other.path("data"))
		left = slices.DeleteFunc(left, func(e fs.DirEntry) bool { return strings.HasPrefix(e.Name(), "zebu-events") })
		if len(left) > 0 {
			t.Fatalf("the restore has created %v", left)
		}
	}
	require.NoError(t, os.CopyFS(filepath.Join(mixed, "000002-20260101T000000Z"), os.DirFS(b.Path)))
	requireError(mixed, "different ensembles")
	require.NoError(t, os.CopyFS(filepath.Join(interrupted, "tmp.backup-1"), os.DirFS(b.Path)))
	requireError(interrupted, "was interrupted")
	require.NoError(t, os.Truncate(filepath.Join(b.Path, "log"), b.Log.Size-1))
	requireError(dir, "corrupt.*up to zxid "+(b.Last.Zxid-1).String())
	zebu(t, 0, "can be restored", "restore", dir, "-n", "--zxid", (z - 1).String())
	require.NoError(t, os.Truncate(filepath.Join(b.Path, "etcd"), 0))
	requireError(dir, "etcd: the backup is corrupt")
	follow(t, n.admin, dir).stop()
	zebu(t, 0, "000002-.*can be restored", "restore", dir, "-n")
}

func requirePrivate(t *testing.T, dir string) {
	require.NoError(t, filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode() != 0o600 && !(info.IsDir() && info.Mode().Perm() == 0o700) {
			t.Errorf("%s has mode %v, want 0600, or 0700 for a directory", path, info.Mode())
		}
		return err
	}))
}

func TestPeriodicSnapshotsLeaveNoGap(t *testing.T) {
	t.Parallel()
	n, dir := startNode(t), t.TempDir()
	p := follow(t, n.admin, dir, "--snapshot-every", "1s", "--keep", "2")
	c := n.connect()
	wait.Until(t, "removal of the first backup", func() bool {
		c.MustCreate("/n", "", zk.FlagSequence)
		first, _ := filepath.Glob(dir + "/000001-*")
		return len(first) == 0
	})
	p.stop()
	list := backups(t, dir)
	require.Len(t, list, 2)
	require.GreaterOrEqual(t, list[0].Last.Zxid, list[1].First.Zxid)
	zebu(t, 0, "LAST ZXID.*"+list[1].Last.Zxid.String(), "restore", dir, "--list")
	zebu(t, 0, "same data", "restore", dir, "-n", "--old", n.admin, "--time", backup.FormatTime(list[1].Last.Time))
}

func (n *node) request(method, path string, body []byte, header ...string) *http.Response {
	req, err := http.NewRequestWithContext(timeoutContext(n.t), method, "http://"+n.admin+path, bytes.NewReader(body))
	require.NoError(n.t, err)
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(n.t, err)
	n.t.Cleanup(func() { resp.Body.Close() })
	return resp
}

// TestReplacedState uses the AdminServer's restore, which changes the state but not the zxid.
func TestReplacedState(t *testing.T) {
	t.Parallel()
	n, dir := startNode(t), t.TempDir()
	snapshot, err := io.ReadAll(n.request("GET", "/commands/snapshot", nil, "Authorization", "ip").Body)
	require.NoError(t, err)
	n.create("/replaced")
	p := follow(t, n.admin, dir)
	r := n.request("POST", "/commands/restore", snapshot, "Authorization", "ip")
	require.Equal(t, 200, r.StatusCode)
	n.connect().MustCreate("/new", "", 0)
	p.await("000002-")
	p.stop()
	zebu(t, 0, sameData, "restore", dir, "-n", "--old", n.admin)
}

func TestProgressOnATerminal(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	cmd := exec.CommandContext(timeoutContext(t), peertest.Zebu(t).Binary, "backup", "-f", n.admin, t.TempDir())
	terminal, err := pty.Start(cmd)
	require.NoError(t, err)
	defer terminal.Close()
	defer cmd.Wait()
	defer cmd.Process.Kill()
	for r, line := bufio.NewReader(terminal), ""; !strings.HasPrefix(line, "\x1b[KSaved 0 transactions"); {
		line, err = r.ReadString('\r')
		require.NoError(t, err)
	}
}
