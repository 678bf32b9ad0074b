package etcd

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// These tests create data directories from snapshots of etcd.

// fromEtcd creates a data directory from a snapshot and returns the output.
func fromEtcd(t *testing.T, snapshot, dir string, args ...string) string {
	t.Helper()
	args = append([]string{"datadir", "from-etcd", snapshot, dir}, args...)
	out, err := exec.CommandContext(t.Context(), peertest.Zebu(t).Binary, args...).CombinedOutput()
	require.NoError(t, err, "out: %s", out)
	return string(out)
}

// hashKV returns the hash of a server's key space, with its revision and the last compacted
// revision.
func hashKV(s peertest.EtcdTool, t *testing.T, flags ...string) string {
	t.Helper()
	out, stderr, ok := s.Run(t.Context(), append(flags, "endpoint", "hashkv", "-w", "json")...)
	var answers []struct {
		HashKV struct {
			Hash            uint32 `json:"hash"`
			CompactRevision int64  `json:"compact_revision"`
			HashRevision    int64  `json:"hash_revision"`
		}
	}
	err := json.Unmarshal([]byte(out), &answers)
	require.NoError(t, err, "out: %s, stderr: %s", out, stderr)
	require.True(t, ok, "out: %s, stderr: %s", out, stderr)
	require.Len(t, answers, 1, "out: %s, stderr: %s", out, stderr)
	return fmt.Sprintf("%+v", answers[0].HashKV)
}

// importScript creates every kind of data.
const importScript = `put a 1
put a 2
put b 3
del b
put c 4
put a 5
compact 5
del c
put c 6
lease grant 4000
user add root:secret
user grant-role root root
role add r
role grant-permission r read a
user add u:pw
user grant-role u r
put last 7`

// importQueries are queries that must have the same results before and after an import.
const importQueries = `--user=root:secret get --from-key a -w fields
--user=root:secret get a --rev=6 -w fields
--user=root:secret get a --rev=4
--user=root:secret get c --rev=7 -w fields
--user=root:secret get leased -w fields
--user=u:pw get a
--user=u:pw get c
--user=root:secret lease list
--user=root:secret role get r
--user=root:secret user get u
--user=root:secret auth status`

// requireSameResults runs the queries on two servers and compares the output.
func requireSameResults(t *testing.T, ours, theirs peertest.EtcdTool) {
	t.Helper()
	for _, line := range strings.Split(importQueries, "\n") {
		want, got := etcdctlOutput(t.Context(), theirs, strings.Fields(line)), etcdctlOutput(t.Context(), ours, strings.Fields(line))
		for _, field := range []string{"MemberID", "ClusterID", "RaftTerm"} {
			want, got = withoutField(want, field), withoutField(got, field)
		}
		if got != want {
			t.Errorf("etcdctl %s\n-- before:\n%s-- after:\n%s", line, want, got)
		}
	}
	if want, got := hashKV(theirs, t, "--user=root:secret"), hashKV(ours, t, "--user=root:secret"); got != want {
		t.Errorf("digest %s, before %s", got, want)
	}
}

