package replica_test

import (
	"io"
	"testing"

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
		wantEqual(t, "HasWholeLog while it follows", n.HasWholeLog(), false)
		e.nodes[2].frozen, e.nodes[3].frozen = true, true
		n.breakLink(3)
		wantEqual(t, "HasWholeLog in an election", n.HasWholeLog(), written)

		n.o.disk.Lost = true
		damaged := replica.NewMember(n.o.MemberOptions, n.r, n.o.disk)
		wantEqual(t, "HasWholeLog with a damaged history", damaged.HasWholeLog(), false)
	}
}

func TestMemberKnowsWhenMajorityIsDown(t *testing.T) {
	n := stoppedCluster(t, "vvv").add(1)
	vote := func(from proto.ServerID, z proto.Zxid) func() {
		return func() {
			v := proto.Notification{State: proto.Looking, Leader: 1, Zxid: z}
			wantEqual(t, "error", n.HandleNotification(from, &v), nil)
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
		wantEqual(t, "MajorityIsDown when "+step.what, n.MajorityIsDown(), step.want)
	}
}

func TestMemberDoesNotWaitForVoterThatRefuses(t *testing.T) {
	e := servingCluster(t, "vvv", withoutHeartbeats(1, 2, 3))
	a, b := e.nodes[1], e.nodes[2]
	e.nodes[3].frozen = true
	a.breakLink(3)
	b.breakLink(3)
	wantEqual(t, "state while server 3 may still vote", b.State(), proto.Looking)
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
			n.do(func() { e.must(n.HandleNotification(from, &v)) })
		}
		vote(1, 3, 1)
		vote(2, 3, 1)
		wantEqual(t, "state after all votes", n.State(), proto.Leading)
		e.pass(200)
		vote(1, c.leader, c.round)
		wantEqual(t, "role has ended after "+name, n.hasEnded(), c.givesUp)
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
			wantEqual(t, "Abstains during the delay", n.lastHeartbeat(2).Abstains, true)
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
		wantEqual(t, "client closed without a leader", n.hasClosed(c), false)
		e.add(2)
		e.add(3)
		e.pass(3 * tickTime)
		e.wantLeader(3, 1, 2, 3)
		wantEqual(t, "ReadOnly with a leader", n.ReadOnly(), false)
		wantEqual(t, "client closed with a leader", n.hasClosed(c), true)
	}
}

func TestMemberWithoutStateServesNoReads(t *testing.T) {
	e := stoppedCluster(t, "vvv", func(o *nodeOptions) { o.ReadOnly, o.disk.Lost = true, true })
	n := e.add(1)
	e.pass(2 * tickTime)
	wantEqual(t, "ReadOnly", n.ReadOnly(), false)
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
	wantEqual(t, "packets after a link to another server", len(n.sent), 0)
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
	wantEqual(t, "asks without an oracle", stoppedCluster(t, "vv").add(1).AsksOracle(), false)
	wantEqual(t, "asks as one of three",
		stoppedCluster(t, "vvv", oracle).add(1).AsksOracle(), false)

	e := stoppedCluster(t, "vv", oracle)
	n := e.add(1)
	e.settle()
	wantEqual(t, "asks as one of two", n.AsksOracle(), true)
	n.do(func() { n.SetOracleAnswer(false) })
	e.pass(tickTime/2 - 1)
	n.do(func() { wantEqual(t, "asks again too early", n.AsksOracle(), false) })
	e.pass(1)
	n.do(func() { wantEqual(t, "asks again after half a tick", n.AsksOracle(), true) })
	wantEqual(t, "state after a refusal", n.State(), proto.Looking)
	n.do(func() { n.SetOracleAnswer(true) })
	e.wantAfter("serves alone", 0, 500, n.Serving)

	follower := e.add(2)
	follower.SetOracleAnswer(false)
	e.wantAfter("the other one joins", 0, 200, follower.Serving)
	wantEqual(t, "the follower asks", follower.AsksOracle(), false)
	wantEqual(t, "asks with a follower", n.AsksOracle(), false)
	follower.frozen = true
	n.do(func() {
		n.LinkDown(2, io.EOF)
		wantEqual(t, "asks at once without the follower", n.AsksOracle(), true)
		n.SetOracleAnswer(true)
	})
	e.pass(900)
	e.wantNoEnd(1)
	n.wantAnswer(n.call(replica.Call{Kind: replica.ReadIndex}), nil)
}

func TestMemberNeedsNewAnswerOfOracleInEachElection(t *testing.T) {
	e := stoppedCluster(t, "vv", func(o *nodeOptions) { o.Oracle = true })
	n := e.add(1)
	n.do(func() { n.SetOracleAnswer(true) })
	e.wantAfter("serves alone", 0, 500, n.Serving)
	n.do(func() { n.SetOracleAnswer(false) })
	e.wantAfter("the role ends", 0, 6*tickTime, n.hasEnded)
	e.pass(tickTime)
	wantEqual(t, "state without a new answer", n.State(), proto.Looking)
	wantEqual(t, "roles", len(n.ends), 1)
}

func TestMemberDoesNotVoteAgainForUnreachableLeader(t *testing.T) {
	e := stoppedCluster(t, "vvv")
	cutBetween(e.linkCut, 3, 1, 2)
	a, b := e.add(1), e.add(2)
	e.add(3)
	e.settle()
	wantEqual(t, "leader", a.Leader(), 3)
	a.post(func() { a.Unreachable(3, io.EOF) })
	b.do(func() { b.Unreachable(3, io.EOF) })
	wantEqual(t, "reason", a.ends[0], io.EOF)
	e.wantAfter("serves", 0, 700, a.Serving)
	e.wantLeader(2, 1, 2)
}

func TestMemberStandsBackIfItHearsNoQuorum(t *testing.T) {
	e := servingCluster(t, "vvv")
	n := e.nodes[1]
	e.nodes[2].frozen, e.nodes[3].frozen = true, true
	e.await(6*tickTime, n.hasEnded)
	e.pass(tickTime)
	wantEqual(t, "has an obstacle", n.Obstacle().Exists(), true)
	wantEqual(t, "StandsBack", n.lastHeartbeat(2).StandsBack, true)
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
		wantEqual(t, "epochs", [2]proto.Epoch{accepted, current}, want)
		n.diskHangs = false
		n.write() // only the writes so far
		n.diskHangs = true
	}
	n.repairDisk()
	accepted, current := n.Epochs()
	wantEqual(t, "epochs in service", [2]proto.Epoch{accepted, current}, [2]proto.Epoch{5, 5})
}
