package zab

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/proto"
)

// newPlayedLearner returns a learner of server 2 that has sent its first packet.
func newPlayedLearner(o LearnerOptions) *Learner {
	o.ID, o.Leader, o.AcceptedEpoch, o.CurrentEpoch = 1, 2, 1, 1
	o.Last, o.Log, o.Timing = oldLast, oldLog(), playedTiming
	l := NewLearner(o, 0)
	l.Ready()
	return l
}

// syncSteps lead a learner to the point where it serves. The constants count them.
var syncSteps = []func(l *Learner){
	func(l *Learner) {
		data := proto.AppendInt32(nil, proto.QuorumProtocolVersion)
		l.Recv(packet(proto.PacketLeaderInfo, newEpoch, proto.ExtProgress.Append(data)...))
	},
	func(l *Learner) { l.DiskWriteDone(AcceptEpoch) },
	func(l *Learner) { l.Recv(packet(proto.PacketDiff, oldLast)) },
	func(l *Learner) { l.Recv(packet(proto.PacketNewLeader, newEpoch)) },
	func(l *Learner) { l.DiskWriteDone(EnterEpoch) },
	func(l *Learner) { l.Recv(packet(proto.PacketUpToDate, -1)) },
}

const (
	atStart = iota
	afterLeaderInfo
	afterAckEpoch
	afterDiff
	afterNewLeader
	afterAck
	afterUpToDate
)

func learnerAfter(steps int, o LearnerOptions) *Learner {
	l := newPlayedLearner(o)
	for _, step := range syncSteps[:steps] {
		step(l)
	}
	l.Ready()
	return l
}

func TestEmptyLearnerAsksForASnapshotIfTheLeaderMayHaveData(t *testing.T) {
	for leader, want := range map[proto.Extensions]proto.Zxid{
		0:                  0,
		proto.ExtLacksKeys: 0,
		proto.ExtLacksKeys | proto.ExtOnlySessions: oldLast,
	} {
		l := newPlayedLearner(LearnerOptions{Empty: true})
		data := proto.AppendInt32(nil, proto.QuorumProtocolVersion)
		l.Recv(packet(proto.PacketLeaderInfo, newEpoch, leader.Append(data)...))
		l.DiskWriteDone(AcceptEpoch)
		assert.Equal(t, want, l.Ready().Messages[0].Packet.Zxid, "zxid of ACKEPOCH")
	}
}

func TestLearnerGoesThroughItsStages(t *testing.T) {
	l := newPlayedLearner(LearnerOptions{Extensions: proto.ExtProgress})
	for i, want := range []struct {
		stage Stage
		limit proto.Millis
		sent  string
	}{
		{Discovery, 0, ""},
		{Synchronization, initTime, ""},
		{Synchronization, initTime, ">2 PROGRESS 1:3"},
		{Synchronization, 0, ""},
		{Synchronization, syncTime, ">2 PROGRESS 1:3, >2 REQUEST"},
		{Broadcast, syncTime, ">2 PROGRESS 1:3, >2 REQUEST"},
	} {
		now := proto.Millis(100 * (i + 1))
		l.Tick(now)
		l.Tick(1) // time does not go back
		syncSteps[i](l)
		if want.limit != 0 {
			want.limit += now
		}
		assert.Equal(t, want.limit, l.Ready().Wake, "next tick")
		assert.Equal(t, want.stage, l.Stage(), "stage")
		assert.Equal(t, want.stage == Broadcast, l.Serving(), "serves")
		l.Tick(now + 1)
		l.Receiving()
		l.DiskWriteAdvanced()
		l.Send(packet(proto.PacketRequest, 0))
		assert.Equal(t, now+1, l.LastHeard(), "last heard")
		assert.Equal(t, want.sent, summary(l.Ready()), "messages")
	}
	l.Leave(ErrResigned)
	l.LinkDown()
	l.Send(packet(proto.PacketRequest, 0))
	l.Recv(packet(proto.PacketProposal, newEpoch+1))
	r := l.Ready()
	assert.ErrorIs(t, r.Ended, ErrResigned, "reason")
	assert.Equal(t, 0, len(r.Messages)+len(r.Writes), "messages and writes after the end")
	assert.Zero(t, r.Wake, "next tick after the end")
	assert.False(t, l.Serving(), "serves after the end")
	assert.Equal(t, Discovery, newPlayedLearner(LearnerOptions{}).Stage(), "first stage")
}

