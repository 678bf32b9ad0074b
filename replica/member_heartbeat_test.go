package replica_test

import (
	"fmt"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

func TestMemberKeepsLeaderIfOnlyElectionConnectionsFail(t *testing.T) {
	e := servingCluster(t, "vvv")
	cutBetween(e.meshCut, 3, 1, 2)
	e.pass(3 * tickTime)
	e.wantNoEnd(1, 2, 3)
}

func TestMemberPingsOnlyFollowersWithHeartbeatsOften(t *testing.T) {
	e := servingCluster(t, "vvv", withoutHeartbeats(1))
	leader := e.nodes[3]
	leader.sent, leader.notifications = nil, nil
	e.pass(tickTime)
	assert.Equal(t, 2, leader.count(proto.PacketPing, 1), "pings without heartbeats")
	if got := leader.count(proto.PacketPing, 2); got < 10 || got > 12 {
		t.Errorf("got %d pings in a tick, want 10 to 12", got)
	}
	assert.Len(t, leader.heartbeats(2), 20, "heartbeats in a tick")
	assert.Empty(t, e.nodes[1].heartbeats(3), "heartbeats of the plain server")
	assert.Zero(t, leader.ConnectLimit(1), "ConnectLimit without heartbeats")
	assert.EqualValues(t, 1500, leader.ConnectLimit(2), "ConnectLimit with heartbeats")
}

func TestMemberReplacesSilentLeader(t *testing.T) {
	e := servingCluster(t, "vvvo")
	e.nodes[3].frozen = true
	n := e.nodes[1]
	e.wantAfter("leaves the leader", 500, 500, n.hasEnded)
	assert.True(t, n.IsUnresponsive(3), "Silent(3)")
	assert.False(t, n.IsUnresponsive(2), "Silent(2)")
	e.wantLeader(2, 1, 2)
	assert.Equal(t, proto.Leadership{Leader: 3, Epoch: 1}, n.lastHeartbeat(2).Ended, "Ended")
	e.wantAfter("the observer follows", 0, 200, func() bool { return e.nodes[4].Leader() == 2 })
}

func TestMemberStopsLeadingWithoutQuorum(t *testing.T) {
	t.Run("silent followers, with read-only mode", func(t *testing.T) {
		e := servingCluster(t, "vvvvv", func(o *nodeOptions) { o.ReadOnly = true })
		for id := range proto.ServerID(3) {
			e.nodes[id+1].frozen = true
		}
		leader := e.nodes[5]
		e.wantAfter("the role ends", 500, 500, leader.hasEnded)
		leader.wantEnd("it has contact only with servers 4,5")
		assert.Equal(t, proto.Leadership{Leader: 5, Epoch: 1}, leader.lastHeartbeat(4).Ended,
			"Ended")
	})
	t.Run("voters that do not join", func(t *testing.T) {
		e := stoppedCluster(t, "vv")
		cutBetween(e.linkCut, 1, 2)
		other, leader := e.add(1), e.add(2)
		e.pass(1000)
		e.wantNoEnd(1, 2) // the other one says that it follows
		other.DelayElection(5000)
		other.do(func() { other.LinkDown(2, io.EOF) })
		e.wantAfter("the role ends", 400, 500, leader.hasEnded)
		leader.wantEnd("it is followed only by server 2")
	})
	t.Run("a follower without heartbeats counts", func(t *testing.T) {
		e := servingCluster(t, "vvv", withoutHeartbeats(1))
		e.nodes[1].frozen, e.nodes[2].frozen = true, true
		e.pass(2 * tickTime)
		e.wantNoEnd(3)
	})
}

func TestMemberLeavesLeaderWhoseLinksAreDead(t *testing.T) {
	e := servingCluster(t, "vvv")
	cutBetween(e.linkCut, 3, 1, 2)
	n := e.nodes[1]
	e.wantAfter("leaves the leader", 1300, 1500, n.hasEnded)
	e.wantAfter("the leader gives up", 0, 0, e.nodes[3].hasEnded)
	e.wantAfter("serves again", 0, 300, n.Serving)
	e.wantLeader(2, 1, 2)
	assert.Equal(t, "[3]", fmt.Sprint(n.lastHeartbeat(3).Unreachable), "Unreachable afterwards")
	assert.Empty(t, e.nodes[2].lastHeartbeat(3).Unreachable, "for the leader that it tries to join")
}

func TestMemberDoesNotLeaveLeaderOnItsOwnFinding(t *testing.T) {
	for name, meshToo := range map[string]bool{"the link": false, "all connections": true} {
		e := servingCluster(t, "vvv")
		cutBetween(e.linkCut, 1, 3)
		if meshToo {
			cutBetween(e.meshCut, 1, 3)
		}
		n := e.nodes[1]
		e.pass(1000)
		assert.False(t, n.MasterSilent(3), name+": MasterSilent after 1 s")
		e.pass(1000)
		assert.Equal(t, meshToo, n.MasterSilent(3), name+": MasterSilent after 2 s")
		assert.Equal(t, "[3]", fmt.Sprint(n.lastHeartbeat(2).Unreachable), name+": Unreachable")
		e.wantNoEnd(1, 2, 3)
	}
}

func TestMemberTakesOtherSignsOfLifeForPings(t *testing.T) {
	for name, sign := range map[string]func(n *node){
		"a part of a packet": func(n *node) { n.LinkActive(3) },
		"waiting packets":    func(n *node) { n.PacketsWaiting() },
		"a busy leader's repeated heartbeat": func(n *node) {
			h := n.cluster.nodes[3].lastHeartbeat(n.id)
			n.HandleHeartbeat(3, &h)
		},
	} {
		t.Run(name, func(t *testing.T) {
			e := servingCluster(t, "vvv")
			cutBetween(e.linkCut, 1, 3)
			n := e.nodes[1]
			for range 10 {
				e.pass(300)
				n.do(func() { sign(n) })
			}
			assert.Equal(t, "[]", fmt.Sprint(n.lastHeartbeat(2).Unreachable), "Unreachable")
		})
	}
}

func TestMemberBelievesOnlyVotersThatLeadershipHasEnded(t *testing.T) {
	current := proto.Leadership{Leader: 3, Epoch: 1}
	for _, c := range []struct {
		name     string
		from, to proto.ServerID
		ended    proto.Leadership
		want     string
	}{
		{"a voter tells a follower", 2, 1, current, "the leader stepped down"},
		{"a voter tells the leader", 2, 3, current, "a quorum cannot reach this server"},
		{"an observer", 4, 1, current, ""},
		{"its own id", 1, 1, current, ""},
		{"another leadership", 2, 1, proto.Leadership{Leader: 2, Epoch: 7}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := servingCluster(t, "vvvo")
			e.pass(30)
			n, h := e.nodes[c.to], e.nodes[2].lastHeartbeat(c.to)
			h.Ended = c.ended
			n.do(func() { n.HandleHeartbeat(c.from, &h) })
			if c.want != "" {
				n.wantEnd(c.want)
				return
			}
			e.wantNoEnd(1, 2, 3, 4)
			assert.Equal(t, proto.Leadership{}, n.lastHeartbeat(3).Ended, "Ended")
		})
	}
}

