package replica_test

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/replica"
	"zebu/zab"
)

func TestMemberHasWholeLogOnlyWithoutLeader(t *testing.T) {
	for _, written := range []bool{false, true} {
		e := servingCluster(t, "vvv")
		n := e.nodes[1]
		if written {
			n.connect()
		}
		assert.False(t, n.HasWholeLog(), "HasWholeLog while it follows")
		e.nodes[2].frozen, e.nodes[3].frozen = true, true
		n.breakLink(3)
		assert.Equal(t, written, n.HasWholeLog(), "HasWholeLog in an election")

		n.o.disk.Lost = true
		damaged := replica.NewMember(n.o.MemberOptions, n.r, n.o.disk)
		assert.False(t, damaged.HasWholeLog(), "HasWholeLog with a damaged history")
	}
}

func TestMemberKnowsWhenMajorityIsDown(t *testing.T) {
	n := stoppedCluster(t, "vvv").add(1)
	vote := func(from proto.ServerID, z proto.Zxid) func() {
		return func() {
			v := proto.Notification{State: proto.Looking, Leader: 1, Zxid: z}
			assert.NoError(t, n.HandleNotification(from, &v), "error")
		}
	}
	for _, step := range []struct {
		what  string
		input func()
		want  bool
	}{
		{"the others are silent", func() {}, false},
		{"2 refuses", func() { n.PeerDown(2) }, false},
		{"3 refuses too", func() { n.PeerDown(3) }, true},
		{"3 is connected", func() { n.PeerUp(3) }, false},
		{"3 abstains", vote(3, -1), true},
		{"3 votes", vote(3, 0), false},
	} {
		n.do(step.input)
		assert.Equal(t, step.want, n.MajorityIsDown(), "MajorityIsDown when "+step.what)
	}
}

func TestMemberDoesNotWaitForVoterThatRefuses(t *testing.T) {
	e := servingCluster(t, "vvv", withoutHeartbeats(1, 2, 3))
	a, b := e.nodes[1], e.nodes[2]
	e.nodes[3].frozen = true
	a.breakLink(3)
	b.breakLink(3)
	assert.Equal(t, proto.Looking, b.State(), "state while server 3 may still vote")
	a.do(func() { a.PeerDown(3) })
	b.do(func() { b.PeerDown(3) })
	e.wantLeader(2, 1, 2)
}

// A voter that has missed a vote repeats its own after 200 ms, and joins when it gets the answers.
// If the leader gave up at that moment, each election could end in the same way.
func TestLeaderWaitsForVoterThatStillVotesForIt(t *testing.T) {
	for name, c := range map[string]struct {
		leader  proto.ServerID
		round   proto.Round
		givesUp bool
	}{
		"the same vote":     {3, 1, false},
		"another candidate": {1, 1, true},
		"a later round":     {3, 2, true},
	} {
		e := stoppedCluster(t, "vvv", withoutHeartbeats(1, 2, 3), func(o *nodeOptions) {
			o.EpochWait = 100
		})
		n := e.add(3)
		vote := func(from, leader proto.ServerID, round proto.Round) {
			v := proto.Notification{State: proto.Looking, Leader: leader, Round: round}
			n.do(func() { require.NoError(e.t, n.HandleNotification(from, &v)) })
		}
		vote(1, 3, 1)
		vote(2, 3, 1)
		assert.Equal(t, proto.Leading, n.State(), "state after all votes")
		e.pass(200)
		vote(1, c.leader, c.round)
		assert.Equal(t, c.givesUp, n.hasEnded(), "role has ended after "+name)
	}
}

func TestMemberVotesAgainOnNewConnection(t *testing.T) {
	e := stoppedCluster(t, "vv", withoutHeartbeats(1, 2))
	cutBetween(e.meshCut, 1, 2)
	a, b := e.add(1), e.add(2)
	e.settle()
	clear(e.meshCut)
	a.post(func() { a.PeerUp(2) })
	b.do(func() { b.PeerUp(1) })
	e.wantLeader(2, 1, 2)
}

