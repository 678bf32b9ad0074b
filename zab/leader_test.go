package zab

import (
	"math"
	"testing"

	"zebu/proto"
	"zebu/quorum"
)

func TestLeaderGoesThroughItsStages(t *testing.T) {
	p := newPlayedLeader(t, LeaderOptions{}, 1, 2, 3)
	l := p.leader
	now := proto.Millis(0)
	step := func(when string, stage Stage, wake proto.Millis) {
		t.Helper()
		check(t, when+": stage", l.Stage(), stage)
		check(t, when+": needs its disk", l.NeedsOwnDisk(), true)
		check(t, when+": next tick", p.Ready().Wake, wake)
		checkError(t, when+": proposal", l.Propose(Proposal{Txn: txn(newEpoch + 1)}), ErrEnded)
		l.Sync(1)
		l.Send(2, packet(proto.PacketRevalidate, 0))
		r := p.Ready()
		check(t, when+": answers", len(r.Deliver)+len(r.Messages), 0)
		now += 10
		p.Tick(now)
	}
	step("at the start", Discovery, initTime)
	p.hello(2, 0)
	step("with a quorum", Discovery, 10+initTime)
	p.ackEpoch(2, oldLast)
	step("before it has stored the epoch", Discovery, 10+initTime)
	l.Wrote(AcceptEpoch)
	step("when it is accepted", Synchronization, 30+pingTime)
	p.ack(newEpoch, 2)
	p.hello(3, 0)
	p.ackEpoch(3, oldLast)
	p.ack(newEpoch, 3)
	step("before its own write", Synchronization, 30+pingTime)
	check(t, "confirmed before it serves", l.ConfirmedBy(2), false)
	l.Wrote(EnterEpoch)
	check(t, "stage", l.Stage(), Broadcast)
	check(t, "next tick", p.Ready().Wake, 50+pingTime)
	check(t, "needs its disk with two followers", l.NeedsOwnDisk(), false)
	p.LinkDown(3)
	check(t, "needs its disk with one", l.NeedsOwnDisk(), true)
}

func TestLeaderThatHasEndedDoesNothing(t *testing.T) {
	for want, end := range map[error]func(l *Leader){
		ErrResigned:  (*Leader).Resign,
		ErrDiskHangs: (*Leader).ResignForDisk,
		ErrLinkDown:  func(l *Leader) { l.Leave(ErrLinkDown) },
	} {
		p := servingLeader(t, LeaderOptions{SendWindow: txnSize, LogSync: true}, 2, 3)
		l := p.leader
		p.join(7)
		p.Congested(7)
		p.commit(1, 2, 3)
		p.propose()
		p.hello(6, 0)
		p.ackEpoch(6, 5)
		q := p.Ready().Queries[0]
		l.Confirm()
		p.Ready()
		end(l)
		l.Leave(ErrSilence)
		checkError(t, "reason", p.Ready().Ended, want)

		p.ack(p.last, 2, 3)
		p.answerPing(2, 3)
		p.LinkUp(8)
		p.Sent(7)
		p.Congested(2)
		p.LogAnswer(q, LogAnswer{})
		l.Ping(2)
		l.Sync(1)
		l.Send(2, packet(proto.PacketRevalidate, 0))
		p.Tick(2 * initTime)
		r := p.Ready()
		check(t, "summary", summary(r), "")
		check(t, "deliveries", len(r.Deliver), 0)
		check(t, "next tick", r.Wake, 0)
		check(t, "learners", p.LearnerCounts().Learners, 4)
		check(t, "confirmed by a follower", l.ConfirmedBy(2), false)
		l.Synced(p.last)
		check(t, "late write", p.Ready().Deliver, []Delivery{{Kind: Replay, Txn: txn(p.last)}})
	}
}

