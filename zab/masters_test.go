package zab

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

// These tests are for what a leader and an observer master both do.

func TestFaultyLearnerLosesItsLink(t *testing.T) {
	info := func(i proto.LearnerInfo) proto.QuorumPacket {
		return packet(proto.PacketObserverInfo, 0, i.Append(nil)...)
	}
	const version = proto.QuorumProtocolVersion
	steps := []proto.QuorumPacket{
		infoPacket(6, 0),
		packet(proto.PacketAckEpoch, oldLast, 0, 0, 0, 1),
		packet(proto.PacketAck, newEpoch),
	}
	for name, c := range map[string]struct {
		steps  int
		packet proto.QuorumPacket
	}{
		"short info": {0, packet(proto.PacketObserverInfo, 0, 1)},
		"another id": {0, infoPacket(7, 0)},
		"old protocol": {
			0, info(proto.LearnerInfo{ServerID: 6, ProtocolVersion: version - 1}),
		},
		"early ACKEPOCH":    {0, steps[1]},
		"second info":       {1, steps[0]},
		"early ACK":         {1, steps[2]},
		"second ACKEPOCH":   {2, steps[1]},
		"early PING":        {2, packet(proto.PacketPing, 0)},
		"early REVALIDATE":  {2, packet(proto.PacketRevalidate, 0)},
		"unagreed PROGRESS": {2, packet(proto.PacketProgress, 0)},
		"a leader's packet": {3, packet(proto.PacketCommit, newEpoch+1)},
		"unasked TRANSFER":  {3, packet(proto.PacketTransfer, 0)},
		"late info":         {3, steps[0]},
		"newer configuration": {0, info(proto.LearnerInfo{
			ServerID:        6,
			ProtocolVersion: version,
			ConfigVersion:   2,
		})},
	} {
		options := LeaderOptions{Extensions: proto.ExtProgress}
		forBothMasters(t, options, func(t *testing.T, p *played) {
			p.LinkUp(6)
			for _, step := range steps[:c.steps] {
				p.Recv(6, step)
			}
			p.Recv(6, c.packet)
			p.Recv(6, c.packet)
			p.expect(name, "drop 6")
			assert.Equal(t, 0, p.LearnerCounts().Learners, name+": learners")
		})
	}
}

func TestProgressNeedsBothSidesAndAHistory(t *testing.T) {
	for _, e := range []proto.Extensions{0, proto.ExtProgress} {
		forBothMasters(t, LeaderOptions{Extensions: e}, func(t *testing.T, p *played) {
			p.hello(6, proto.ExtProgress)
			assert.Equal(t, e, proto.PacketExtensions(&p.Ready().Messages[0].Packet), "extensions")
			p.Recv(6, packet(proto.PacketProgress, 0))
			p.expect("before the history", "drop 6")
			p.connect(6, proto.ExtProgress)
			p.Recv(6, packet(proto.PacketProgress, 0))
			assert.Equal(t, e == 0, p.dropped() != nil, "dropped after it")
		})
	}
}

func TestReportsAboutUnknownLearnersAreIgnored(t *testing.T) {
	forBothMasters(t, LeaderOptions{SendWindow: txnSize}, func(t *testing.T, p *played) {
		p.BatchSent(6)
		p.Congested(6)
		p.Receiving(6)
		p.LinkDown(6)
		p.LogQueryResult(LogQuery{ID: 6}, LogAnswer{})
		p.expect("afterwards", "")
	})
}

func TestNewLinkGetsNothingOfTheOldOne(t *testing.T) {
	forBothMasters(t, LeaderOptions{LogSync: true}, func(t *testing.T, p *played) {
		for _, id := range (serverIDs{6, 7}) {
			p.hello(id, 0)
			p.ackEpoch(id, 1)
		}
		p.LinkUp(6)
		r := p.Ready()
		assert.Equal(t, ">7 LEADERINFO 2:0", summary(r), "messages")
		assert.Equal(t, []LogQuery{{7, 1, oldLast - 2}}, r.Queries, "queries")
		assert.Equal(t, 2, p.LearnerCounts().Learners, "learners")
		p.answerPing(6, 7)
		p.LinkUp(6)
		p.expect("after a link was replaced that was to be closed", "drop 7")
	})
}

