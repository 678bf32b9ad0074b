package fault

import (
	"testing"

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