func TestLeaderRefusesFaultyDiscovery(t *testing.T) {
	p := newPlayedLeader(t, LeaderOptions{}, 1, 2, 3)
	info := infoPacket(2, 0)
	info.Zxid = proto.MakeZxid(math.MaxInt32, 0)
	p.LinkUp(2)
	p.Recv(2, info)
	p.expect("after the last epoch", "drop 2")
	p.hello(2, 0)
	p.leader.Wrote(AcceptEpoch)
	p.Recv(2, packet(proto.PacketAckEpoch, oldLast, 1))
	p.expect("after a short ACKEPOCH", "drop 2")
	p.connect(2, 0)
	p.ack(newEpoch, 2)
	p.Recv(2, packet(proto.PacketRequest, 0))
	p.expect("after a request before UPTODATE", "drop 2")
}

func TestWhoCountsForTheStartOfAnEpoch(t *testing.T) {
	for _, e := range []proto.Extensions{0, proto.ExtDurable} {
		p := newPlayedLeader(t, LeaderOptions{}, 1, 2, 6)
		p.hello(6, e)
		check(t, "writes after an observer's info", len(p.Ready().Writes), 0)
		p.hello(2, 0)
		p.leader.Wrote(AcceptEpoch)
		p.ackEpoch(6, oldLast)
		p.ackEpoch(2, -1)
		check(t, "stage without a voter's history", p.leader.Stage(), Discovery)
		p.connect(2, 0)
		p.leader.Wrote(EnterEpoch)
		p.ack(newEpoch, 6)
		check(t, "serves with the observer", p.Ready().Serving, e != 0)
	}
}

func TestWrongAcknowledgementsCloseTheLink(t *testing.T) {
	for name, c := range map[string]struct {
		proposals int
		acks      []proto.Zxid
		want      serverIDs
	}{
		"nothing proposed": {0, []proto.Zxid{1}, serverIDs{2}},
		"not proposed":     {1, []proto.Zxid{1, 2}, serverIDs{2}},
		"one is skipped":   {2, []proto.Zxid{2}, serverIDs{2}},
		"repeated":         {2, []proto.Zxid{1, 1, 0, 2}, nil},
	} {
		p := servingLeader(t, LeaderOptions{}, 2, 3)
		for range c.proposals {
			p.propose()
		}
		for _, counter := range c.acks {
			p.ack(newEpoch+counter, 2)
		}
		check(t, name, p.dropped(), c.want)
	}
}

func TestFirstProposalMustBeOfTheEpoch(t *testing.T) {
	for z, want := range map[proto.Zxid]bool{
		newEpoch:     false,
		3<<32 | 1:    false,
		newEpoch + 9: true,
	} {
		l := servingLeader(t, LeaderOptions{LastCounter: 9}).leader
		check(t, "accepts "+zx(z), l.Propose(Proposal{Txn: txn(z)}) == nil, want)
	}
}

// A voter that returns as an observer, or has no history yet, does not keep a leader alive.
func TestOnlySynchronisedFollowersKeepALeader(t *testing.T) {
	for name, c := range map[string]struct {
		kind         proto.PacketType
		synced, want bool
	}{
		"follower":             {proto.PacketFollowerInfo, true, false},
		"follower not in sync": {proto.PacketFollowerInfo, false, true},
		"observer":             {proto.PacketObserverInfo, true, true},
	} {
		p := servingLeader(t, LeaderOptions{}, 2)
		p.LinkUp(2)
		p.Recv(2, packet(c.kind, 0, infoPacket(2, 0).Data...))
		p.ackEpoch(2, oldLast)
		if c.synced {
			p.ack(newEpoch, 2)
		}
		check(t, name+": confirms", p.leader.ConfirmedBy(2), !c.want)
		p.Tick(2 * pingTime)
		check(t, name+": ended", p.Ready().Ended != nil, c.want)
	}
}

func TestWhichQuestionsConfirmTheLeader(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 4)
	p.join(3)
	p.LinkDown(2)
	for id, want := range map[proto.ServerID]bool{2: false, 3: false, 4: true, 5: false} {
		check(t, "confirmed", p.leader.ConfirmedBy(id), want)
	}
	p.propose(1, 2, 3)
	check(t, "confirmed without the next quorum", p.leader.ConfirmedBy(4), false)
}

