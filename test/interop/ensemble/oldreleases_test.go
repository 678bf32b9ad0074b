package ensemble

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// TestOldReleases has voters and observers of both kinds, first under ZooKeeper's leader and then
// under zebu's. Each leader sends a snapshot of a large tree to the other kind.
func TestOldReleases(t *testing.T) {
	level.NeedLong(t)
	for _, version := range peers.OldReleases {
		t.Run(version, func(t *testing.T) {
			old, err := peers.OldApache(t.Context(), version)
			peertest.RequirePeer(t, err)
			e := peertest.NewEmptyEnsemble(t, "initLimit=60", "syncLimit=30", "maxSessionTimeout=60000")
			e.OmitClientAddrs, e.Properties = true, []string{peertest.SuperDigest}
			for i, f := range []peers.Factory{old, peertest.Zebu(t), old, peertest.Zebu(t), old} {
				if m := e.AddServer(f); i >= 3 {
					m.Observer, m.Lines = true, []string{"peerType=observer"}
				}
			}
			e.Start(3, 1)
			createLargeTree(t, e)
			e.Start(2, 4)
			require.Equal(t, 3, e.Leader())
			all := e.Connect(time.Minute)
			checkErrors(t, all)
			checkEphemerals(t, all, e)
			checkOwnCommands(t, e, version, "/first")

			e.AwaitSameZxid()
			e.Stop(3)
			require.Equal(t, 2, e.Leader())
			e.Start(3, 5)
			e.AwaitServing(1, 4)
			assert.Contains(t, e.Member(5).LogSinceStart(), "Getting a snapshot")
			all = e.Connect(time.Minute)
			checkNodes(t, all)
			checkMulti(t, all)
			checkSessionMove(t, all, e)
			checkExpiry(t, all, e)
			checkOwnCommands(t, e, version, "/second")
			e.RequireSameData()
		})
	}
}

// createLargeTree writes 24 MB in 6000 nodes, in more transactions than a leader keeps in memory.
func createLargeTree(t *testing.T, e *peertest.Ensemble) {
	c := peertest.Connect(t, time.Minute, e.Member(3).Addr())
	defer c.Close()
	c.MustCreate("/large", "", 0)
	for i := range 600 {
		var ops []any
		for k := range 10 {
			path := fmt.Sprintf("/large/%03d-%d", i, k)
			data := []byte(strings.Repeat(path, 4000/len(path)))
			ops = append(ops, &zk.CreateRequest{Path: path, Data: data, Acl: peertest.WorldACL})
		}
		_, err := c.Multi(ops...)
		require.NoError(t, err)
	}
}

// checkOwnCommands writes through an old follower and through zebu.
func checkOwnCommands(t *testing.T, e *peertest.Ensemble, version, path string) {
	run := func(args ...string) (string, error) {
		out, err := exec.Command(peertest.Zebu(t).Binary, args...).CombinedOutput()
		return string(out), err
	}
	old, zebu := e.Member(1).Addr(), e.Member(2).Addr()
	for _, args := range [][]string{
		{"cli", "-server", old, "create", path},
		{"cli", "-server", zebu, "create", "-p", path + "/a/b"},
		{"copy", "zk://" + old + path, "zk://" + zebu + path + "-copy/c"},
		{"cli", "-server", old, "deleteall", path},
	} {
		out, err := run(args...)
		require.NoError(t, err, "%v: %s", args, out)
	}
	out, err := run("cli", "-server", zebu+","+old, "create", "-c", path)
	is34 := strings.HasPrefix(version, "3.4.")
	assert.Equal(t, is34, err != nil, out)
	assert.Equal(t, is34, strings.Contains(out, "runs ZooKeeper 3.4"), out)
	out, _ = run("status", "--server", zebu+","+old)
	assert.NotContains(t, out, "server 1 was not asked")
}
