package fault

import (
	"math/rand/v2"
	"slices"
	"testing"

	"zebu/internal/dev/level"
	"zebu/internal/dev/peertest"
)

// TestFaultPartition creates network partitions in an ensemble of three under load, and heals them.
// The majority must continue to serve. Disconnected members must stop serving, and receive the
// majority's data when they return.
func TestFaultPartition(t *testing.T) {
	t.Parallel()
	n := peertest.NewNamespaceNetwork(t, 3)
	if n == nil {
		return
	}
	c := peertest.NewFaultCluster(t, 3, n)
	l := startFaultLoad(t, c.Addrs())
	for _, p := range peertest.Partitions {
		l.awaitProgress(200)
		leader := c.Leader()
		others := c.Others(leader)
		t.Logf("%s: member %d leads", p.Name, leader.ID)
		p.Cut(n, leader, others)
		minority := p.Minority(leader, others)
		for _, m := range minority {
			peertest.AwaitRecovery(t, "end of service on the disconnected member", func() bool { return m.Mode() == "" })
		}
		next := c.Leader(c.Others(minority...)...)
		if !p.LeaderLosesQuorum && next != leader {
			t.Errorf("%s: member %d has taken over from %d, which had its quorum", p.Name, next.ID, leader.ID)
		}
		l.awaitProgress(200)
		n.Restore()
		c.AwaitServing(c.Members...)
	}
	l.awaitProgress(200)
	l.verify(c)
}

// TestFaultPartitionRandom repeatedly disconnects one or two of five members. It always disconnects
// them from the three others completely. With a partial partition, a member with a longer log could
// still send its vote to some of the others. Servers that cannot connect to it would then elect it
// again and again until the links heal. ZooKeeper has the same problem.
func TestFaultPartitionRandom(t *testing.T) {
	if level.Short() {
		t.Skip("not in short mode")
	}
	n := peertest.NewNamespaceNetwork(t, 5)
	if n == nil {
		return
	}
	c := peertest.NewFaultCluster(t, 5, n)
	l := startFaultLoad(t, c.Addrs())
	for range 4 {
		l.awaitProgress(200)
		off := 1 + rand.IntN(3) // bits: disconnect the first or the second of the last two, or both
		for i, m := range c.Members[3:] {
			if off&(1<<i) == 0 {
				continue
			}
			for _, o := range c.Members {
				if o != m && (!slices.Contains(c.Members[3:], o) || rand.IntN(2) == 0 || off != 3) {
					n.Cut(m.ID, o.ID)
					n.Cut(o.ID, m.ID)
				}
			}
		}
		l.awaitProgress(200) // three members always remain connected
		n.Restore()
		c.AwaitServing(c.Members...)
	}
	l.awaitProgress(200)
	l.verify(c)
}
