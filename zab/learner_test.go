package zab

import (
	"testing"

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
	func(l *Learner) { l.Wrote(AcceptEpoch) },
	func(l *Learner) { l.Recv(packet(proto.PacketDiff, oldLast)) },
	func(l *Learner) { l.Recv(packet(proto.PacketNewLeader, newEpoch)) },
	func(l *Learner) { l.Wrote(EnterEpoch) },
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
		l.Wrote(AcceptEpoch)
		check(t, "zxid of ACKEPOCH", l.Ready().Messages[0].Packet.Zxid, want)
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
		check(t, "next tick", l.Ready().Wake, want.limit)
		check(t, "stage", l.Stage(), want.stage)
		check(t, "serves", l.Serving(), want.stage == Broadcast)
		l.Tick(now + 1)
		l.Receiving()
		l.Writing()
		l.Send(packet(proto.PacketRequest, 0))
		check(t, "last heard", l.LastHeard(), now+1)
		check(t, "messages", summary(l.Ready()), want.sent)
	}
	l.Leave(ErrResigned)
	l.LinkDown()
	l.Send(packet(proto.PacketRequest, 0))
	l.Recv(packet(proto.PacketProposal, newEpoch+1))
	r := l.Ready()
	checkError(t, "reason", r.Ended, ErrResigned)
	check(t, "messages and writes after the end", len(r.Messages)+len(r.Writes), 0)
	check(t, "next tick after the end", r.Wake, 0)
	check(t, "serves after the end", l.Serving(), false)
	check(t, "first stage", newPlayedLearner(LearnerOptions{}).Stage(), Discovery)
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
		checkError(t, "before the limit", l.Ready().Ended, nil)
		l.Tick(initTime)
		checkError(t, "at the limit", l.Ready().Ended, want)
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
		checkError(t, name+": before", l.Ready().Ended, nil)
		l.Recv(c.bad)
		r := l.Ready()
		check(t, name, summary(r), "end")
		check(t, name+": writes and deliveries", len(r.Writes)+len(r.Deliver), 0)
	}
}

func TestFaultyPacketThatHasWaitedEndsTheRole(t *testing.T) {
	l := learnerAfter(afterNewLeader, LearnerOptions{})
	l.Recv(packet(proto.PacketCommit, newEpoch+1))
	l.Recv(packet(proto.PacketUpToDate, -1))
	l.Wrote(EnterEpoch)
	r := l.Ready()
	checkError(t, "end", r.Ended, errWrongHead)
	check(t, "serves", r.Serving, false)
}

func TestLearnerPassesOnPacketsOnlyWhenItServes(t *testing.T) {
	for steps, want := range map[int]int{afterDiff: 0, afterAck: 0, afterUpToDate: 1} {
		l := learnerAfter(steps, LearnerOptions{})
		l.Recv(packet(proto.PacketPing, 0))
		l.Receiving()
		r := l.Ready()
		check(t, "deliveries", len(r.Deliver), want)
		check(t, "messages without PROGRESS", summary(r), "")
	}
}

func TestSnapshotCanBeRequestedUntilLeaderInfo(t *testing.T) {
	for steps, want := range []string{">2 ACKEPOCH none current=-1", ">2 ACKEPOCH 1:3 current=1"} {
		l := learnerAfter(steps, LearnerOptions{})
		l.RequestSnapshot()
		for _, step := range syncSteps[steps:afterAckEpoch] {
			step(l)
		}
		check(t, "answer", summary(l.Ready()), want)
		l.Recv(packet(proto.PacketDiff, oldLast))
		check(t, "refuses DIFF", l.Ready().Ended != nil, steps == atStart)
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
		checkError(t, when, r.Ended, nil)
		check(t, when+": writes and deliveries", len(r.Writes)+len(r.Deliver), 0)
	}
	check(t, "next tick", l.Ready().Wake, 3*initTime)
	repeat("before NEWLEADER")
	l.Recv(packet(proto.PacketInform, z+1))
	l.Recv(packet(proto.PacketNewLeader, newEpoch, []byte("config")...))
	check(t, "writes", l.Ready().Writes, []Write{
		{Kind: SaveConfig, Config: []byte("config")},
		{Kind: InstallSnapshot, Zxid: z + 1},
	})
	l.Wrote(InstallSnapshot)
	check(t, "committed log", l.o.Log.all(), []Txn{{Zxid: z + 1}})
	l.Wrote(EnterEpoch)
	l.Ready()
	repeat("after NEWLEADER")
}

