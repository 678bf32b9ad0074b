package zab

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
	"zebu/quorum"
)

func TestLeaderGoesThroughItsStages(t *testing.T) {
	p := newPlayedLeader(t, LeaderOptions{}, 1, 2, 3)
	l := p.leader
	now := proto.Millis(0)
	step := func(when string, stage Stage, wake proto.Millis) {
		t.Helper()
		assert.Equal(t, stage, l.Stage(), when+": stage")
		assert.True(t, l.NeedsOwnDisk(), when+": needs its disk")
		assert.Equal(t, wake, p.Ready().Wake, when+": next tick")
		assert.ErrorIs(t, l.Propose(Proposal{Txn: txn(newEpoch + 1)}), ErrEnded, when+": proposal")
		l.Sync(1)
		l.Send(2, packet(proto.PacketRevalidate, 0))
		r := p.Ready()
		assert.Equal(t, 0, len(r.Deliver)+len(r.Messages), when+": answers")
		now += 10
		p.Tick(now)
	}
	step("at the start", Discovery, initTime)
	p.hello(2, 0)
	step("with a quorum", Discovery, 10+initTime)
	p.ackEpoch(2, oldLast)
	step("before it has stored the epoch", Discovery, 10+initTime)
	l.DiskWriteDone(AcceptEpoch)
	step("when it is accepted", Synchronization, 30+pingTime)
	p.ack(newEpoch, 2)
	p.hello(3, 0)
	p.ackEpoch(3, oldLast)
	p.ack(newEpoch, 3)
	step("before its own write", Synchronization, 30+pingTime)
	assert.False(t, l.ConfirmedBy(2), "confirmed before it serves")
	l.DiskWriteDone(EnterEpoch)
	assert.Equal(t, Broadcast, l.Stage(), "stage")
	assert.Equal(t, 50+pingTime, p.Ready().Wake, "next tick")
	assert.False(t, l.NeedsOwnDisk(), "needs its disk with two followers")
	p.LinkDown(3)
	assert.True(t, l.NeedsOwnDisk(), "needs its disk with one")
}

func TestLeaderThatHasEndedDoesNothing(t *testing.T) {
	for want, end := range map[error]func(l *Leader){
		ErrResigned:  (*Leader).Resign,
		ErrDiskHangs: func(l *Leader) { l.Leave(ErrDiskHangs) },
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
		assert.ErrorIs(t, p.Ready().Ended, want, "reason")

		p.ack(p.last, 2, 3)
		p.answerPing(2, 3)
		p.LinkUp(8)
		p.BatchSent(7)
		p.Congested(2)
		p.LogQueryResult(q, LogAnswer{})
		l.Ping(2)
		l.Sync(1)
		l.Send(2, packet(proto.PacketRevalidate, 0))
		p.Tick(2 * initTime)
		r := p.Ready()
		assert.Equal(t, "", summary(r), "summary")
		assert.Empty(t, r.Deliver, "deliveries")
		assert.Zero(t, r.Wake, "next tick")
		assert.Equal(t, 4, p.LearnerCounts().Learners, "learners")
		assert.False(t, l.ConfirmedBy(2), "confirmed by a follower")
		l.Synced(p.last)
		assert.Equal(t, []Delivery{{Kind: Replay, Txn: txn(p.last)}}, p.Ready().Deliver,
			"late write")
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
	p.leader.DiskWriteDone(AcceptEpoch)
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
		assert.Empty(t, p.Ready().Writes, "writes after an observer's info")
		p.hello(2, 0)
		p.leader.DiskWriteDone(AcceptEpoch)
		p.ackEpoch(6, oldLast)
		p.ackEpoch(2, -1)
		assert.Equal(t, Discovery, p.leader.Stage(), "stage without a voter's history")
		p.connect(2, 0)
		p.leader.DiskWriteDone(EnterEpoch)
		p.ack(newEpoch, 6)
		assert.Equal(t, e != 0, p.Ready().Serving, "serves with the observer")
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
		assert.Equal(t, c.want, p.dropped(), name)
	}
}