func TestOnlyTheAwaitedLogAnswerCounts(t *testing.T) {
	forBothMasters(t, LeaderOptions{LogSync: true}, func(t *testing.T, p *played) {
		assert.EqualValues(t, 3*txnSize, p.BytesInMemory(), "bytes in memory")
		p.hello(6, 0)
		p.ackEpoch(6, 5)
		q := p.Ready().Queries[0]
		p.LogQueryResult(LogQuery{6, 4, q.Max}, LogAnswer{})
		p.expect("answer for an older link", "")
		p.LogQueryResult(q, LogAnswer{})
		p.expect("answer", ">6 SNAP 2:0, >6 NEWLEADER 2:0")
		p.LogQueryResult(q, LogAnswer{})
		p.expect("second answer", "")
	})
}

func TestObserversTakeTurnsToSynchronise(t *testing.T) {
	o := LeaderOptions{LogSync: true, MaxSnapSyncs: 1, MaxDiffSyncs: 1}
	forBothMasters(t, o, func(t *testing.T, p *played) {
		fromLog := LogAnswer{Prev: 5, Next: 6, Through: oldLast - 2}
		try := func(id proto.ServerID, a LogAnswer) {
			p.hello(id, 0)
			p.ackEpoch(id, 5)
			p.LogQueryResult(LogQuery{id, 5, oldLast - 2}, a)
		}
		try(6, fromLog)
		try(7, LogAnswer{})
		assert.Nil(t, p.dropped(), "dropped within the limits")
		try(8, fromLog)
		p.expect("second one from the log", "drop 8")
		try(8, LogAnswer{})
		p.expect("second snapshot", "drop 8")
		p.ack(newEpoch, 6, 7)
		try(8, fromLog)
		try(9, LogAnswer{})
		assert.Nil(t, p.dropped(), "dropped when the others are done")
	})
}

func TestLogIsKeptForLearnersThatNeedIt(t *testing.T) {
	o := LeaderOptions{SendWindow: txnSize, LogSync: true}
	forBothMasters(t, o, func(t *testing.T, p *played) {
		p.hello(6, 0)
		p.expectNeededLog("before its history is known", 0)
		p.connect(6, 0)
		p.expectNeededLog("before UPTODATE", newEpoch)
		for id, last := range map[proto.ServerID]proto.Zxid{7: 5, 8: 9} {
			p.hello(id, 0)
			p.ackEpoch(id, last)
		}
		p.expectNeededLog("with several learners", 5)
		p.LinkDown(7)
		p.LinkDown(8)
		p.ack(newEpoch, 6)
		p.expectNeededLog("after UPTODATE", 0)

		p.commit(1)
		p.Congested(6)
		p.commit(3)
		p.expectNeededLog("with a backlog", newEpoch+1)
		p.Ready()
		p.BatchSent(6)
		p.expect("first round", ">6 log 2:2..2:4")
		p.commit(1)
		p.BatchSent(6)
		p.expectNeededLog("while the last round is sent", newEpoch+4)
		p.Congested(6)
		p.expectNeededLog("congested during that round", newEpoch+4)
		p.Ready()
		p.BatchSent(6)
		p.expect("with an empty backlog", "")
		p.expectNeededLog("when it has caught up", 0)
	})
}

