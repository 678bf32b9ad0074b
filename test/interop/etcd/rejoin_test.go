//go:build unix

package etcd

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/internal/sys/vfs"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

func TestRejoinAfterRecovery(t *testing.T) {
	t.Parallel()
	zebu := must.Get(peertest.Zebu(t).LinkAsEtcd(t.TempDir()))(t)
	all := newMembers(t, "http", 3)
	startMembers(t, zebu, nil, all...)
	c := connectTo(t, all[0].ClientURL, nil)
	putKey(t, c, "recovered")
	peertest.AwaitWritten(t, filepath.Join(all[0].DataDir, "zebu/version-2/log.*"), "recovered")
	onDataDir(t, all[1], 1, "stop the server first", "rejoin")
	killMembers(all[1:]...)
	all[0].End(os.Interrupt)
	onDataDir(t, all[1], 1, "found no serving quorum", "rejoin")
	onDataDir(t, all[0], 0, "Done", "recover")
	startMembers(t, zebu, nil, all[0])

	onDataDir(t, all[1], 0, "would be wiped.*would be added", "rejoin", "--dry-run")
	if os.Geteuid() == 0 {
		require.NoError(t, vfs.ChownAll(all[1].DataDir, 4711, 4711))
	}
	onDataDir(t, all[1], 0, "has been wiped.*added to the ensemble as a voter", "rejoin")
	assert.Empty(t, string(must.Get(exec.Command("find", all[1].DataDir, "-user", "0").Output())(t)))
	onDataDir(t, all[1], 0, `"oldFiles":\[\],"newConfig":false,"membership":"listed"`, "rejoin", "-o", "json")
	startMembers(t, zebu, nil, all[1])
	awaitMembers(t, c, all[:2]...)

	// The third member has lost all that says who it is.
	for _, path := range must.Get(filepath.Glob(filepath.Join(all[2].DataDir, "zebu", "*.*")))(t) {
		require.NoError(t, os.WriteFile(path, nil, 0o600))
	}
	onDataDir(t, all[2], 1, "specify it with --peer-urls", "rejoin")
	onDataDir(t, all[2], 0, "added", "rejoin", "--peer-urls", all[2].PeerURL, "--server", all[0].ClientURL)
	startMembers(t, zebu, nil, all[2])
	awaitMembers(t, c, all...)
	requireKeys(t, connectTo(t, all[2].ClientURL, nil), 1)
}

// The peers use TLS, and the cluster has users.
func TestRejoinOfARemovedMember(t *testing.T) {
	t.Parallel()
	zebu := must.Get(peertest.Zebu(t).LinkAsEtcd(t.TempDir()))(t)
	all := newMembers(t, "http", 3)
	for _, m := range all {
		m.PeerURL = "https" + m.PeerURL[len("http"):]
	}
	for _, m := range all {
		m.InitialCluster = peers.InitialCluster(all...)
	}
	flags, removed := []string{"--peer-auto-tls"}, all[2]
	startMembers(t, zebu, flags, all...)
	c := connectTo(t, all[0].ClientURL, nil)
	putKey(t, c, "a")
	must.Get(c.MemberRemove(t.Context(), 3))(t)
	require.Zero(t, removed.Wait())
	require.Contains(t, removed.Log(), "zebu rejoin --data-dir "+removed.DataDir)
	wait.NoError(t, "the user root", func() error {
		_, err := c.UserAdd(t.Context(), "root", "secret")
		return err
	})
	must.Get(c.UserGrantRole(t.Context(), "root", "root"))(t)
	must.Get(c.AuthEnable(t.Context()))(t)

	onDataDir(t, removed, 1, "is unchanged.*etcdctl member add m3 --peer-urls="+removed.PeerURL, "rejoin")
	onDataDir(t, removed, 0, "added to the ensemble as a voter", "rejoin", "--etcd-user=root:secret")
	startMembers(t, zebu, flags, removed)
	root := must.Get(clientv3.New(clientv3.Config{
		Endpoints: []string{removed.ClientURL},
		Username:  "root",
		Password:  "secret",
	}))(t)
	defer root.Close()
	requireKeys(t, root, 1)
	awaitMembers(t, root, all...)
}
