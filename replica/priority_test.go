package replica_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/replica/internal/extension"
)

// withPriorities gives the first servers these priorities.
func withPriorities(priorities ...int) func(*nodeOptions) {
	return func(o *nodeOptions) {
		if int(o.ID) <= len(priorities) {
			o.Priority = priorities[o.ID-1]
		}
	}
}

// settlingIn3s makes all times of package preference ten times shorter.
func settlingIn3s(o *nodeOptions) { o.SettleTime = 3000 }

func (n *node) isServingLeader() bool { return n.Serving() && n.Leader() == n.id }

func (n *node) wantPriorities(text string) {
	n.cluster.t.Helper()
	summary, _ := n.Priorities()
	assert.Contains(n.cluster.t, summary, text)
	assert.NotContains(n.cluster.t, summary, "leader")
}

func isPriorityPacket(p *proto.QuorumPacket) bool {
	a, err := proto.DecodeAsk(p.Data)
	return p.Type == proto.PacketAsk && err == nil && a.Kind == extension.AskPriority
}

func TestLeaderHandsOverOnceToTheHighestPriority(t *testing.T) {
	e := servingCluster(t, "vvvo", withPriorities(9, 5, 0, 20))
	_, first := e.nodes[3].Epochs()
	e.pass(25_000)
	e.nodes[2].wantPriorities("server 4 has 20, server 1 has 9, server 2 has 5; server 4 does not " +
		"lead: it is not a voter; server 1 does not lead: it must first be in sync for 30 s")
	conns := map[*node]*replica.Conn{}
	for _, n := range e.nodes {
		conns[n] = n.connect()
	}
	e.wantAfter("the move", 3000, 7000, e.nodes[1].isServingLeader)
	e.pass(5000)
	for n, c := range conns {
		n.wantSent("after the move", c, "createSession")
	}
	e.pass(70_000)
	_, last := e.nodes[3].Epochs()
	assert.Equal(t, first+1, last, "the epoch")
}

func TestWithoutPrioritiesNothingIsSent(t *testing.T) {
	e := servingCluster(t, "vvv")
	e.filter = func(_, _ proto.ServerID, p *proto.QuorumPacket) bool {
		return assert.False(t, isPriorityPacket(p), "a packet is about priorities")
	}
	e.electAgain()
	e.pass(5000)
}

func TestObstaclesToAPreferredLeader(t *testing.T) {
	for why, cause := range map[string]func(*cluster){
		"it is down": func(e *cluster) { e.nodes[1].frozen = true },
		"a disk or data problem": func(e *cluster) {
			e.nodes[1].do(func() { e.nodes[1].SetLowOnSpace(true) })
		},
		"it receives no heartbeats from server 2": func(e *cluster) { cutBetween(e.meshCut, 1, 2) },
		"server 2 has a slow disk": func(e *cluster) {
			for range 2 {
				e.nodes[2].hangDisk()
				e.pass(1200)
				e.nodes[2].repairDisk()
			}
		},
		"server 2 lags": func(e *cluster) {
			e.filter = func(from, _ proto.ServerID, p *proto.QuorumPacket) bool {
				return from != 2 || !isPriorityPacket(p)
			}
		},
	} {
		e := servingCluster(t, "vvv", withPriorities(9))
		e.pass(5000)
		cause(e)
		e.pass(40_000)
		e.wantNoEnd(3)
		e.nodes[3].wantPriorities(why)
	}
	e := servingCluster(t, "vvv", withPriorities(9), withoutHeartbeats(2))
	e.pass(40_000)
	e.wantNoEnd(3)
	e.nodes[1].wantPriorities("server 2 would close its clients' connections")
}

func TestOperatorOutranksPrioritiesForAnHour(t *testing.T) {
	e := servingCluster(t, "vvv", withPriorities(0, 0, 9), settlingIn3s)
	e.nodes[3].call(replica.Call{Transfer: &replica.Transfer{To: 1}})
	e.pass(10_000)
	e.nodes[2].wantPriorities("an operator transferred")
	e.wantAfter("the return", 349_000, 353_000, e.nodes[3].isServingLeader)
}

func TestServerThatKeepsFailingLeadsEverMoreRarely(t *testing.T) {
	e := servingCluster(t, "vvv", withPriorities(9), settlingIn3s)
	for wait := proto.Millis(3000); wait <= 96_000; wait *= 2 {
		e.wantAfter("the move", wait-2000, wait+5000, e.nodes[1].isServingLeader)
		e.electAgain()
	}
}

func TestStoppingLeaderPrefersTheHigherPriority(t *testing.T) {
	for isSlow, want := range map[bool]proto.ServerID{false: 1, true: 4} {
		e := servingCluster(t, "vvvvv", withPriorities(5, 0, 0, 0, 9))
		e.pass(3000)
		e.nodes[1].frozen = isSlow
		e.nodes[5].do(func() { e.nodes[5].AvoidLeading(replica.Stopping, true) })
		e.await(400, e.nodes[5].hasEnded)
		require.True(t, e.nodes[5].hasEnded(), "the role has ended")
		e.pass(40_000)
		assert.Equal(t, want, e.leader().id)
	}
}

func TestMoveBackToTheHighestPriorityEndsThePause(t *testing.T) {
	e := servingCluster(t, "vvv", withPriorities(0, 0, 9), settlingIn3s)
	for _, to := range []proto.ServerID{1, 3} {
		e.leader().call(replica.Call{Transfer: &replica.Transfer{To: to}})
		e.pass(5000)
	}
	e.electAgain()
	e.wantAfter("the return", 0, 8000, e.nodes[3].isServingLeader)
}