// TestFromEtcd moves data from etcd to zebu and back to etcd with snapshots. All three must have
// the same data.
func TestFromEtcd(t *testing.T) {
	t.Parallel()
	must := func(s peertest.EtcdTool, args ...string) string {
		t.Helper()
		out, stderr, ok := s.Run(t.Context(), args...)
		require.True(t, ok, "%v: %s", args, stderr)
		return out
	}
	etcd := peertest.Etcdctl(t, startEtcd(t, filepath.Join(t.TempDir(), "etcd")))
	for _, line := range strings.Split(importScript, "\n") {
		out := must(etcd, strings.Fields(line)...)
		if id, granted := strings.CutPrefix(out, "lease "); granted {
			must(etcd, "put", "leased", "8", "--lease="+strings.Fields(id)[0])
		}
	}
	must(etcd, "auth", "enable")
	dir := t.TempDir()
	first, second := filepath.Join(dir, "first"), filepath.Join(dir, "second")
	must(etcd, "--user=root:secret", "snapshot", "save", first)

	config := peers.Config{Dir: t.TempDir()}
	endpoint := freeAddress(t)
	_, port, _ := strings.Cut(endpoint, ":")
	config.Extra = []string{"etcd.clientPort=" + port, "etcd.clientPortAddress=127.0.0.1"}
	if out, want := fromEtcd(t, first, filepath.Join(config.Dir, "data")), ": 4 keys at revision 11, 1 leases and 2 users at zxid 0x1"; !strings.Contains(out, want) {
		t.Errorf("output %s, expected %q", out, want)
	}
	s := peertest.StartServer(t, peertest.Zebu(t), config)
	ours := peertest.Etcdctl(t, endpoint)
	awaitEtcd(t, ours)
	requireSameResults(t, ours, etcd)
	must(ours, "--user=root:secret", "snapshot", "save", second)

	peer, restored := freeAddress(t), filepath.Join(dir, "restored")
	must(peertest.Etcdutl(t), "snapshot", "restore", second, "--data-dir="+restored, "--initial-cluster=default=http://"+peer, "--initial-advertise-peer-urls=http://"+peer)
	again := peertest.Etcdctl(t, startEtcd(t, restored))
	requireSameResults(t, again, ours)

	// The server accepts new writes, and has all imported data after a restart.
	out := must(ours, "--user=root:secret", "put", "a", "9", "-w", "fields")
	assert.Contains(t, out, `"Revision" : 12`)
	peertest.StopServer(t, s)
	peertest.StartServer(t, peertest.Zebu(t), config)
	awaitEtcd(t, ours)
	out = must(ours, "--user=root:secret", "get", "a", "--print-value-only")
	assert.Equal(t, "9\n", out)
	out = must(ours, "--user=root:secret", "get", "a", "--rev=11", "--print-value-only")
	assert.Equal(t, "5\n", out)
}

// TestFromEtcdEnsemble creates the data of two members from a snapshot. The third member begins
// without data and must receive everything from the others. Apache ZooKeeper must be refused as the
// third member.
func TestFromEtcdEnsemble(t *testing.T) {
	t.Parallel()
	source := peertest.Etcdctl(t, startZebuEtcd(t))
	for i := range 5 {
		_, stderr, ok := source.Run(t.Context(), "put", fmt.Sprint("k", i), "v")
		require.True(t, ok, stderr)
	}
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	_, stderr, ok := source.Run(t.Context(), "snapshot", "save", snapshot)
	require.True(t, ok, stderr)
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "3.9"))
	for _, id := range []int{1, 2} {
		fromEtcd(t, snapshot, filepath.Join(e.Member(id).Dir, "data"))
	}
	e.Start(1, 2)
	leader := e.Member(e.Leader())
	e.Launch(3)
	e.Digests.Skip("3")
	wait.Until(t, "refusal of an Apache member", func() bool {
		return strings.Contains(leader.LogSinceStart(), "it cannot apply transactions of the etcd API")
	})
	e.Kill(3)
	e.Member(3).Factory = peertest.Factory(t, "zebu")
	for _, key := range []string{"first", "second"} {
		require.NoError(t, os.RemoveAll(filepath.Join(e.Member(3).Dir, "data", "version-2")))
		e.Start(3)
		if log := e.Member(3).LogSinceStart(); !strings.Contains(log, `"by": "SNAP"`) {
			t.Errorf("an empty server did not get a snapshot: %s", peertest.LogTail(log, 20))
		}
		awaitSuccess(t, "put", func(ctx context.Context) error { _, err := etcdClient(e, 3).Put(ctx, key, "v"); return err })
		awaitSameKeySpace(e)
		resp, err := etcdClient(e, 3).Get(t.Context(), "k", clientv3.WithPrefix(), clientv3.WithSerializable())
		require.NoError(t, err)
		require.Len(t, resp.Kvs, 5)
		require.EqualValues(t, 6, resp.Kvs[4].ModRevision)
		e.Kill(3)
	}
	e.Start(3)
	awaitSameKeySpace(e)
}
