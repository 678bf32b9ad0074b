package doctor

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/internal/client/fourletter"
	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestOlderLeaderIsReported lets ZooKeeper lead a tree with the marker. Only zebu is asked.
func TestOlderLeaderIsReported(t *testing.T) {
	level.NeedLong(t)
	e := peertest.NewEnsemble(t, "zebu", "zebu", "3.9")
	e.StartWithLeader(3)
	e.Digests.Poll() // the test can end before the first periodic poll
	c := Collector{Dial: new(net.Dialer).DialContext, Timeout: time.Minute, Progress: func(int) {}}
	addr := e.Member(1).Addr()
	session, err := c.connect(t.Context(), addr)
	require.NoError(t, err)
	defer c.close(t.Context(), session)
	collect := func() *State {
		state := &State{Servers: []*Server{{Addr: addr, failures: map[string]error{}}}}
		state.tree, err = c.readTree(t.Context(), addr)
		require.NoError(t, err)
		c.collectOlderVoters(t.Context(), state)
		return state
	}
	c.MaxNodes = 100
	assert.Empty(t, collect().tree.findings, "without a marker")

	for _, n := range []client.Create{
		{Path: "/team", ACL: append(client.OpenACL(), proto.InheritMarker)},
		{Path: "/team/open", ACL: client.OpenACL()},
	} {
		_, _, err := session.Create(t.Context(), n)
		require.NoError(t, err)
	}
	requireFinding(t, collect(), olderVoter, "which server 3 does not support")
	wait.Until(t, "the metric", func() bool {
		text, _ := fourletter.Ask(t.Context(), c.Dial, addr, "mntr")
		n, _ := fourletter.ParseMonitor(text).Int("zebu_uninherited_znode_count")
		return n == 1
	})

	e.Stop(3)
	wait.Until(t, "only current voters", func() bool {
		older, err := fourletter.OlderVoters(t.Context(), c.Dial, addr)
		return err == nil && len(older) == 0
	})
}