func TestLeaderSendsOnlyToLearnersThatCanAnswer(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2)
	p.join(6)
	p.connect(3, 0)
	p.hello(4, 0)
	p.Ready()
	all := serverIDs{2, 3, 4, 5, 6}
	for _, id := range all {
		p.leader.Ping(id)
	}
	p.expect("pings", ">2 PING 2:0")
	p.leader.Confirm()
	p.leader.Confirm()
	p.expect("confirmation", ">2 PING 2:0")
	for _, id := range all {
		p.leader.Send(id, packet(proto.PacketRevalidate, 0))
	}
	p.leader.Sync(5)
	p.expect("answers", ">2 REVALIDATE, >3 REVALIDATE, >6 REVALIDATE")
}

func TestPendingSyncsEndWithTheirLink(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 3)
	p.propose()
	p.leader.Sync(2)
	p.leader.Sync(3)
	check(t, "pending", p.LearnerCounts().PendingSyncs, 2)
	p.join(3)
	check(t, "pending after a new link", p.LearnerCounts().PendingSyncs, 1)
	p.leader.Synced(p.last)
	p.ack(p.last, 2)
	p.expect("commit", ">2 COMMIT 2:1, >3 COMMIT 2:1, >2 SYNC")
	check(t, "pending after the commit", p.LearnerCounts().PendingSyncs, 0)
}

func TestAcknowledgementsMayWaitBehindALargePacket(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2)
	p.propose()
	p.Tick(syncTime - 1)
	p.Receiving(2)
	p.Tick(syncTime + 6*pingTime)
	r := p.Ready()
	check(t, "closed links", len(r.Drop), 0)
	checkError(t, "end", r.Ended, nil)
}

func TestSnapshotDoesNotReplaceKeysThatCannotBeCompared(t *testing.T) {
	for name, c := range map[string]struct {
		leader, learner proto.Extensions
		last            proto.Zxid
		refused         bool
	}{
		"the keys differ":  {proto.ExtKeysDiffer, 0, 5, true},
		"they do not":      {0, 0, 5, false},
		"it compares them": {proto.ExtKeysDiffer, proto.ExtCompare, 5, false},
		"no snapshot":      {proto.ExtKeysDiffer, 0, oldLast, false},
	} {
		p := servingLeader(t, LeaderOptions{})
		p.leader.SetExtensions(c.leader)
		p.hello(6, c.learner)
		p.ackEpoch(6, c.last)
		r := p.Ready()
		check(t, name+": closed links", len(r.Drop) == 1, c.refused)
		check(t, name+": sends", len(r.Messages) > 0, !c.refused)
	}
}

func TestWhoLeadsAfterAReconfiguration(t *testing.T) {
	const z = newEpoch + 1
	edited := func(edit func(a *quorum.PeerAddr)) *quorum.Config {
		c := testConfig(serverIDs{1, 2, 3, 4}, nil, z)
		edit(&c.Members[0].Addrs[0])
		return c
	}
	withoutWeight := weightless(t, 3, z)
	withoutWeight.Members[0].Addrs[0].Quorum++
	for name, c := range map[string]struct {
		config *quorum.Config
		want   proto.ServerID
	}{
		"new election port":    {edited(func(a *quorum.PeerAddr) { a.Election++ }), 1},
		"new quorum port":      {edited(func(a *quorum.PeerAddr) { a.Quorum++ }), 3},
		"new host":             {edited(func(a *quorum.PeerAddr) { a.Host = "new" }), 3},
		"it will observe":      {testConfig(serverIDs{2, 3}, serverIDs{1}, z), 3},
		"the best is removed":  {testConfig(serverIDs{2}, nil, z), 2},
		"the best observes":    {testConfig(serverIDs{2}, serverIDs{3}, z), 2},
		"the best has no vote": {withoutWeight, 2},
	} {
		p := servingLeader(t, LeaderOptions{Reconfig: true}, 2, 3, 4)
		l := p.leader
		checkError(t, name, l.Propose(Proposal{Txn: txn(z), Config: c.config}), nil)
		committed, lastSeen := l.Configs()
		check(t, "versions", []proto.Zxid{committed.Version, lastSeen.Version}, []proto.Zxid{1, z})
		p.last++
		p.propose()
		l.Synced(z + 1)
		p.ack(z, 3)
		p.ack(z+1, 3)
		p.ack(z, 2)
		check(t, name, p.Ready().Deliver[0].Leader, c.want)
		p.ack(z+1, 2)
		check(t, name+": still commits", len(p.Ready().Deliver) == 1, c.want == 1)
	}
}