func TestLearnerWaitsForItsDiskWithoutALimit(t *testing.T) {
	for steps, want := range map[int]error{
		atStart:         ErrSilence,
		afterLeaderInfo: nil,
		afterDiff:       ErrSilence,
		afterNewLeader:  nil,
	} {
		l := learnerAfter(steps, LearnerOptions{})
		l.Tick(initTime - 1)
		assert.ErrorIs(t, l.Ready().Ended, nil, "before the limit")
		l.Tick(initTime)
		assert.ErrorIs(t, l.Ready().Ended, want, "at the limit")
	}
}

func TestFaultyLeaderEndsTheRole(t *testing.T) {
	type packets = []proto.QuorumPacket
	proposal := packet(proto.PacketProposal, newEpoch+1)
	inform := func(n proto.Zxid) proto.QuorumPacket {
		return packet(proto.PacketInform, newEpoch+n)
	}
	for name, c := range map[string]struct {
		steps int
		good  packets
		bad   proto.QuorumPacket
	}{
		"no LEADERINFO":         {atStart, nil, packet(proto.PacketDiff, newEpoch)},
		"before ACKEPOCH":       {afterLeaderInfo, nil, packet(proto.PacketDiff, oldLast)},
		"no mode":               {afterAckEpoch, nil, proposal},
		"TRUNC ahead":           {afterAckEpoch, nil, packet(proto.PacketTrunc, oldLast+1)},
		"early UPTODATE":        {afterDiff, nil, packet(proto.PacketUpToDate, -1)},
		"another NEWLEADER":     {afterDiff, nil, packet(proto.PacketNewLeader, 3<<32)},
		"gap in the history":    {afterDiff, nil, packet(proto.PacketInform, oldLast+2)},
		"second UPTODATE":       {afterUpToDate, nil, packet(proto.PacketUpToDate, -1)},
		"late DIFF":             {afterUpToDate, nil, packet(proto.PacketDiff, oldLast)},
		"COMMIT of nothing":     {afterUpToDate, nil, packet(proto.PacketCommit, newEpoch+1)},
		"INFORM twice":          {afterUpToDate, packets{inform(1)}, inform(1)},
		"INFORM skips a commit": {afterUpToDate, packets{proposal}, inform(2)},
		"short INFORM": {
			afterUpToDate, nil, packet(proto.PacketInformAndActivate, newEpoch+1, 1),
		},
		"short COMMIT": {
			afterUpToDate, packets{proposal}, packet(proto.PacketCommitAndActivate, newEpoch+1, 1),
		},
	} {
		l := learnerAfter(c.steps, LearnerOptions{})
		for _, p := range c.good {
			l.Recv(p)
		}
		assert.ErrorIs(t, l.Ready().Ended, nil, name+": before")
		l.Recv(c.bad)
		r := l.Ready()
		assert.Equal(t, "end", summary(r), name)
		assert.Equal(t, 0, len(r.Writes)+len(r.Deliver), name+": writes and deliveries")
	}
}

func TestFaultyPacketThatHasWaitedEndsTheRole(t *testing.T) {
	l := learnerAfter(afterNewLeader, LearnerOptions{})
	l.Recv(packet(proto.PacketCommit, newEpoch+1))
	l.Recv(packet(proto.PacketUpToDate, -1))
	l.DiskWriteDone(EnterEpoch)
	r := l.Ready()
	assert.ErrorIs(t, r.Ended, errWrongHead, "end")
	assert.False(t, r.Serving, "serves")
}