func TestMemberDelaysOneElection(t *testing.T) {
	for _, fast := range []bool{false, true} {
		e := servingCluster(t, "vvv", func(o *nodeOptions) { o.FastFailover = fast })
		n := e.nodes[1]
		n.DelayElection(730)
		n.breakLink(3)
		if fast {
			assert.True(t, n.lastHeartbeat(2).Abstains, "Abstains during the delay")
		}
		e.wantAfter("serves again", 730, 730, n.Serving)
		n.breakLink(3)
		e.wantAfter("serves after the next election", 0, 0, n.Serving)
	}
}

func TestMemberServesReadsWhenElectionTakesLong(t *testing.T) {
	for tick, want := range map[proto.Millis]proto.Millis{500: 2000, 3100: 3100} {
		e := stoppedCluster(t, "vvv", withoutHeartbeats(1, 2, 3), func(o *nodeOptions) {
			o.ReadOnly, o.Timing.Tick = true, tick
		})
		e.pass(30)
		n := e.add(1)
		e.wantAfter("ReadOnly", want, want, n.ReadOnly)
		c := n.connect()
		assert.False(t, n.hasClosed(c), "client closed without a leader")
		e.add(2)
		e.add(3)
		e.pass(3 * tickTime)
		e.wantLeader(3, 1, 2, 3)
		assert.False(t, n.ReadOnly(), "ReadOnly with a leader")
		assert.True(t, n.hasClosed(c), "client closed with a leader")
	}
}

func TestMemberWithoutStateServesNoReads(t *testing.T) {
	e := stoppedCluster(t, "vvv", func(o *nodeOptions) { o.ReadOnly, o.disk.Lost = true, true })
	n := e.add(1)
	e.pass(2 * tickTime)
	assert.False(t, n.ReadOnly(), "ReadOnly")
}

func TestMemberReportsItsStage(t *testing.T) {
	e := stoppedCluster(t, "vv", withoutHeartbeats(1, 2))
	want := func(when string, n *node, want zab.Stage, wantOK bool) {
		t.Helper()
		if got, ok := n.Stage(); got != want || ok != wantOK {
			t.Errorf("server %d %s: got stage %v, %v; want %v, %v", n.id, when, got, ok, want,
				wantOK)
		}
	}
	a := e.add(1)
	e.settle()
	want("in an election", a, 0, false)
	cutBetween(e.linkCut, 1, 2)
	b := e.add(2)
	e.settle()
	want("without a link", a, zab.Discovery, true)
	want("without a link", b, zab.Discovery, true)
	clear(e.linkCut)
	a.do(e.dial)
	want("in service", a, zab.Broadcast, true)
	want("in service", b, zab.Broadcast, true)
	a.diskHangs = true
	b.connect()
	a.breakLink(2)
	want("before the last write of its role", a, 0, false)
}

func TestMemberGivesUpOnlyTheLinkToItsLeader(t *testing.T) {
	e := stoppedCluster(t, "vvv", withoutHeartbeats(1, 2, 3))
	cutBetween(e.linkCut, 1, 3)
	n := e.add(1)
	e.add(2)
	e.add(3)
	e.settle()
	n.do(func() { n.LinkUp(2) })
	assert.Empty(t, n.sent, "packets after a link to another server")
	n.do(func() { n.LinkDown(2, io.EOF) })
	e.wantNoEnd(1)
	clear(e.linkCut)
	n.do(e.dial)
	n.do(func() { n.LinkDown(2, io.EOF) })
	n.do(func() { n.Recv(2, proto.QuorumPacket{Type: proto.PacketCommit, Zxid: 77}) })
	e.wantNoEnd(1)
	e.wantLeader(3, 1)
}

