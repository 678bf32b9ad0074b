package etcd

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// fileSums lists the files below a directory with their checksums.
func fileSums(t *testing.T, dir string) (list string) {
	t.Helper()
	require.NoError(t, filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		list += fmt.Sprintf("%s %x\n", path, sha256.Sum256(data))
		return err
	}))
	return list
}

func mustRun(t *testing.T, tool peertest.EtcdTool, args ...string) string {
	t.Helper()
	out, stderr, ok := tool.Run(t.Context(), args...)
	require.True(t, ok, "%v: %s", args, stderr)
	return out
}

// TestImportReplaysLog kills etcd and puts an early database back, so that only the log has the
// writes. zebu must recover the same state as etcd.
func TestImportReplaysLog(t *testing.T) {
	t.Parallel()
	etcd, zebu := programs(t)
	old, m := newMembers(t, "http", 1)[0], newMembers(t, "http", 1)[0]
	ctl, database := peertest.Etcdctl(t, old.ClientURL), filepath.Join(old.DataDir, "member/snap/db")
	flags := []string{"--bcrypt-cost=4"}
	startMembers(t, etcd, flags, old)
	old.End(syscall.SIGTERM)
	early, err := os.ReadFile(database)
	require.NoError(t, err)
	startMembers(t, etcd, flags, old)
	for line := range strings.Lines(importScript) {
		if id, granted := strings.CutPrefix(mustRun(t, ctl, strings.Fields(line)...), "lease "); granted {
			mustRun(t, ctl, "put", "leased", "marker", "--lease="+strings.Fields(id)[0])
		}
	}
	mustRun(t, ctl, "auth", "enable")
	if _, _, ok := ctl.Run(t.Context(), "--user=u:pw", "put", "refused", "1"); ok {
		t.Fatal("etcd has accepted a write without permission")
	}
	mustRun(t, ctl, "--user=root:secret", "put", "final", "1")
	requireStartError(t, m, zebu, "etcd is still running", "--data-dir="+old.DataDir)
	old.End(os.Kill)
	require.NoError(t, os.WriteFile(database, early, 0o600))
	require.NoError(t, os.CopyFS(m.DataDir, os.DirFS(old.DataDir)))

	log := filepath.Join(m.DataDir, "member/wal/0000000000000000-0000000000000000.wal")
	intact, err := os.ReadFile(log)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(log, bytes.Replace(intact, []byte("marker"), []byte("damage"), 1), 0o600))
	requireStartError(t, m, zebu, "crc mismatch")
	require.NoError(t, os.WriteFile(log, intact, 0o600))

	interrupted := filepath.Join(m.DataDir, "zebu", ".from-etcd.1")
	require.NoError(t, os.MkdirAll(interrupted, 0o700))
	startMembers(t, zebu, flags, m)
	_, err = os.Stat(interrupted)
	assert.Error(t, err, "the files of an interrupted import remain")
	mustRun(t, peertest.Etcdctl(t, m.ClientURL), "auth", "status") // as in etcd 3.7, without a user
	startMembers(t, etcd, flags, old)
	requireSameResults(t, peertest.Etcdctl(t, m.ClientURL), ctl)
}

// TestMigrateThreeMembers follows docs/replace-etcd.md, with the way back.
func TestMigrateThreeMembers(t *testing.T) {
	t.Parallel()
	etcd, zebu := programs(t)
	all := newMembers(t, "http", 3)
	first, snapshot := all[0], ""
	writeAndStop := func(key string) {
		putKey(t, connectTo(t, first.ClientURL, nil), key)
		snapshot = fence(t, first)
		for _, m := range all {
			m.End(os.Kill)
		}
	}
	startMembers(t, etcd, nil, all...)
	writeAndStop("a")

	alone := "--initial-cluster=" + peers.InitialCluster(first) // as on kubeadm's first node
	before := fileSums(t, first.DataDir)
	requireStartError(t, first, zebu, "zebu datadir from-etcd")
	requireStartError(t, first, zebu, "zebu datadir from-etcd", alone)
	if after := fileSums(t, first.DataDir); after != before {
		t.Errorf("the files were\n%s\nand are\n%s", before, after)
	}
	for _, m := range all {
		fromEtcd(t, snapshot, filepath.Join(m.DataDir, "zebu"))
	}
	requireStartError(t, first, zebu, "etcd had 3 voting members", alone)
	startMembers(t, zebu, []string{"--initial-cluster-state=existing"}, all...)
	requireKeys(t, connectTo(t, all[2].ClientURL, nil), 1)
	disarm(t, first)
	writeAndStop("b")

	for _, m := range all {
		require.NoError(t, os.RemoveAll(m.DataDir))
		mustRun(t, peertest.Etcdutl(t), "snapshot", "restore", snapshot, "--data-dir="+m.DataDir, "--name="+m.Name,
			"--initial-cluster="+m.InitialCluster, "--initial-advertise-peer-urls="+m.PeerURL)
	}
	startMembers(t, etcd, nil, all...)
	requireKeys(t, connectTo(t, all[2].ClientURL, nil), 2)
	disarm(t, first)
	putKey(t, connectTo(t, first.ClientURL, nil), "c")
}

// TestRestoreWithEtcdutl restores a backup as Kubernetes recommends it.
func TestRestoreWithEtcdutl(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	m, snapshot := newMembers(t, "http", 1)[0], filepath.Join(t.TempDir(), "etcd.db")
	ctl := peertest.Etcdctl(t, m.ClientURL)
	startMembers(t, zebu, nil, m)
	mustRun(t, ctl, "put", "a", "1")
	mustRun(t, ctl, "snapshot", "save", snapshot)
	m.End(os.Kill)
	require.NoError(t, os.RemoveAll(m.DataDir))
	mustRun(t, peertest.Etcdutl(t), "snapshot", "restore", snapshot, "--data-dir="+m.DataDir,
		"--bump-revision=1000", "--mark-compacted")
	startMembers(t, zebu, nil, m)
	requireKeys(t, connectTo(t, m.ClientURL, nil), 1)
	assert.Contains(t, mustRun(t, ctl, "put", "b", "2", "-w", "fields"), `"Revision" : 1003`)
}