func TestLearnerPassesOnPacketsOnlyWhenItServes(t *testing.T) {
	for steps, want := range map[int]int{afterDiff: 0, afterAck: 0, afterUpToDate: 1} {
		l := learnerAfter(steps, LearnerOptions{})
		l.Recv(packet(proto.PacketPing, 0))
		l.Receiving()
		r := l.Ready()
		assert.Equal(t, want, len(r.Deliver), "deliveries")
		assert.Equal(t, "", summary(r), "messages without PROGRESS")
	}
}

func TestSnapshotCanBeRequestedUntilLeaderInfo(t *testing.T) {
	for steps, want := range []string{">2 ACKEPOCH none current=-1", ">2 ACKEPOCH 1:3 current=1"} {
		l := learnerAfter(steps, LearnerOptions{})
		l.RequestSnapshot()
		for _, step := range syncSteps[steps:afterAckEpoch] {
			step(l)
		}
		assert.Equal(t, want, summary(l.Ready()), "answer")
		l.Recv(packet(proto.PacketDiff, oldLast))
		assert.Equal(t, steps == atStart, l.Ready().Ended != nil, "refuses DIFF")
	}
}

// loadedLearner returns a learner that has loaded a snapshot at 1:9.
func loadedLearner(o LearnerOptions) *Learner {
	l := learnerAfter(afterAckEpoch, o)
	l.Recv(packet(proto.PacketSnap, oldLast+6))
	l.Tick(2 * initTime)
	l.SnapshotLoaded()
	return l
}

func TestTransactionsInTheSnapshotAreSkipped(t *testing.T) {
	const z = oldLast + 6
	l := loadedLearner(LearnerOptions{})
	repeat := func(when string) {
		t.Helper()
		l.Recv(packet(proto.PacketProposal, z))
		l.Recv(packet(proto.PacketCommit, z))
		l.Recv(packet(proto.PacketInform, z))
		r := l.Ready()
		assert.ErrorIs(t, r.Ended, nil, when)
		assert.Equal(t, 0, len(r.Writes)+len(r.Deliver), when+": writes and deliveries")
	}
	assert.Equal(t, 3*initTime, l.Ready().Wake, "next tick")
	repeat("before NEWLEADER")
	l.Recv(packet(proto.PacketInform, z+1))
	l.Recv(packet(proto.PacketNewLeader, newEpoch, []byte("config")...))
	assert.Equal(t, []Write{
		{Kind: SaveConfig, Config: []byte("config")},
		{Kind: InstallSnapshot, Zxid: z + 1},
	}, l.Ready().Writes, "writes")
	l.DiskWriteDone(InstallSnapshot)
	assert.Equal(t, []Txn{{Zxid: z + 1}}, l.o.Log.all(), "committed log")
	l.DiskWriteDone(EnterEpoch)
	l.Ready()
	repeat("after NEWLEADER")
}

func TestProgressOfTheDiskKeepsALearnerWaiting(t *testing.T) {
	l := learnerAfter(afterAckEpoch, LearnerOptions{Extensions: proto.ExtProgress})
	l.Recv(packet(proto.PacketTrunc, oldLast-1))
	l.Tick(10)
	l.DiskWriteAdvanced()
	r := l.Ready()
	assert.Equal(t, ">2 PROGRESS 1:2", summary(r), "while it truncates")
	assert.Equal(t, 10+initTime, r.Wake, "next tick")
	l.DiskWriteDone(Truncate)
	l.Recv(packet(proto.PacketInform, newEpoch+1))
	l.Receiving()
	assert.Equal(t, "", summary(l.Ready()), "while it logs")
	l.Synced(newEpoch + 1)
	l.Synced(newEpoch + 1)
	assert.Equal(t, ">2 PROGRESS 2:1", summary(l.Ready()), "when it has logged")
	for _, step := range syncSteps[afterDiff:] {
		step(l)
	}
	l.Recv(packet(proto.PacketProposal, newEpoch+2))
	l.Ready()
	l.Tick(20)
	l.Synced(newEpoch + 2)
	assert.Equal(t, ">2 ACK 2:2", summary(l.Ready()), "when it serves")
	assert.EqualValues(t, 10, l.LastHeard(), "last heard")
}