func TestLearnerCatchesUpInRounds(t *testing.T) {
	o := LeaderOptions{SendWindow: txnSize, Extensions: proto.ExtProgress}
	forBothMasters(t, o, func(t *testing.T, p *played) {
		p.connect(6, proto.ExtProgress)
		p.commit(4)
		p.Congested(6)
		p.expect("within the window", ">6 INFORM 2:1")
		p.ack(newEpoch, 6)
		p.expect("first round", ">6 log 2:2..2:4")
		assert.Equal(t, LearnerCounts{Learners: 1}, p.LearnerCounts(), "counts while it catches up")
		p.commit(1)
		p.BatchSent(6)
		p.Recv(6, packet(proto.PacketProgress, newEpoch+3))
		p.expect("before it has logged the round", "")
		p.Recv(6, packet(proto.PacketProgress, newEpoch+4))
		p.expect("last round", ">6 log 2:5..2:5, >6 UPTODATE")
		p.ack(newEpoch, 6)
		p.expect("after the answer to UPTODATE", "")
		p.BatchSent(6)

		p.Congested(6)
		p.Congested(6)
		assert.Len(t, p.Ready().Messages, 1, "messages when it is congested")
		p.commit(3)
		p.LimitBacklogs(0)
		assert.Equal(t, 1, p.LearnerCounts().SyncedObservers, "counts when it serves")
		p.BatchSent(6)
		p.commit(1)
		p.BatchSent(6)
		p.expect("rounds without PROGRESS", ">6 log 2:6..2:8, >6 log 2:9..2:9")
	})
}

func TestWithoutAWindowNoLearnerFallsBehind(t *testing.T) {
	forBothMasters(t, LeaderOptions{}, func(_ *testing.T, p *played) {
		p.join(6)
		p.Congested(6)
		p.commit(1)
		p.expect("after a commit", ">6 INFORM 2:1")
	})
}

func TestBacklogIsLimited(t *testing.T) {
	forBothMasters(t, LeaderOptions{SendWindow: txnSize}, func(t *testing.T, p *played) {
		p.connect(6, 0)
		p.connect(7, 0)
		p.commit(3)
		p.connect(8, 0)
		p.LimitBacklogs(2 * txnSize)
		assert.Nil(t, p.dropped(), "dropped at the limit")
		p.LimitBacklogs(2*txnSize - 1)
		assert.Equal(t, serverIDs{7, 6}, p.dropped(), "dropped above it")
	})
}

func TestWhichRoundIsTheLast(t *testing.T) {
	for _, c := range []struct {
		bytes, previous int64
		took            proto.Millis
		want            bool
	}{
		{100, 0, 0, true},
		{101, 0, 0, false},
		{200, 400, 2 * pingTime, true},
		{200, 400, 2*pingTime + 1, false},
		{400, 400, syncTime / 2, true},
		{400, 400, syncTime/2 + 1, false},
	} {
		b := backlog{bytes: c.bytes, roundBytes: c.previous, roundStart: 7}
		h := localHistory{window: 100, timing: &playedTiming, now: 7 + c.took}
		assert.Equal(t, c.want, b.isShort(&h), "%+v", c)
	}
}

func TestWhenASilentLearnerIsDropped(t *testing.T) {
	const at = 700
	for name, c := range map[string]struct {
		then func(p *played)
		want proto.Millis
	}{
		"new link":         {func(p *played) { p.LinkUp(6) }, at + initTime},
		"nothing happens":  {func(*played) {}, initTime},
		"part of a packet": {func(p *played) { p.Receiving(6) }, at + initTime},
		"history sent":     {func(p *played) { p.BatchSent(6) }, at + initTime},
		"up to date":       {func(p *played) { p.ack(newEpoch, 6) }, at + syncTime},
	} {
		forBothMasters(t, LeaderOptions{SendWindow: txnSize}, func(t *testing.T, p *played) {
			p.connect(6, 0)
			p.Tick(at)
			p.Tick(1) // time does not go back
			c.then(p)
			p.Tick(c.want - 1)
			assert.Nil(t, p.dropped(), name+": dropped before the limit")
			p.Tick(c.want)
			assert.Equal(t, serverIDs{6}, p.dropped(), name+": dropped at the limit")
		})
	}
}