func TestMemberGivesUpElectedServerThatDoesNotLead(t *testing.T) {
	elect := func(t *testing.T) (*cluster, *node) {
		e := stoppedCluster(t, "vvv")
		cutBetween(e.linkCut, 1, 3)
		n := e.add(1)
		e.add(2)
		e.add(3)
		e.settle()
		return e, n
	}
	t.Run("it is silent", func(t *testing.T) {
		e, n := elect(t)
		cutBetween(e.meshCut, 1, 3)
		e.wantAfter("gives up", 500, 500, n.hasEnded)
		n.wantEnd("the elected server is unresponsive")
	})
	t.Run("it says that it looks for a leader", func(t *testing.T) {
		e, n := elect(t)
		cutBetween(e.meshCut, 1, 3)
		h := proto.Heartbeat{Report: proto.Report{State: proto.Looking, Leader: proto.NoServer}}
		for range 5 {
			e.wantNoEnd(1)
			h.SentAt += 100
			n.do(func() { n.HandleHeartbeat(3, &h) })
			e.pass(100)
		}
		n.wantEnd("the leader stepped down")
	})
}

func TestMemberReportsItsStateAtOnce(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	n.connect()
	want := proto.Report{State: proto.Following, Leader: 3, Serving: true, Epoch: 1}
	assert.Equal(t, want, n.lastHeartbeat(2).Report, "report in service")

	e.pass(30)
	n.diskHangs = true
	e.nodes[3].connect()
	e.meshCut[route{2, 1}], e.meshCut[route{3, 1}] = true, true
	n.breakLink(3)
	want = proto.Report{State: proto.Looking, Leader: proto.NoServer, Epoch: 1}
	assert.Equal(t, want, n.lastHeartbeat(2).Report, "report at the end of the role")
	e.wantAfter("abstains while its writes take long", 100, 200,
		func() bool { return n.lastHeartbeat(2).Abstains })

	n.repairDisk()
	want.Zxid = e.nodes[3].r.Applied()
	assert.Equal(t, want, n.lastHeartbeat(2).Report, "report in the election")
}

func TestMemberSleepsWhenItIsTheOnlyOne(t *testing.T) {
	e := servingCluster(t, "v")
	if got := e.nodes[1].wake - e.now; e.nodes[1].wake != 0 && got < tickTime/2 {
		t.Errorf("got a sleep of %d ms, want half a tick or more", got)
	}
}

// A server stands back for a newer history whose server stands back too. So two servers would wait
// for each other for ever, if one described the history that it gives up.
func TestMemberThatTakesAnOfferReportsNoHistory(t *testing.T) {
	e := stoppedCluster(t, "vvvvv", func(o *nodeOptions) {
		o.disk.Lost, o.disk.AcceptedEpoch, o.disk.CurrentEpoch = true, 6, 6
	})
	n := e.add(1)
	e.pass(100)
	require.EqualValues(t, 6, n.lastHeartbeat(2).Epoch, "the epoch before the offer")
	origin := proto.MakeZxid(1007, 1)
	v := proto.Notification{State: proto.Looking, Leader: 2, Zxid: origin, Heartbeats: true}
	v.History = proto.SenderHistory{Exists: true, Origin: origin}
	v.Recovery = proto.SenderRecovery{Exists: true, Offers: true, Pending: true}
	n.do(func() { require.NoError(t, n.HandleNotification(2, &v)) })
	e.pass(200)
	require.Equal(t, origin, n.Recovery().Joins, "the history that it joins")
	assert.Zero(t, n.lastHeartbeat(2).Epoch, "the epoch afterwards")
}
