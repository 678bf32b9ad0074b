package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage"
	"zebu/test/harness/zoocfg"
)

// etcdDir creates a data directory with znodes below /app and, after them, etcd transactions. It
// looks as if the server had been killed. etcdDir also returns a zoo.cfg for the directory.
func etcdDir(t *testing.T) (data, file string) {
	t.Helper()
	data = t.TempDir()
	opt := storage.DefaultOptions(data)
	s, err := storage.Open(opt)
	require.NoError(t, err)
	_, err = s.Restore(storage.NopBuilder{}, nil)
	require.NoError(t, err)
	var b storage.Batch
	z := proto.MakeZxid(2, 0)
	add := func(op proto.OpCode, body []byte) {
		z++
		h := proto.TxnHeader{ClientID: 7, Zxid: z, Type: op}
		b.End(append(h.Append(b.Begin()), body...), z)
	}
	open := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	for i := range 3 {
		txn := proto.CreateTxn{Path: fmt.Sprintf("/n%d", i), ACL: open, ParentCVersion: int32(i + 1)}
		add(proto.OpCreate, txn.Append(nil))
		add(proto.OpEtcd, proto.AppendBuf(nil, []byte("whatever it is")))
	}
	require.NoError(t, s.Log().Append(&b))
	require.NoError(t, s.Close())
	text := "dataDir=" + data + "\nclientPort=0\nclientPortAddress=127.0.0.1\nsnapshot.trust.empty=true\nsnapshot.compression.method=gz\n"
	file = zoocfg.Write(t, t.TempDir(), text)
	return data, file
}

// tree lists the files in a directory with their sizes.
func tree(t *testing.T, dir string) string {
	t.Helper()
	var b strings.Builder
	err := filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		fmt.Fprintln(&b, strings.TrimPrefix(path, dir), info.Size())
		return err
	})
	require.NoError(t, err)
	return b.String()
}

func TestForZooKeeper(t *testing.T) {
	data, file := etcdDir(t)
	for name, text := range map[string]string{"myid": "2\n", "version-2/acceptedEpoch": "4", "version-2/currentEpoch": "2"} {
		require.NoError(t, os.WriteFile(filepath.Join(data, name), []byte(text), 0o644))
	}
	before := tree(t, data)
	dir := filepath.Join(t.TempDir(), "new")
	out, code := run(t, "datadir", "for-zookeeper", dir, "-c", file)
	require.Zero(t, code, out)
	require.Contains(t, out, "3 etcd transactions in the logs, the last one 0x200000006\n")
	require.Contains(t, out, "the state at zxid 0x200000006: 8 znodes and 0 sessions.\n")
	require.NotContains(t, out, "dataLogDir")
	assert.Equal(t, before, tree(t, data), "the directory was")
	for name, want := range map[string]string{"myid": "2\n", "version-2/acceptedEpoch": "4", "version-2/currentEpoch": "2"} {
		b, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err, name)
		assert.Equal(t, want, string(b), name)
	}
	logs, err := filepath.Glob(filepath.Join(dir, "version-2", "log.*"))
	assert.NoError(t, err)
	assert.Empty(t, logs)
	out, code = run(t, "snapshot", "dump", filepath.Join(dir, "version-2", "snapshot.200000006.gz"))
	assert.Zero(t, code, out)
	assert.Contains(t, out, "node /n2 ")
}

func TestForZooKeeperErrors(t *testing.T) {
	data, file := etcdDir(t)
	dir := filepath.Join(t.TempDir(), "new")
	refused := func(want string, args ...string) {
		t.Helper()
		out, code := run(t, append([]string{"datadir", "for-zookeeper"}, args...)...)
		assert.NotZero(t, code, "%q: %s", args, out)
		assert.Contains(t, out, want, "%q", args)
		_, err := os.Lstat(dir)
		assert.Error(t, err, "%v: there is a directory", args)
	}
	refused("already exists; choose a new directory", data, "-c", file)
	refused("cannot be combined", dir, "-c", file, "--data", data)
	refused("expected DIR")
	refused("no such file", dir, "-c", filepath.Join(t.TempDir(), "none.cfg"))
	refused("does not exist", dir, "--data", filepath.Join(t.TempDir(), "none"))
	empty := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(empty, "version-2"), 0o755))
	refused("contains no server data", dir, "--data", empty)
	refused("contains no snapshot", dir, "--data", data) // snapshot.trust.empty is not set
	left, err := filepath.Glob(filepath.Join(filepath.Dir(dir), ".*"))
	require.NoError(t, err, "left over")
	assert.Empty(t, left, "left over")
	lock, err := vfs.OS.Lock(filepath.Join(data, "version-2", "zebu.lock"))
	require.NoError(t, err)
	defer lock.Close()
	refused("stop the server first", dir, "-c", file)
}

// TestForZooKeeperOfServer converts the directory of a server that was stopped normally.
func TestForZooKeeperOfServer(t *testing.T) {
	data := t.TempDir()
	text := "dataDir=" + data + "\nclientPort=0\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\netcd.clientPort=0\netcd.clientPortAddress=127.0.0.1\n"
	file := zoocfg.Write(t, t.TempDir(), text)
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // the server stops as soon as it serves
	root := newRootCommand()
	root.SetArgs([]string{"server", file, "--log-level", "error"})
	root.SetOut(&strings.Builder{})
	require.NoError(t, root.ExecuteContext(ctx))
	dir := filepath.Join(t.TempDir(), "new")
	out, code := run(t, "datadir", "for-zookeeper", dir, "--data", data)
	assert.Zero(t, code, out)
	assert.Contains(t, out, "0 keys at revision 1, 0 leases and 0 users at zxid 0x0;")
	assert.Contains(t, out, "0 etcd transactions")
}