func TestOracleLetsALeaderContinueAtOnce(t *testing.T) {
	l := newPlayedLeader(t, LeaderOptions{Oracle: true}, 1, 2).leader
	for _, kind := range []WriteKind{AcceptEpoch, EnterEpoch} {
		check(t, "writes before the answer", len(l.Ready().Writes), 0)
		l.SetOracleAnswer(true)
		check(t, "writes", l.Ready().Writes, []Write{{Kind: kind, Epoch: 2}})
		l.SetOracleAnswer(false)
		l.Wrote(kind)
	}
	check(t, "serves before the answer", l.Ready().Serving, false)
	l.SetOracleAnswer(true)
	check(t, "serves", l.Ready().Serving, true)
	l.SetOracleAnswer(false)
	ticket := l.Confirm()
	check(t, "confirmed before the answer", l.Ready().Confirmed, 0)
	l.SetOracleAnswer(true)
	check(t, "confirmed", l.Ready().Confirmed, ticket)
	l.Resign()
	check(t, "asks after the end", l.AsksOracle(), false)
}

func TestEarlierGrantNeedsAnOracle(t *testing.T) {
	for _, oracle := range []bool{false, true} {
		l := newPlayedLeader(t, LeaderOptions{Oracle: oracle, Granted: true}, 1, 2).leader
		check(t, "chooses an epoch alone", len(l.Ready().Writes) == 1, oracle)
	}
}

func TestOracleMattersOnlyWithoutAFollower(t *testing.T) {
	p := servingLeader(t, LeaderOptions{Oracle: true}, 2)
	l := p.leader
	p.join(6)
	check(t, "asks with a follower", l.AsksOracle(), false)
	l.SetOracleAnswer(true)
	p.connect(2, 0)
	check(t, "asks while it synchronises", l.AsksOracle(), true)
	p.commit(1)
	check(t, "commits before the answer", len(p.Ready().Deliver), 0)
	l.SetOracleAnswer(true)
	p.join(7)
	p.commit(1)
	check(t, "commits after an observer has joined", len(p.Ready().Deliver), 1)
}

func TestLookingVoterEndsOnlyTheWaitForEpochs(t *testing.T) {
	p := servingLeader(t, LeaderOptions{EpochWait: 10}, 2, 3)
	p.Tick(11)
	p.leader.Looking(2)
	p.expect("while it serves", "")
}

func TestLeaderWaitsOnlyForAQuorumThatSynchronises(t *testing.T) {
	for name, c := range map[string]struct {
		wrote  bool
		change func(p *played)
		ends   bool
	}{
		"a quorum synchronises": {true, func(*played) {}, false},
		"its own disk hangs":    {false, func(*played) {}, true},
		"a follower returns":    {true, func(p *played) { p.hello(2, 0) }, true},
		"only an observer":      {true, func(p *played) { p.LinkDown(2) }, true},
	} {
		p := newPlayedLeader(t, LeaderOptions{}, 1, 2, 6)
		p.hello(2, 0)
		p.leader.Wrote(AcceptEpoch)
		p.ackEpoch(2, oldLast)
		if c.wrote {
			p.leader.Wrote(EnterEpoch)
		}
		p.Tick(initTime - 1)
		p.connect(6, 0)
		p.Receiving(2)
		c.change(p)
		checkError(t, name+": before the limit", p.Ready().Ended, nil)
		p.Tick(initTime)
		r := p.Ready()
		check(t, name+": ends", r.Ended != nil, c.ends)
		if !c.ends {
			check(t, name+": next tick", r.Wake, initTime-1+pingTime)
			check(t, name+": between pings", summary(r), "")
		}
	}
}

func TestLeaderWaitsForTheOraclesAnswer(t *testing.T) {
	p := servingLeader(t, LeaderOptions{Oracle: true}, 2)
	p.LinkDown(2)
	p.Tick(2 * pingTime)
	checkError(t, "without an answer", p.Ready().Ended, nil)
	p.leader.SetOracleAnswer(false)
	p.Tick(4 * pingTime)
	checkError(t, "when it denies", p.Ready().Ended, ErrNoQuorum)
}

