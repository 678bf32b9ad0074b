package ensemble

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/peertest"
)

// TestNoSpaceForSnapshot starts a member whose disk is too small for the leader's snapshot. It must
// not request the snapshot repeatedly. When there is enough space, it must join.
func TestNoSpaceForSnapshot(t *testing.T) {
	t.Parallel()
	t.Run("from zebu", func(t *testing.T) { joinWithoutSpace(t, "zebu", time.Second) })
	// ZooKeeper does not send the size of the snapshot.
	t.Run("from 3.9", func(t *testing.T) { joinWithoutSpace(t, "3.9", 10*time.Second) })
}

// joinWithoutSpace expects no second snapshot during the period.
func joinWithoutSpace(t *testing.T, leader string, period time.Duration) {
	t.Parallel()
	disk := peertest.NewSmallDisk(t, "100m")
	for name, size := range map[string]int{"myid": 1, "filler": 80 << 20} {
		require.NoError(t, os.WriteFile(disk.Path(name), []byte(strings.Repeat("3", size)), 0o600))
	}
	e := peertest.NewEnsemble(t, "zebu", leader, "zebu")
	e.Properties = append(e.Properties, "zookeeper.preAllocSize=1024")
	e.Start(1, 2)
	c := peertest.Connect(t, 30*time.Second, e.Member(2).Addr())
	for i := range 40 {
		c.MustCreate(fmt.Sprintf("/large%d", i), strings.Repeat("x", 1_000_000), 0)
	}

	e.Lines = append(e.Lines, "dataDir="+disk.Dir)
	m := e.Member(3)
	m.Factory = disk.Factory(m.Factory)
	e.Launch(3)
	awaitLog(e, 3, "not enough disk space for the leader's snapshot")
	repeatFor(t, period, func() {
		if n := strings.Count(m.LogSinceStart(), `"by": "SNAP"`); n != 1 {
			t.Fatalf("%d snapshots were sent, want 1:\n%s", n, m.LogSinceStart())
		}
	})
	require.NoError(t, os.Remove(disk.Path("filler")))
	e.AwaitServing(3)
	e.RequireSameData()
}

// TestResyncFreesReplacedFiles fills a member's disk with what earlier resyncs have left. With
// autopurge, and only then, it makes room for the next snapshot.
func TestResyncFreesReplacedFiles(t *testing.T) {
	t.Parallel()
	disk := peertest.NewSmallDisk(t, "100m")
	require.NoError(t, os.WriteFile(disk.Path("myid"), []byte("3"), 0o600))
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	e.Lines = append(e.Lines, "forceSnapshotSync=true")
	e.Properties = append(e.Properties, "zookeeper.preAllocSize=1024")
	e.Start(1, 2)
	m := e.Member(3)
	m.Lines, m.Factory = []string{"dataDir=" + disk.Dir}, disk.Factory(m.Factory)
	c := peertest.Connect(t, 30*time.Second, e.Member(e.Leader()).Addr())
	grow := func(nodes int) {
		for range nodes {
			c.MustCreate("/n", strings.Repeat("x", 1_000_000), zk.FlagSequence)
		}
	}
	for range 3 {
		grow(1)
		e.Start(3)
		e.Stop(3)
	}
	grow(30)
	oldest := disk.Path("version-2/replaced.tree.0")
	require.NoError(t, os.WriteFile(oldest, make([]byte, 70<<20), 0o600))
	e.Launch(3)
	awaitLog(e, 3, "not enough disk space for the leader's snapshot")
	e.Stop(3)

	m.Lines = append(m.Lines, "autopurge.purgeInterval=1")
	e.Start(3)
	require.NoFileExists(t, oldest)
	e.RequireSameData()
}
