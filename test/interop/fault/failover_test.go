package fault

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// noTimeouts makes ZooKeeper's timeouts last for hours. So the tests in this file measure no time:
// only an ensemble that notices the fault by itself can pass them.
var noTimeouts = []string{"initLimit=100000", "syncLimit=100000"}

// requireWrite waits until a write through each of the members has succeeded.
func requireWrite(t *testing.T, members ...*peertest.Member) {
	t.Helper()
	for _, m := range members {
		peertest.AwaitRecovery(t, "a write through member "+m.String(), func() bool {
			// Opening and closing a session are writes.
			return peertest.WithSession(m, func(*peertest.RawClient) error { return nil }) == nil
		})
	}
}

// TestSilentLeader suspends the leader. Its connections stay open.
func TestSilentLeader(t *testing.T) {
	t.Parallel()
	c := peertest.NewFaultCluster(t, 3, nil, noTimeouts...)
	old := c.Leader()
	c.Signal(old, peers.SIGSTOP)
	c.Leader(c.Others(old)...)
	requireWrite(t, c.Others(old)...)
	c.Signal(old, peers.SIGCONT)
	requireWrite(t, old)
}

// TestForgottenElectionConnections drops the packets of all existing election connections, as a
// firewall does that has forgotten them. Then it kills the leader.
func TestForgottenElectionConnections(t *testing.T) {
	t.Parallel()
	n := peertest.NewNamespaceNetwork(t, 3)
	if n == nil {
		return
	}
	c := peertest.NewFaultCluster(t, 3, n, noTimeouts...)
	old := c.Leader()
	forgotten := n.Forget(func(conn peers.Connection) bool {
		return slices.ContainsFunc(c.Members, func(m *peertest.Member) bool {
			return m.ElectionPort == conn.Port || m.ElectionPort == conn.PeerPort
		})
	})
	require.NotZero(t, forgotten, "the members have no election connections")
	c.Kill(old)
	c.Leader(c.Others(old)...)
	requireWrite(t, c.Others(old)...)
}

// TestLeaderWithoutFollowers makes the quorum port of the member with the best vote unreachable. It
// can still win elections. It must let another member lead, and follow it.
func TestLeaderWithoutFollowers(t *testing.T) {
	t.Parallel()
	n := peertest.NewNamespaceNetwork(t, 3)
	if n == nil {
		return
	}
	c := peertest.NewFaultCluster(t, 3, n, noTimeouts...)
	best := c.Members[2]
	c.Kill(c.Members[1])
	requireWrite(t, best) // now the other two have equal logs, and it has the greater id
	c.Kill(c.Members[0], best)
	n.CutPort(best.ID, best.QuorumPort)
	c.Start(best)
	c.Start(c.Members[0]) // without the third member, every quorum includes the best vote
	c.Leader(c.Members[0])
	requireWrite(t, c.Members[0], best)
}