func TestLearnerMayBeSilentWhileItIsSentASnapshot(t *testing.T) {
	for _, window := range []int{0, txnSize} {
		o := LeaderOptions{SendWindow: window, LogSync: true}
		forBothMasters(t, o, func(t *testing.T, p *played) {
			p.hello(6, 0)
			p.Tick(700)
			p.ackEpoch(6, 5)
			p.Tick(700 + initTime/2 - 1)
			p.expect("while the log is read", ">6 LEADERINFO 2:0")
			p.Tick(700 + initTime/2)
			p.expect("when that takes too long", ">6 SNAP 2:0, >6 NEWLEADER 2:0")
			p.Tick(3 * initTime)
			assert.Nil(t, p.dropped(), "dropped")
		})
	}
}

func TestObserverThatAnswersPingsStays(t *testing.T) {
	forBothMasters(t, LeaderOptions{}, func(t *testing.T, p *played) {
		p.connect(6, 0)
		p.Tick(pingTime) // it does not answer this one
		p.ack(newEpoch, 6)
		assert.Equal(t, 2*pingTime, p.Ready().Wake, "next tick")
		for now := 2 * pingTime; now < 3*syncTime; now += pingTime {
			p.Tick(now - 1)
			p.expect("between pings", "")
			p.Tick(now)
			p.expect("at a ping", ">6 PING 2:0")
			p.answerPing(6)
		}
	})
}

func TestHistoryIsOneBatch(t *testing.T) {
	for _, window := range []int{0, txnSize} {
		o := LeaderOptions{SendWindow: window, LogSync: true}
		forBothMasters(t, o, func(t *testing.T, p *played) {
			for _, last := range []proto.Zxid{oldLast, 5} {
				p.hello(6, 0)
				p.ackEpoch(6, last)
				q := LogQuery{6, last, oldLast - 2}
				p.LogQueryResult(q, LogAnswer{Prev: 5, Next: 6, Through: q.Max})
				m := p.Ready().Messages
				assert.Equal(t, proto.PacketDiff, m[1].Packet.Type, "mode")
				assert.Equal(t, window != 0, m[len(m)-1].EndsBatch, "NEWLEADER ends a batch")
			}
		})
	}
}

func TestOnlyLearnersThatServeAreCongested(t *testing.T) {
	forBothMasters(t, LeaderOptions{SendWindow: txnSize}, func(_ *testing.T, p *played) {
		p.connect(6, 0)
		p.Congested(6)
		p.commit(1)
		p.expect("within the window", ">6 INFORM 2:1")
	})
}

func TestLearnerWithALaterEpochIsNotKeptWaiting(t *testing.T) {
	forBothMasters(t, LeaderOptions{}, func(_ *testing.T, p *played) {
		p.commit(1)
		p.hello(6, 0)
		p.Ready()
		p.ackEpoch(6, 3<<32|1)
		p.expect("history", ">6 TRUNC 2:1, >6 NEWLEADER 2:0")
	})
}

func TestForcedSnapshots(t *testing.T) {
	forBothMasters(t, LeaderOptions{SnapSync: true}, func(_ *testing.T, p *played) {
		p.hello(6, 0)
		p.ackEpoch(6, oldLast)
		p.expect("history", ">6 LEADERINFO 2:0, >6 SNAP 2:0, >6 NEWLEADER 2:0")
	})
}

