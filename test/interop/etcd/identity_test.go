package etcd

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// These tests check that two clusters never mix, and that only members get data.

const otherHistory = "data of another history"

func TestFirstMemberLosesItsDirectory(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all := newMembers(t, "http", 3)
	first, others := all[0], all[1:]
	first.InitialCluster = peers.InitialCluster(first) // as with kubeadm
	startMembers(t, zebu, nil, first)
	c := connectTo(t, first.ClientURL, nil)
	for i, m := range others {
		addMember(t, c, m)
		startMembers(t, zebu, existing, m)
		awaitMembers(t, c, all[:i+2]...)
	}
	putKey(t, c, "a")

	// The others are down, so nothing shows that the cluster exists.
	killMembers(all...)
	emptyMembers(t, first)
	startMembers(t, zebu, nil, first)
	putKey(t, c, "stray")
	putKey(t, c, "another stray")
	startMembers(t, zebu, nil, others...)
	code := first.Wait()
	require.Greater(t, code, 0)
	requireStartError(t, first, zebu, "zebu rejoin --data-dir "+first.DataDir)
	onDataDir(t, first, 0, "has been wiped.*Done", "rejoin")
	startMembers(t, zebu, nil, first)
	requireKeys(t, c, 1)
	awaitMembers(t, c, all...)
}

// A cluster is founded again with the same flags, and grows. Then a member of the first one
// returns, with a later epoch.
func TestClusterIsFoundedAgain(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all := newMembers(t, "http", 3)
	first := all[0]
	first.InitialCluster = peers.InitialCluster(first)
	c := connectTo(t, first.ClientURL, nil)
	found := func(size int) {
		startMembers(t, zebu, nil, first)
		for i, m := range all[1:size] {
			addMember(t, c, m)
			startMembers(t, zebu, existing, m)
			awaitMembers(t, c, all[:i+2]...)
		}
	}
	found(3)
	killMembers(all...)
	startMembers(t, zebu, nil, all...)
	putKey(t, c, "old")
	killMembers(all...)

	emptyMembers(t, all[:2]...)
	found(2)
	putKey(t, c, "a")
	putKey(t, c, "b")
	killMembers(all[:2]...)
	require.NoError(t, all[2].Start(zebu))
	require.NoError(t, first.Start(zebu))
	require.NoError(t, all[2].AwaitLog(t.Context(), otherHistory))
	startMembers(t, zebu, nil, all[1])
	requireKeys(t, c, 2)
}

func TestRemovedMemberGetsNothing(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all := newMembers(t, "http", 3)
	removed := all[2]
	startMembers(t, zebu, nil, all...)
	removed.End(syscall.SIGTERM)
	c := connectTo(t, all[0].ClientURL, nil)
	awaitSuccess(t, "removal", func(ctx context.Context) error {
		_, _ = c.MemberRemove(ctx, 3)
		if list, err := c.MemberList(ctx); err != nil || len(list.Members) != 2 {
			return fmt.Errorf("%v, %v", list, err)
		}
		return nil
	})
	const secret = "written after the removal"
	putKey(t, c, secret)
	require.NoError(t, removed.Start(zebu))
	code := removed.Wait()
	assert.Zero(t, code)
	assert.Contains(t, removed.Log(), "permanently removed")
	require.NoError(t, filepath.WalkDir(removed.DataDir, func(path string, _ fs.DirEntry, err error) error {
		data, _ := os.ReadFile(path)
		assert.NotContains(t, string(data), secret, "%s has the new key", path)
		return err
	}))
}

// TestImportsDoNotMix restores with the old flags: one member from an earlier snapshot, one from a
// later one, and the third not at all.
func TestImportsDoNotMix(t *testing.T) {
	t.Parallel()
	_, zebu := programs(t)
	all := newMembers(t, "http", 3)
	startMembers(t, zebu, nil, all...)
	c := connectTo(t, all[0].ClientURL, nil)
	var snapshots []string
	for _, key := range []string{"a", "b"} {
		putKey(t, c, key)
		snapshots = append(snapshots, saveSnapshot(t, all[0]))
	}
	putKey(t, c, "c")
	killMembers(all...)
	restore := func(m *peers.EtcdMember, snapshot string) {
		emptyMembers(t, m)
		fromEtcd(t, snapshot, filepath.Join(m.DataDir, "zebu"))
		require.NoError(t, m.Start(zebu))
	}
	restore(all[0], snapshots[0])
	restore(all[1], snapshots[1])
	require.NoError(t, all[2].Start(zebu))
	for _, m := range all {
		require.NoError(t, m.AwaitLog(t.Context(), otherHistory))
	}
	if slices.ContainsFunc(all, func(m *peers.EtcdMember) bool { return strings.Contains(m.Log(), peers.EtcdReady) }) {
		t.Fatal("members with different data have elected a leader")
	}
	restore(all[1], snapshots[0])
	requireKeys(t, c, 1)
	require.NotContains(t, all[2].Log(), peers.EtcdReady, "the old member has joined")
	emptyMembers(t, all[2])
	startMembers(t, zebu, nil, all[2])
	requireKeys(t, connectTo(t, all[2].ClientURL, nil), 1)
}

func TestImportsWithZooCfgDoNotMix(t *testing.T) {
	t.Parallel()
	source := &peers.EtcdMember{ClientURL: startZebuEtcd(t)}
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))
	var snapshots []string
	for _, key := range []string{"a", "b"} {
		putKey(t, connectTo(t, source.ClientURL, nil), key)
		snapshots = append(snapshots, saveSnapshot(t, source))
	}
	restore := func(id int, snapshot string) {
		require.NoError(t, os.RemoveAll(filepath.Join(e.Member(id).DataDir(), "version-2")))
		fromEtcd(t, snapshot, e.Member(id).DataDir())
		e.Launch(id)
	}
	e.Digests.Skip("2") // it reports nothing while it is refused
	restore(1, snapshots[0])
	restore(2, snapshots[1])
	peertest.AwaitRecovery(t, "refusal", func() bool {
		return strings.Contains(e.Member(1).LogSinceStart(), otherHistory)
	})
	restore(3, snapshots[0])
	requireKeys(t, etcdClient(e, 1), 1)
	if mode := e.Member(2).Mode(); mode != "" {
		t.Errorf("the member with other data is %s", mode)
	}
	e.Kill(2)
	restore(2, snapshots[0])
	requireKeys(t, etcdClient(e, 2), 1)
}

// onDataDir runs a command of zebu for a member, and checks its exit code and its output.
func onDataDir(t *testing.T, m *peers.EtcdMember, code int, pattern string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), peertest.Zebu(t).Binary, append(args, "--data-dir", m.DataDir)...)
	out, _ := cmd.CombinedOutput()
	t.Logf("zebu %v\n%s", args, out)
	require.Equal(t, code, cmd.ProcessState.ExitCode())
	require.Regexp(t, "(?s)"+pattern, string(out))
}
