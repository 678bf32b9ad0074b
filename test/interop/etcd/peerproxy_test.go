package etcd

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// A service mesh puts an HTTP proxy in front of each peer port. etcd serves there, so a cutover
// would otherwise end with a cluster that elects no leader.
func TestPeersBehindHTTPProxy(t *testing.T) {
	t.Parallel()
	haproxy, dir := peertest.Program(t, "haproxy", "haproxy"), t.TempDir()
	zebu, err := peertest.Zebu(t).LinkAsEtcd(dir)
	require.NoError(t, err)
	all := newMembers(t, "http", 3)
	config := "defaults\n mode http\n timeout connect 5s\n timeout client 1m\n timeout server 1m\n"
	for _, m := range all {
		behind := fmt.Sprint("127.0.0.1:", peertest.FreePort(t))
		config += fmt.Sprintf("listen %s\n bind %s\n retries 0\n server zebu %s\n",
			m.Name, strings.TrimPrefix(m.PeerURL, "http://"), behind)
		require.NoError(t, m.Start(zebu, "--listen-peer-urls=http://"+behind))
	}
	wait.Until(t, "the name of the closed port", func() bool {
		out, _ := exec.Command(peertest.Zebu(t).Binary, "status", "--server", all[0].ClientURL).Output()
		want := "peer port of server 2 (" + strings.TrimPrefix(all[1].PeerURL, "http://")
		return strings.Contains(string(out), want)
	})
	file := filepath.Join(dir, "haproxy.cfg")
	require.NoError(t, os.WriteFile(file, []byte(config), 0o644))
	proxy, err := peers.StartProcess(filepath.Join(dir, "haproxy.log"), haproxy, "-db", "-f", file)
	require.NoError(t, err)
	defer proxy.End(os.Kill)
	for _, m := range all {
		require.NoError(t, m.AwaitLog(t.Context(), peers.EtcdReady), proxy.Log())
	}

	first := connectTo(t, all[0].ClientURL, nil)
	putKey(t, first, "before")
	state, err := first.Status(t.Context(), all[0].ClientURL)
	require.NoError(t, err)
	list, err := first.MemberList(t.Context())
	require.NoError(t, err)
	leader := slices.IndexFunc(all, func(m *peers.EtcdMember) bool {
		return slices.ContainsFunc(list.Members, func(listed *pb.Member) bool {
			return listed.Name == m.Name && listed.ID == state.Leader
		})
	})
	require.GreaterOrEqual(t, leader, 0)
	all[leader].End(os.Kill)
	c := connectTo(t, all[(leader+1)%3].ClientURL, nil)
	putKey(t, c, "after the leader's crash")
	requireKeys(t, c, 2)
}