func TestFirstProposalMustBeOfTheEpoch(t *testing.T) {
	for z, want := range map[proto.Zxid]bool{
		newEpoch:     false,
		3<<32 | 1:    false,
		newEpoch + 9: true,
	} {
		l := servingLeader(t, LeaderOptions{LastCounter: 9}).leader
		assert.Equal(t, want, l.Propose(Proposal{Txn: txn(z)}) == nil, "accepts "+zx(z))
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
		assert.Equal(t, !c.want, p.leader.ConfirmedBy(2), name+": confirms")
		p.Tick(2 * pingTime)
		assert.Equal(t, c.want, p.Ready().Ended != nil, name+": ended")
	}
}

func TestWhichQuestionsConfirmTheLeader(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 4)
	p.join(3)
	p.LinkDown(2)
	for id, want := range map[proto.ServerID]bool{2: false, 3: false, 4: true, 5: false} {
		assert.Equal(t, want, p.leader.ConfirmedBy(id), "confirmed")
	}
	p.propose(1, 2, 3)
	assert.False(t, p.leader.ConfirmedBy(4), "confirmed without the next quorum")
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
	assert.Equal(t, 2, p.LearnerCounts().PendingSyncs, "pending")
	p.join(3)
	assert.Equal(t, 1, p.LearnerCounts().PendingSyncs, "pending after a new link")
	p.leader.Synced(p.last)
	p.ack(p.last, 2)
	p.expect("commit", ">2 COMMIT 2:1, >3 COMMIT 2:1, >2 SYNC")
	assert.Equal(t, 0, p.LearnerCounts().PendingSyncs, "pending after the commit")
}

func TestAcknowledgementsMayWaitBehindALargePacket(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2)
	p.propose()
	p.Tick(syncTime - 1)
	p.Receiving(2)
	p.Tick(syncTime + 6*pingTime)
	r := p.Ready()
	assert.Empty(t, r.Drop, "closed links")
	assert.ErrorIs(t, r.Ended, nil, "end")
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
		assert.Equal(t, c.refused, len(r.Drop) == 1, name+": closed links")
		assert.Equal(t, !c.refused, len(r.Messages) > 0, name+": sends")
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
		assert.ErrorIs(t, l.Propose(Proposal{Txn: txn(z), Config: c.config}), nil, name)
		committed, lastSeen := l.Configs()
		assert.Equal(t, []proto.Zxid{1, z}, []proto.Zxid{committed.Version, lastSeen.Version},
			"versions")
		p.last++
		p.propose()
		l.Synced(z + 1)
		p.ack(z, 3)
		p.ack(z+1, 3)
		p.ack(z, 2)
		assert.Equal(t, c.want, p.Ready().Deliver[0].Leader, name)
		p.ack(z+1, 2)
		assert.Equal(t, c.want == 1, len(p.Ready().Deliver) == 1, name+": still commits")
	}
}

func TestOracleLetsALeaderContinueAtOnce(t *testing.T) {
	l := newPlayedLeader(t, LeaderOptions{Oracle: true}, 1, 2).leader
	for _, kind := range []WriteKind{AcceptEpoch, EnterEpoch} {
		assert.Empty(t, l.Ready().Writes, "writes before the answer")
		l.SetOracleAnswer(true)
		assert.Equal(t, []Write{{Kind: kind, Epoch: 2}}, l.Ready().Writes, "writes")
		l.SetOracleAnswer(false)
		l.DiskWriteDone(kind)
	}
	assert.False(t, l.Ready().Serving, "serves before the answer")
	l.SetOracleAnswer(true)
	assert.True(t, l.Ready().Serving, "serves")
	l.SetOracleAnswer(false)
	ticket := l.Confirm()
	assert.Zero(t, l.Ready().Confirmed, "confirmed before the answer")
	l.SetOracleAnswer(true)
	assert.Equal(t, ticket, l.Ready().Confirmed, "confirmed")
	l.Resign()
	assert.False(t, l.AsksOracle(), "asks after the end")
}

