package replica_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica/internal/extension"
)

func (e *cluster) leader() *node {
	for _, id := range e.ids() {
		if n := e.nodes[id]; !n.frozen && n.Serving() && n.Leader() == id {
			return n
		}
	}
	require.FailNow(e.t, "got no leader, want one")
	return nil
}

// electAgain has the leader replaced. The next one has served for a tick afterwards.
func (e *cluster) electAgain() {
	old := e.leader()
	old.pause(tickTime)
	e.pass(500)
	require.NotEqual(e.t, old.id, e.leader().id, "the leader")
}

// timeUntilExpiry elects leaders until there is no session, and returns for how long they served.
func (e *cluster) timeUntilExpiry(limit proto.Millis) (served proto.Millis) {
	for ; served < limit && e.leader().r.Sessions().Len() > 0; served += tickTime {
		e.electAgain()
	}
	return served
}

func TestElectionsDoNotKeepASilentSessionAlive(t *testing.T) {
	for _, kinds := range []string{"vvv", "vvvvv"} {
		e := servingCluster(t, kinds)
		e.nodes[1].connect() // its connection stays open, as if the client's machine were gone
		served := e.timeUntilExpiry(90_000)
		assert.Greater(t, served, proto.Millis(30_000), kinds)
		assert.LessOrEqual(t, served, proto.Millis(40_000), kinds)
	}
}

func TestResumedSessionBeginsAgain(t *testing.T) {
	for _, atLeader := range []bool{false, true} {
		e := servingCluster(t, "vvv")
		id := e.nodes[1].connect().Session
		e.timeUntilExpiry(24_000)
		e.pass(1000)
		n := e.leader()
		if !atLeader {
			n = e.nodes[n.id%3+1]
		}
		release := e.holdPings()
		c := n.resumeSession(id)
		n.wantSent("before a quorum has the removal", c)
		release()
		n.wantSent("after that", c, "createSession")
		assert.Greater(t, e.timeUntilExpiry(90_000), proto.Millis(30_000), "at the leader: %t", atLeader)
	}
}

func TestLeaseOfAnIdleSessionWaitsForAQuorum(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	c := n.connect()
	e.electAgain()
	e.pass(11_000)
	require.NotEqual(t, n.id, e.leader().id, "the leader")
	release := e.holdPings()
	n.do(func() { n.r.Touch(c, e.now) })
	assert.False(t, n.r.MayAnswer(c, e.now), "there is a lease before the removal is confirmed")
	release()
	assert.True(t, n.r.MayAnswer(c, e.now), "there is a lease after that")
}

func TestFollowerForgetsItsOldListWhenItServes(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	c := n.connect()
	e.timeUntilExpiry(24_000)
	// The next leader gets no lists, and so sends none. It renews the session.
	e.filter = func(_, _ proto.ServerID, p *proto.QuorumPacket) bool {
		a, err := proto.DecodeAsk(p.Data)
		return p.Type != proto.PacketAsk || err != nil || a.Kind != extension.AskOldIdleList
	}
	e.electAgain()
	n.do(func() { n.r.Touch(c, e.now) })
	require.True(t, n.r.MayAnswer(c, e.now), "there is a lease")
	e.filter = nil
	assert.Greater(t, e.timeUntilExpiry(90_000), proto.Millis(30_000))
}

func TestSessionsKeepFullTimeoutsWithoutTheListsOfAQuorum(t *testing.T) {
	e := servingCluster(t, "vvv")
	e.nodes[1].connect()
	e.filter = func(_, _ proto.ServerID, p *proto.QuorumPacket) bool {
		if a, err := proto.DecodeAsk(p.Data); p.Type == proto.PacketAsk && err == nil {
			if a.Kind == extension.AskOldIdleList { // as from a server that has restarted
				*p = extension.AskPacket(proto.Ask{Kind: a.Kind})
			}
		}
		return true
	}
	assert.EqualValues(t, 60_000, e.timeUntilExpiry(60_000))
}

func TestTimeWithoutALeaderIsNoIdleTime(t *testing.T) {
	e := servingCluster(t, "vvv")
	e.nodes[1].connect()
	e.timeUntilExpiry(10_000)
	for _, cut := range []map[route]bool{e.meshCut, e.linkCut} {
		cutBetween(cut, 1, 2, 3)
		cutBetween(cut, 2, 3)
	}
	e.pass(120_000)
	clear(e.meshCut)
	clear(e.linkCut)
	e.pass(tickTime)
	assert.InDelta(t, 24_000, int64(e.timeUntilExpiry(90_000)), 6000)
}

func TestIdleTimesFromBeforeAReconfigurationDoNotCount(t *testing.T) {
	e := servingCluster(t, "vvvv")
	e.nodes[2].connect()
	e.timeUntilExpiry(20_000)
	require.NotEqual(t, proto.ServerID(1), e.leader().id, "the leader")
	e.leader().reconfigure("", "1")
	e.nodes[1].frozen = true
	assert.Greater(t, e.timeUntilExpiry(90_000), proto.Millis(30_000))
}

// The last leader may already have rounded the timeout up to a tick.
func TestIdleSessionEndsWithoutWaitingForATick(t *testing.T) {
	for offset := proto.Millis(0); offset < tickTime; offset += 500 {
		e := servingCluster(t, "vvv")
		e.nodes[1].connect()
		e.pass(28_000 + offset)
		e.leader().frozen = true
		sessionsAfter := func(d proto.Millis) int {
			e.pass(d)
			e.leader().do(e.leader().Tick) // a server calls it four times a tick
			return e.leader().r.Sessions().Len()
		}
		assert.Equal(t, 1, sessionsAfter(30_800), "during the lease, offset %d", offset)
		assert.Zero(t, sessionsAfter(700), "after the lease, offset %d", offset)
	}
}

func TestHeldEventsDoNotKeepASilentSessionAlive(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	silent := n.connect()
	n.submit(silent, proto.OpAddWatch, &proto.AddWatchRequest{Path: "/"})
	for range 3 {
		e.pass(26_000) // the lease is too old for an event
		n.request(n.connect(), proto.OpSetData)
		e.electAgain()
	}
	_, exists := e.leader().r.Sessions().Timeout(silent.Session)
	assert.False(t, exists, "the session exists after more than twice its timeout")
}