func TestWhatWasPendingAtUpToDate(t *testing.T) {
	l := learnerAfter(afterAck, LearnerOptions{})
	l.Recv(packet(proto.PacketInform, newEpoch+1))
	l.Recv(packet(proto.PacketUpToDate, -1))
	l.Recv(packet(proto.PacketInform, newEpoch+2))
	cases := map[proto.Zxid]bool{newEpoch + 1: false, newEpoch + 2: true, 3<<32 | 1: false}
	for z, want := range cases {
		assert.Equal(t, want, l.PendingAtUpToDate(z), zx(z))
	}
	l = learnerAfter(afterUpToDate, LearnerOptions{})
	assert.False(t, l.PendingAtUpToDate(newEpoch), "the start of the epoch")
}

func TestObserverLogsOnlyWhatIsCommitted(t *testing.T) {
	l := learnerAfter(afterDiff, LearnerOptions{Observer: true})
	assert.True(t, l.Observer(), "is an observer")
	l.Recv(packet(proto.PacketProposal, newEpoch+1))
	l.Recv(packet(proto.PacketNewLeader, newEpoch))
	l.Ready()
	l.DiskWriteDone(EnterEpoch)
	l.Recv(packet(proto.PacketProposal, newEpoch+1))
	activation := proto.AppendActivation(nil, 3, []byte("x"))
	l.Recv(packet(proto.PacketInformAndActivate, newEpoch+1, activation...))
	r, want := l.Ready(), Txn{newEpoch + 1, []byte("x")}
	assert.Equal(t, []Write{{Txn: want}}, r.Writes, "writes")
	assert.Equal(t, []Delivery{{Txn: want, Activate: true, Leader: 3}}, r.Deliver, "deliveries")
}

func TestLearnerEndsIfTheHistoryDoesNotFitItsLog(t *testing.T) {
	l := learnerAfter(afterDiff, LearnerOptions{})
	l.o.Log.add(txn(newEpoch + 5))
	l.Recv(packet(proto.PacketInform, newEpoch+1))
	l.Recv(packet(proto.PacketNewLeader, newEpoch))
	l.Ready()
	l.Synced(newEpoch + 1)
	r := l.Ready()
	assert.Equal(t, "end", summary(r), "summary")
	assert.Empty(t, r.Writes, "writes")
}

func TestLearnerIgnoresReportsThatItDoesNotAwait(t *testing.T) {
	awaited := map[int]WriteKind{afterLeaderInfo: AcceptEpoch, afterNewLeader: EnterEpoch}
	for steps := range afterUpToDate + 1 {
		l := learnerAfter(steps, LearnerOptions{})
		stage := l.Stage()
		for _, kind := range []WriteKind{AcceptEpoch, EnterEpoch, Truncate, InstallSnapshot} {
			if kind != awaited[steps] {
				l.DiskWriteDone(kind)
			}
		}
		l.SnapshotLoaded()
		r := l.Ready()
		assert.Equal(t, "", summary(r), "summary")
		assert.Equal(t, stage, l.Stage(), "stage")
		assert.Equal(t, 3, l.o.Log.Len(), "committed log")
	}
}

func TestEpochIsWrittenOnlyAfterTheHistory(t *testing.T) {
	truncating := learnerAfter(afterAckEpoch, LearnerOptions{})
	truncating.Recv(packet(proto.PacketTrunc, oldLast-1))
	installing := loadedLearner(LearnerOptions{})
	for kind, l := range map[WriteKind]*Learner{Truncate: truncating, InstallSnapshot: installing} {
		l.Recv(packet(proto.PacketNewLeader, newEpoch))
		l.Ready()
		l.DiskWriteDone(SaveConfig)
		assert.Empty(t, l.Ready().Writes, "writes after the configuration")
		l.DiskWriteDone(kind)
		assert.Equal(t, []Write{{Kind: EnterEpoch, Epoch: 2}}, l.Ready().Writes,
			"writes after the history")
	}
}