func TestEarlierGrantNeedsAnOracle(t *testing.T) {
	for _, oracle := range []bool{false, true} {
		l := newPlayedLeader(t, LeaderOptions{Oracle: oracle, Granted: true}, 1, 2).leader
		assert.Equal(t, oracle, len(l.Ready().Writes) == 1, "chooses an epoch alone")
	}
}

func TestOracleMattersOnlyWithoutAFollower(t *testing.T) {
	p := servingLeader(t, LeaderOptions{Oracle: true}, 2)
	l := p.leader
	p.join(6)
	assert.False(t, l.AsksOracle(), "asks with a follower")
	l.SetOracleAnswer(true)
	p.connect(2, 0)
	assert.True(t, l.AsksOracle(), "asks while it synchronises")
	p.commit(1)
	assert.Empty(t, p.Ready().Deliver, "commits before the answer")
	l.SetOracleAnswer(true)
	p.join(7)
	p.commit(1)
	assert.Len(t, p.Ready().Deliver, 1, "commits after an observer has joined")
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
		p.leader.DiskWriteDone(AcceptEpoch)
		p.ackEpoch(2, oldLast)
		if c.wrote {
			p.leader.DiskWriteDone(EnterEpoch)
		}
		p.Tick(initTime - 1)
		p.connect(6, 0)
		p.Receiving(2)
		c.change(p)
		assert.ErrorIs(t, p.Ready().Ended, nil, name+": before the limit")
		p.Tick(initTime)
		r := p.Ready()
		assert.Equal(t, c.ends, r.Ended != nil, name+": ends")
		if !c.ends {
			assert.Equal(t, initTime-1+pingTime, r.Wake, name+": next tick")
			assert.Equal(t, "", summary(r), name+": between pings")
		}
	}
}

func TestLeaderWaitsForTheOraclesAnswer(t *testing.T) {
	p := servingLeader(t, LeaderOptions{Oracle: true}, 2)
	p.LinkDown(2)
	p.Tick(2 * pingTime)
	assert.ErrorIs(t, p.Ready().Ended, nil, "without an answer")
	p.leader.SetOracleAnswer(false)
	p.Tick(4 * pingTime)
	assert.ErrorIs(t, p.Ready().Ended, ErrNoQuorum, "when it denies")
}

func TestGrantDoesNotReplaceTheLeadersDisk(t *testing.T) {
	p := servingLeader(t, LeaderOptions{Oracle: true}, 2)
	p.LinkDown(2)
	p.propose()
	p.leader.SetOracleAnswer(true)
	assert.Empty(t, p.Ready().Deliver, "commits before the write")
	p.leader.Synced(p.last)
	assert.Len(t, p.Ready().Deliver, 1, "commits after it")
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
		assert.Equal(t, c.want, committed.Version, "committed version")
		assert.Equal(t, c.want, lastSeen.Version, "last seen version")
		assert.Equal(t, c.committed, o.Committed.Version, "version in the caller's configuration")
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
		assert.Nil(t, p.dropped(), "dropped before the limit")
		p.Tick(limit)
		assert.Equal(t, serverIDs{2}, p.dropped(), "dropped at the limit")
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
		assert.Equal(t, "end", summary(r), "summary")
		assert.Empty(t, r.Deliver, "deliveries")
	}
}

func TestOnlyAnswersToNewPingsConfirmTheLeader(t *testing.T) {
	p := servingLeader(t, LeaderOptions{}, 2, 6)
	p.connect(2, 0)
	ticket := p.leader.Confirm()
	p.Tick(pingTime)
	p.answerPing(6)
	assert.Zero(t, p.Ready().Confirmed, "confirmed by an observer, or without an answer")
	p.ack(newEpoch, 2)
	p.leader.Ping(2)
	p.leader.Ping(2)
	p.answerPing(2)
	assert.Equal(t, ticket, p.Ready().Confirmed, "confirmed by the first answer")
}