func TestMemberAsksOracleOnlyWhenAloneOfTwo(t *testing.T) {
	oracle := func(o *nodeOptions) { o.Oracle = true }
	assert.False(t, stoppedCluster(t, "vv").add(1).AsksOracle(), "asks without an oracle")
	assert.False(t, stoppedCluster(t, "vvv", oracle).add(1).AsksOracle(), "asks as one of three")

	e := stoppedCluster(t, "vv", oracle, restarted)
	n := e.add(1)
	e.settle()
	assert.True(t, n.AsksOracle(), "asks as one of two")
	n.do(func() { n.SetOracleAnswer(false) })
	e.pass(tickTime/2 - 1)
	n.do(func() {
		assert.False(t, n.AsksOracle(),
			"asks again too early")
	})
	e.pass(1)
	n.do(func() {
		assert.True(t, n.AsksOracle(),
			"asks again after half a tick")
	})
	assert.Equal(t, proto.Looking, n.State(), "state after a refusal")
	n.do(func() { n.SetOracleAnswer(true) })
	e.wantAfter("serves alone", 0, 500, n.Serving)

	follower := e.add(2)
	follower.SetOracleAnswer(false)
	e.wantAfter("the other one joins", 0, 200, follower.Serving)
	assert.False(t, follower.AsksOracle(), "the follower asks")
	assert.False(t, n.AsksOracle(), "asks with a follower")
	follower.frozen = true
	n.do(func() {
		n.LinkDown(2, io.EOF)
		assert.True(t, n.AsksOracle(), "asks at once without the follower")
		n.SetOracleAnswer(true)
	})
	e.pass(900)
	e.wantNoEnd(1)
	n.wantAnswer(n.call(replica.Call{Kind: replica.ReadIndex}), nil)
}

func TestMemberNeedsNewAnswerOfOracleInEachElection(t *testing.T) {
	e := stoppedCluster(t, "vv", restarted, func(o *nodeOptions) { o.Oracle = true })
	n := e.add(1)
	n.do(func() { n.SetOracleAnswer(true) })
	e.wantAfter("serves alone", 0, 500, n.Serving)
	n.do(func() { n.SetOracleAnswer(false) })
	e.wantAfter("the role ends", 0, 6*tickTime, n.hasEnded)
	e.pass(tickTime)
	assert.Equal(t, proto.Looking, n.State(), "state without a new answer")
	assert.Len(t, n.ends, 1, "roles")
}

func TestMemberDoesNotVoteAgainForUnreachableLeader(t *testing.T) {
	e := stoppedCluster(t, "vvv", restarted)
	cutBetween(e.linkCut, 3, 1, 2)
	a, b := e.add(1), e.add(2)
	e.add(3)
	e.settle()
	assert.EqualValues(t, 3, a.Leader(), "leader")
	a.post(func() { a.Unreachable(3, io.EOF) })
	b.do(func() { b.Unreachable(3, io.EOF) })
	assert.Equal(t, io.EOF, a.ends[0], "reason")
	e.wantAfter("serves", 0, 700, a.Serving)
	e.wantLeader(2, 1, 2)
}

func TestMemberStandsBackIfItHearsNoQuorum(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	e.nodes[2].frozen, e.nodes[3].frozen = true, true
	e.await(6*tickTime, n.hasEnded)
	e.pass(tickTime)
	assert.True(t, n.StandBackReason().Exists(), "has an obstacle")
	assert.True(t, n.lastHeartbeat(2).StandsBack, "StandsBack")
}

func TestMemberReportsEpochOnlyWhenItIsDurable(t *testing.T) {
	e := stoppedCluster(t, "vvv", func(o *nodeOptions) {
		o.disk.AcceptedEpoch, o.disk.CurrentEpoch = 4, 3
	})
	n := e.add(1)
	n.diskHangs = true
	e.add(2)
	e.add(3)
	for _, want := range [][2]proto.Epoch{{4, 3}, {5, 3}} {
		e.settle()
		accepted, current := n.Epochs()
		assert.Equal(t, want, [2]proto.Epoch{accepted, current}, "epochs")
		n.diskHangs = false
		n.write() // only the writes so far
		n.diskHangs = true
	}
	n.repairDisk()
	accepted, current := n.Epochs()
	assert.Equal(t, [2]proto.Epoch{5, 5}, [2]proto.Epoch{accepted, current}, "epochs in service")
}
