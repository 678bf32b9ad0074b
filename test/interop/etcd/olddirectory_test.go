package etcd

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// These tests start etcd again on a directory that zebu has taken over.

func memberPath(m *peers.EtcdMember) string { return filepath.Join(m.DataDir, "member") }

// stepBack runs the command in the tombstone that has replaced etcd's directory.
func stepBack(t *testing.T, m *peers.EtcdMember) {
	t.Helper()
	text := must.Get(os.ReadFile(memberPath(m) + "/snap"))(t)
	cmd := exec.Command("sh", "-c", string(regexp.MustCompile(`test -f .*/db .*`).Find(text)))
	cmd.Dir = m.DataDir
	require.NoError(t, cmd.Run())
	require.DirExists(t, memberPath(m)+"/snap")
}

func TestEtcdExitsAfterAWriteToZebu(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"3.5", "3.6", "3.7"} {
		for _, place := range []string{"member/wal", "log"} {
			t.Run(version+" "+place, func(t *testing.T) {
				if version != "3.6" {
					level.NeedLong(t)
				}
				t.Parallel()
				c := newCutoverFrom(t, version, 1)
				m := c.old[0]
				m.End(os.Kill)
				require.NoError(t, os.RemoveAll(m.DataDir))
				wal := "--wal-dir=" + filepath.Join(m.DataDir, place)
				start := func(program string, keys int64) {
					m.End(os.Kill)
					startMembers(t, program, []string{wal}, m)
					requireKeys(t, connectTo(t, m.ClientURL, nil), keys)
				}
				start(c.etcd, 0)
				putKey(t, connectTo(t, m.ClientURL, nil), "old") // it may be only in the WAL
				start(c.zebu, 1)
				start(c.zebu, 1)
				require.DirExists(t, memberPath(m)+"/snap", "without a write")
				putKey(t, connectTo(t, m.ClientURL, nil), "new")
				m.End(os.Kill)
				requireStartError(t, m, c.etcd, "not a directory", wal)
				start(c.zebu, 2)
				m.End(os.Kill)
				stepBack(t, m)
				start(c.etcd, 1)
			})
		}
	}
}

func TestEtcdExitsWhereOnlyZebuHasRun(t *testing.T) {
	t.Parallel()
	c := newCutover(t, 1)
	m := c.old[0]
	m.End(os.Kill)
	require.NoError(t, os.RemoveAll(m.DataDir))
	startMembers(t, c.zebu, nil, m)
	putKey(t, connectTo(t, m.ClientURL, nil), "a")
	m.End(os.Kill)
	requireStartError(t, m, c.etcd, "not a directory")
	startMembers(t, c.zebu, nil, m)
	requireKeys(t, connectTo(t, m.ClientURL, nil), 1)
}

// Refused writes, logins and the end of the fence leave the way back open.
func TestCutoverWithoutWritesRollsBack(t *testing.T) {
	t.Parallel()
	c := newCutover(t, 3)
	c.run("put a 1\nlease grant 3600\nuser add root:pw\nuser grant-role root root\nauth enable\n")
	const root = "--user=root:pw"
	c.importSnapshot(root)
	c.fence("refuses writes now", root)
	killAll(c.old...)
	c.startZebu(peers.EtcdReady, c.new...)
	_, stderr, _ := c.ctl.Run(t.Context(), root, "put", "refused", "1")
	require.Contains(t, stderr, "corrupt cluster")
	mustRun(t, c.ctl, root, "alarm", "disarm")
	killAll(c.new...)
	c.startZebu(peers.EtcdReady, c.new...)
	mustRun(t, c.ctl, root, "get", "a")
	killAll(c.new...)
	c.startEtcd(c.old...)
	mustRun(t, c.ctl, root, "alarm", "disarm")
	mustRun(t, c.ctl, root, "put", "b", "1")
}

func TestEtcdHasNoQuorumAfterAnAcknowledgedWrite(t *testing.T) {
	t.Parallel()
	c := newCutover(t, 3)
	c.importSnapshot()
	c.fence("refuses writes now")
	killAll(c.old...)
	c.startZebu(peers.EtcdReady, c.new...)
	disarm(t, c.new[0])
	c.new[2].End(os.Kill)
	putKey(t, connectTo(t, c.new[0].ClientURL, nil), "a")
	killAll(c.new...)
	for _, m := range c.old[:2] {
		requireStartError(t, m, c.etcd, "not a directory")
	}
	c.startZebu(peers.EtcdReady, c.new...)
	requireKeys(t, connectTo(t, c.new[2].ClientURL, nil), 1)
	assert.FileExists(t, memberPath(c.new[2])+"/snap", "after it has caught up")
}

func TestRestoreReplacesTheFileInEtcdsPlace(t *testing.T) {
	t.Parallel()
	c := newCutover(t, 1)
	m := c.old[0]
	write := func(key string, keys int64) {
		startMembers(t, c.zebu, nil, m)
		client := connectTo(t, m.ClientURL, nil)
		putKey(t, client, key)
		requireKeys(t, client, keys)
	}
	m.End(syscall.SIGTERM)
	write("a", 1)
	snapshot, restored := saveSnapshot(t, m), filepath.Join(t.TempDir(), "restored")
	putKey(t, connectTo(t, m.ClientURL, nil), "b")
	m.End(syscall.SIGTERM)
	first := fileSums(t, memberPath(m)+".before-zebu")
	mustRun(t, peertest.Etcdutl(t), "snapshot", "restore", snapshot, "--data-dir="+restored, "--name="+m.Name,
		"--initial-cluster="+m.InitialCluster, "--initial-advertise-peer-urls="+m.PeerURL)
	require.NoError(t, os.RemoveAll(memberPath(m)))
	require.NoError(t, os.Rename(filepath.Join(restored, "member"), memberPath(m)))
	requireStartError(t, m, c.zebu, "has changed since zebu created")
	require.NoError(t, os.RemoveAll(filepath.Join(m.DataDir, "zebu")))
	write("c", 2)
	m.End(os.Kill)
	requireStartError(t, m, c.etcd, "not a directory")
	assert.Equal(t, first, fileSums(t, memberPath(m)+".before-zebu"))
	stepBack(t, m)
	c.startEtcd(m)
	requireKeys(t, connectTo(t, m.ClientURL, nil), 1)
}

func TestUpgradeAndDowngradeOfAMigratedMember(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	c := newCutover(t, 1)
	m := c.old[0]
	release := peers.Release{Version: "0.9.0", Commit: "86b7fbfb718f63aee70c313ab127b86799d411b1"}
	earlier := must.Get(must.Get(release.Build(t.Context()))(t).LinkAsEtcd(t.TempDir()))(t)
	start := func(program string, keys int64) {
		m.End(syscall.SIGTERM)
		startMembers(t, program, nil, m)
		requireKeys(t, connectTo(t, m.ClientURL, nil), keys)
	}
	putKey(t, connectTo(t, m.ClientURL, nil), "a")
	start(earlier, 1)
	start(c.zebu, 1)
	require.DirExists(t, memberPath(m)+"/snap", "without a write")
	start(earlier, 1)
	putKey(t, connectTo(t, m.ClientURL, nil), "b")
	for range 2 {
		start(c.zebu, 2)
		m.End(syscall.SIGTERM)
		requireStartError(t, m, c.etcd, "not a directory")
		requireStartError(t, m, earlier, "not a directory")
		stepBack(t, m)
		start(earlier, 2)
	}
}