func TestGrantDoesNotReplaceTheLeadersDisk(t *testing.T) {
	p := servingLeader(t, LeaderOptions{Oracle: true}, 2)
	p.LinkDown(2)
	p.propose()
	p.leader.SetOracleAnswer(true)
	check(t, "commits before the write", len(p.Ready().Deliver), 0)
	p.leader.Synced(p.last)
	check(t, "commits after it", len(p.Ready().Deliver), 1)
}

func TestAcknowledgementsOfObserversAreIgnored(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2)
	p.join(6)
	p.ack(newEpoch+5, 6)
	p.expect("afterwards", "")
}

func TestOnlyAnInitialConfigurationGetsTheEpochAsItsVersion(t *testing.T) {
	for _, c := range []struct {
		reconfig                  bool
		committed, lastSeen, want proto.Zxid
	}{
		{true, 0, 0, newEpoch},
		{false, 0, 0, 0},
		{true, 5, 5, 5},
		{true, 0, 5, 5},
	} {
		o := LeaderOptions{Reconfig: c.reconfig}
		o.Committed = testConfig(serverIDs{1}, nil, c.committed)
		o.LastSeen = testConfig(serverIDs{1}, nil, c.lastSeen)
		committed, lastSeen := servingLeader(t, o).leader.Configs()
		check(t, "committed version", committed.Version, c.want)
		check(t, "last seen version", lastSeen.Version, c.want)
		check(t, "version in the caller's configuration", o.Committed.Version, c.committed)
	}
}

// A follower that the quorum needs has initLimit for a proposal, however many pings it answers.
func TestOldestProposalMustBeAcknowledgedInTime(t *testing.T) {
	for acked, limit := range []proto.Millis{initTime, 700 + initTime} {
		p := servingLeader(t, LeaderOptions{}, 2)
		p.propose()
		p.Tick(700)
		p.propose()
		p.ack(newEpoch+proto.Zxid(acked), 2)
		for _, now := range []proto.Millis{limit / 3, limit * 2 / 3, limit - 1} {
			p.Tick(now)
			p.answerPing(2)
		}
		check(t, "dropped before the limit", p.dropped(), nil)
		p.Tick(limit)
		check(t, "dropped at the limit", p.dropped(), serverIDs{2})
	}
}

func TestFollowerThatCatchesUpMayLackProposals(t *testing.T) {
	p := servingLeader(t, LeaderOptions{SendWindow: txnSize}, 2, 3)
	p.connect(3, 0)
	p.commit(2, 2)
	p.propose()
	p.Ready()
	p.leader.Send(3, packet(proto.PacketRevalidate, 0))
	p.expect("answer before UPTODATE", ">3 REVALIDATE")
	p.LinkDown(2)
	p.ack(newEpoch, 3)
	p.expect("last round", ">3 log 2:2..2:2, >3 PROPOSAL 2:3, >3 UPTODATE")
}

// A committed log that does not end with the history must not be passed on (ZOOKEEPER-4925).
func TestLeaderAppliesNothingThatDoesNotFitItsLog(t *testing.T) {
	for _, resigns := range []bool{false, true} {
		p := servingLeader(t, LeaderOptions{})
		p.leader.log.add(txn(newEpoch + 5))
		p.propose()
		if resigns {
			p.leader.Resign()
		}
		p.leader.Synced(p.last)
		r := p.Ready()
		check(t, "summary", summary(r), "end")
		check(t, "deliveries", len(r.Deliver), 0)
	}
}

func TestOnlyAnswersToNewPingsConfirmTheLeader(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 6)
	p.connect(2, 0)
	ticket := p.leader.Confirm()
	p.Tick(pingTime)
	p.answerPing(6)
	check(t, "confirmed by an observer, or without an answer", p.Ready().Confirmed, 0)
	p.ack(newEpoch, 2)
	p.leader.Ping(2)
	p.leader.Ping(2)
	p.answerPing(2)
	check(t, "confirmed by the first answer", p.Ready().Confirmed, ticket)
}