func TestProgressOfTheDiskKeepsALearnerWaiting(t *testing.T) {
	l := learnerAfter(afterAckEpoch, LearnerOptions{Extensions: proto.ExtProgress})
	l.Recv(packet(proto.PacketTrunc, oldLast-1))
	l.Tick(10)
	l.Writing()
	r := l.Ready()
	check(t, "while it truncates", summary(r), ">2 PROGRESS 1:2")
	check(t, "next tick", r.Wake, 10+initTime)
	l.Wrote(Truncate)
	l.Recv(packet(proto.PacketInform, newEpoch+1))
	l.Receiving()
	check(t, "while it logs", summary(l.Ready()), "")
	l.Synced(newEpoch + 1)
	l.Synced(newEpoch + 1)
	check(t, "when it has logged", summary(l.Ready()), ">2 PROGRESS 2:1")
	for _, step := range syncSteps[afterDiff:] {
		step(l)
	}
	l.Recv(packet(proto.PacketProposal, newEpoch+2))
	l.Ready()
	l.Tick(20)
	l.Synced(newEpoch + 2)
	check(t, "when it serves", summary(l.Ready()), ">2 ACK 2:2")
	check(t, "last heard", l.LastHeard(), 10)
}

func TestWhatWasPendingAtUpToDate(t *testing.T) {
	l := learnerAfter(afterAck, LearnerOptions{})
	l.Recv(packet(proto.PacketInform, newEpoch+1))
	l.Recv(packet(proto.PacketUpToDate, -1))
	l.Recv(packet(proto.PacketInform, newEpoch+2))
	cases := map[proto.Zxid]bool{newEpoch + 1: false, newEpoch + 2: true, 3<<32 | 1: false}
	for z, want := range cases {
		check(t, zx(z), l.PendingAtUpToDate(z), want)
	}
	l = learnerAfter(afterUpToDate, LearnerOptions{})
	check(t, "the start of the epoch", l.PendingAtUpToDate(newEpoch), false)
}

func TestObserverLogsOnlyWhatIsCommitted(t *testing.T) {
	l := learnerAfter(afterDiff, LearnerOptions{Observer: true})
	check(t, "is an observer", l.Observer(), true)
	l.Recv(packet(proto.PacketProposal, newEpoch+1))
	l.Recv(packet(proto.PacketNewLeader, newEpoch))
	l.Ready()
	l.Wrote(EnterEpoch)
	l.Recv(packet(proto.PacketProposal, newEpoch+1))
	activation := proto.AppendActivation(nil, 3, []byte("x"))
	l.Recv(packet(proto.PacketInformAndActivate, newEpoch+1, activation...))
	r, want := l.Ready(), Txn{newEpoch + 1, []byte("x")}
	check(t, "writes", r.Writes, []Write{{Txn: want}})
	check(t, "deliveries", r.Deliver, []Delivery{{Txn: want, Activate: true, Leader: 3}})
}

func TestLearnerEndsIfTheHistoryDoesNotFitItsLog(t *testing.T) {
	l := learnerAfter(afterDiff, LearnerOptions{})
	l.o.Log.add(txn(newEpoch + 5))
	l.Recv(packet(proto.PacketInform, newEpoch+1))
	l.Recv(packet(proto.PacketNewLeader, newEpoch))
	l.Ready()
	l.Synced(newEpoch + 1)
	r := l.Ready()
	check(t, "summary", summary(r), "end")
	check(t, "writes", len(r.Writes), 0)
}

func TestLearnerIgnoresReportsThatItDoesNotAwait(t *testing.T) {
	awaited := map[int]WriteKind{afterLeaderInfo: AcceptEpoch, afterNewLeader: EnterEpoch}
	for steps := range afterUpToDate + 1 {
		l := learnerAfter(steps, LearnerOptions{})
		stage := l.Stage()
		for _, kind := range []WriteKind{AcceptEpoch, EnterEpoch, Truncate, InstallSnapshot} {
			if kind != awaited[steps] {
				l.Wrote(kind)
			}
		}
		l.SnapshotLoaded()
		r := l.Ready()
		check(t, "summary", summary(r), "")
		check(t, "stage", l.Stage(), stage)
		check(t, "committed log", l.o.Log.Len(), 3)
	}
}

func TestEpochIsWrittenOnlyAfterTheHistory(t *testing.T) {
	truncating := learnerAfter(afterAckEpoch, LearnerOptions{})
	truncating.Recv(packet(proto.PacketTrunc, oldLast-1))
	installing := loadedLearner(LearnerOptions{})
	for kind, l := range map[WriteKind]*Learner{Truncate: truncating, InstallSnapshot: installing} {
		l.Recv(packet(proto.PacketNewLeader, newEpoch))
		l.Ready()
		l.Wrote(SaveConfig)
		check(t, "writes after the configuration", len(l.Ready().Writes), 0)
		l.Wrote(kind)
		check(t, "writes after the history", l.Ready().Writes,
			[]Write{{Kind: EnterEpoch, Epoch: 2}})
	}
}