// While the log is searched, the committed log moves on from 1:1 to 1:2.
func TestLogOnDiskMustReachTheCommittedLog(t *testing.T) {
	answer := func(prev, next, through proto.Zxid) LogAnswer {
		return LogAnswer{Prev: prev, Next: next, Through: through}
	}
	const first = oldLast - 2
	for name, c := range map[string]struct {
		answer LogAnswer
		logged proto.Zxid
		want   proto.PacketType
	}{
		"it is durable":       {answer(5, 6, first), first + 1, proto.PacketDiff},
		"it is not durable":   {answer(5, 6, first), first, proto.PacketSnap},
		"it has a gap":        {answer(5, 6, 7), oldLast, proto.PacketSnap},
		"it begins too late":  {answer(0, 6, first), oldLast, proto.PacketSnap},
		"it has nothing more": {answer(5, 0, first), oldLast, proto.PacketSnap},
	} {
		p := playedMaster(t, LeaderOptions{LogSync: true})
		p.hello(6, 0)
		p.ackEpoch(6, 5)
		q := p.Ready().Queries[0]
		p.master.cache.limit = 3 * txnSize
		p.commit(1)
		p.master.Logged(c.logged)
		p.LogQueryResult(q, c.answer)
		assert.Equal(t, c.want, p.Ready().Messages[0].Packet.Type, name)
	}
}

func TestBacklogWaitsForNewLeaderToBeAcknowledged(t *testing.T) {
	forBothMasters(t, LeaderOptions{SendWindow: txnSize}, func(_ *testing.T, p *played) {
		p.hello(6, 0)
		p.ackEpoch(6, oldLast)
		p.commit(2)
		p.Ready()
		p.BatchSent(6)
		p.expect("when the history has been sent", "")
		p.ack(newEpoch, 6)
		p.expect("when it is acknowledged", ">6 log 2:2..2:2, >6 UPTODATE")
	})
}

func TestBacklogComesFromMemoryOnlyUntilItIsDurable(t *testing.T) {
	p := playedMaster(t, LeaderOptions{SendWindow: txnSize})
	p.join(6)
	p.Congested(6)
	for z := newEpoch + 1; z <= newEpoch+4; z++ {
		p.master.Logged(z - 1)
		d := Delivery{Txn: txn(z), Activate: z == newEpoch+2, Leader: 2}
		assert.ErrorIs(t, p.master.Committed(&d), nil, "commit")
	}
	p.Ready()
	p.BatchSent(6)
	activation := text(inform(&Delivery{Txn: txn(newEpoch + 2), Activate: true, Leader: 2}))
	p.expect("round", ">6 log 2:1..2:1, >6 "+activation+", >6 log 2:3..2:3, >6 INFORM 2:4")
}

func TestObserverThatIsFarBehindIsDropped(t *testing.T) {
	forBothMasters(t, LeaderOptions{}, func(t *testing.T, p *played) {
		p.join(6)
		p.Tick(pingTime)
		p.Tick(pingTime + 1)
		p.Tick(pingTime + syncTime - 1001)
		p.Receiving(6)
		p.Tick(pingTime + syncTime)
		assert.Nil(t, p.dropped(), "dropped before the limit")
		p.Tick(pingTime + syncTime + 1)
		assert.Equal(t, []Drop{{6, ErrFarBehind}}, p.Ready().Drop, "closed links")
	})
}

// The first transaction of an epoch may have any counter.
func TestLearnerIsTruncatedToTheCommittedLog(t *testing.T) {
	h := localHistory{log: oldLog(), applied: newEpoch + 9}
	h.log.add(txn(h.applied))
	plan, _, _ := h.plan(&peer{last: newEpoch + 5})
	assert.Equal(t, syncPlan{proto.PacketTrunc, oldLast}, plan, "plan")
}

// A report of progress may cross the report that the link is congested.
func TestRoundWaitsUntilTheLinkHasRoom(t *testing.T) {
	p := playedMaster(t, LeaderOptions{SendWindow: txnSize, Extensions: proto.ExtProgress})
	p.connect(6, proto.ExtProgress)
	p.ack(newEpoch, 6)
	p.Congested(6)
	assert.ErrorIs(t, p.master.Committed(&Delivery{Txn: txn(newEpoch + 1)}), nil, "commit")
	p.Ready()
	p.Recv(6, packet(proto.PacketProgress, newEpoch))
	p.expect("while the link is full", "")
	p.BatchSent(6)
	p.expect("afterwards", ">6 INFORM 2:1")
}
