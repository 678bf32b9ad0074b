package failover

import (
	"zebu/proto"
	"zebu/replica/internal/phase"
)

// A member detects that its disk hangs only by comparison with the other servers. If a transaction
// is committed but not in this member's log, a quorum of others has logged it. If this log then
// completes no write for some time, the fault is local. If all disks stall, nothing is committed,
// so only a member that was already behind blames its own disk.
//
// A slow disk still completes writes. Each limit below grows with the time that the recent ones
// have taken; see [DiskWatch.ExpectedWriteTime].
//
// While the disk hangs, the quorum commits without it, and the member's clients are still served.
// So the member acts only just before a leader would drop it, or after stallTimeout if its clients
// are blocked by a full log queue. It then allows leaveDelay for responding to the clients and
// disconnecting them. After that a leader transfers its leadership, and a learner leaves its
// leader. The member joins no election until the writes of that role are complete.
//
// An idle member cannot know that its disk hangs, and may be elected. It resigns if its new epoch
// is still not on disk stallTimeout after a quorum of the others has stored it.

// Durations, in milliseconds, for a disk that completes no write.
const (
	// stallTimeout is how long a disk may exceed its expected write time before it is stalled.
	stallTimeout proto.Millis = 600
	// leaveDelay is the time between detecting a hung disk and ending the role.
	leaveDelay proto.Millis = 200
	// checkInterval is the time between two checks. One check adds at most two intervals to
	// stalledFor, so that a pause of this process is not mistaken for a stall of the disk.
	checkInterval proto.Millis = 100
)

// EtcdFollowerTimeout is the shortest timeout for a follower's stalled disk, with etcd's flags.
// Their syncLimit is short, for failure detection, and would drop a follower that is merely slow,
// which etcd never does. See [DiskWatch].MinFollowerTimeout.
const EtcdFollowerTimeout proto.Millis = 10_000

// fsyncsPerNewLog is the number of fsyncs in a write that starts a new log file: for the header,
// the transactions and the directory. An ordinary write has one.
const fsyncsPerNewLog = 3

// writesToJoin is the most writes that a learner needs for a new epoch: the accepted epoch, a
// truncation, the leader's history and the current epoch.
const writesToJoin = 4

// DiskFacts are the member's inputs to [DiskWatch.Check].
type DiskFacts struct {
	Now     proto.Millis
	Phase   phase.Phase
	Leads   bool       // the member is the leader
	Durable proto.Zxid // the end of the log on disk
	Behind  bool       // a quorum of other servers is ahead of this member's disk
	// ElectionKeepsClients says that other servers keep their clients if this member ends its role.
	// ZooKeeper closes all connections in an election.
	ElectionKeepsClients bool
}

// DiskAction is what a member must do about its disk.
type DiskAction uint8

// The actions that [DiskWatch.Check] returns.
const (
	Stay     DiskAction = iota // the member keeps its role
	HandOver                   // a serving leader transfers its leadership
	Leave                      // a learner ends its role
	Resign                     // a member stalled while syncing (always a leader) ends its role
)

// DiskWatch measures how long a member's disk writes take, and detects that the disk hangs.
type DiskWatch struct {
	// SyncTimeout is the time after which a leader drops a follower that acknowledges nothing.
	SyncTimeout proto.Millis
	// MinFollowerTimeout is a lower bound on SyncTimeout, where that limits how long a follower's
	// disk may stall. 0 means no bound.
	MinFollowerTimeout proto.Millis
	// LogFull says that requests must wait, because too much is queued for the log.
	LogFull bool

	durable    proto.Zxid   // the end of the log at the last check
	checkedAt  proto.Millis // the time of the last check; 0 if the member was not behind
	stalledFor proto.Millis // how long the disk has been behind without progress
	leaveAt    proto.Millis // when the role ends because the disk hangs, or 0

	writingSince proto.Millis // when the write in progress began
	lastWrite    proto.Millis // the duration of the last write
	writeTime    proto.Millis // the smoothed duration of recent writes; at most SyncTimeout
}

// BeginWrite starts timing a disk write.
func (w *DiskWatch) BeginWrite(now proto.Millis) { w.writingSince = now }

// EndWrite records the duration of a completed write, and starts timing the next queued one.
//
// The estimate of the write time rises only after two slow writes in a row, because a single one
// may be a pause of the disk or of this process. It decays with later writes, not with time, so
// that an idle member keeps its estimate.
func (w *DiskWatch) EndWrite(now proto.Millis) {
	took := now - w.writingSince
	w.writeTime = max(min(took, w.lastWrite, w.SyncTimeout), w.writeTime*3/4)
	w.lastWrite, w.writingSince = took, now
}

// RecordProgress restarts the stall timer. Call it for disk progress that completes none of the
// member's writes, such as one of several fsyncs, or a write of another file that the log had to
// wait for.
func (w *DiskWatch) RecordProgress() { w.stalledFor = 0 }

// ExpectedWriteTime returns how long the next write may take if the disk is as fast as it has been.
func (w *DiskWatch) ExpectedWriteTime() proto.Millis { return fsyncsPerNewLog * w.writeTime }

// WritingFor returns how long the write in progress has taken.
func (w *DiskWatch) WritingFor(now proto.Millis) proto.Millis { return now - w.writingSince }

// JoinTime returns how long slow disks and links may delay this member in joining a new leader.
// othersDelay is what the leader and its quorum add to each of the writesToJoin steps.
func (w *DiskWatch) JoinTime(othersDelay proto.Millis) proto.Millis {
	return writesToJoin * max(w.ExpectedWriteTime(), othersDelay)
}

// Hangs reports whether the member is ending its role, or has ended it, because its disk hangs.
func (w *DiskWatch) Hangs() bool { return w.leaveAt != 0 }

// IsStalled reports whether the disk has been behind the quorum, without progress, for so long that
// the member should not lead.
func (w *DiskWatch) IsStalled() bool { return w.stalledFor >= stallTimeout+w.ExpectedWriteTime() }

// Check updates how long the disk has been behind the quorum without progress, and returns what the
// member must do about it.
func (w *DiskWatch) Check(f DiskFacts) DiskAction {
	if !f.Behind || w.durable != f.Durable {
		w.durable = f.Durable
		w.checkedAt = 0
		w.stalledFor = 0
		w.leaveAt = 0
	}
	if !f.Behind {
		return Stay
	}
	if w.checkedAt != 0 {
		w.stalledFor += min(f.Now-w.checkedAt, 2*checkInterval)
	}
	w.checkedAt = f.Now
	switch {
	case f.Phase == phase.Serving:
		return w.checkServing(f)
	case f.Phase == phase.Syncing && w.IsStalled():
		return Resign
	}
	return Stay
}

// checkServing is Check for a serving member. It sets leaveAt, and acts when that time has come.
func (w *DiskWatch) checkServing(f DiskFacts) DiskAction {
	switch {
	case w.LogFull && w.IsStalled():
		w.leaveAt = f.Now // requests in flight cannot be answered anyway
	case w.leaveAt == 0 && w.stalledFor >= w.stallLimit(f.Leads) && f.ElectionKeepsClients:
		w.leaveAt = f.Now + leaveDelay
	}
	switch {
	case w.leaveAt == 0 || f.Now < w.leaveAt:
		return Stay
	case f.Leads:
		return HandOver
	}
	return Leave
}

// stallLimit returns how long the log may make no progress before the member ends its role. A
// follower must leave before its leader drops it, or its clients' requests in flight would get no
// response.
func (w *DiskWatch) stallLimit(leads bool) proto.Millis {
	if leads {
		return w.SyncTimeout + w.ExpectedWriteTime()
	}
	return max(stallTimeout, max(w.SyncTimeout, w.MinFollowerTimeout)-3*leaveDelay)
}

// ExtraLagAllowed returns how much longer than SyncTimeout a leader waits for a follower's
// acknowledgement. It allows for slow disks: on the follower, a transaction waits for the write in
// progress, and then for its own write.
func (w *DiskWatch) ExtraLagAllowed() proto.Millis {
	return w.ExpectedWriteTime() + max(0, 2*w.MinFollowerTimeout-w.SyncTimeout)
}

// Wake returns the time of the next check, or 0 if none is needed. The time is a multiple of
// checkInterval, so that a busy member need not keep resetting its timer.
func (w *DiskWatch) Wake(now proto.Millis, p phase.Phase) proto.Millis {
	if w.checkedAt == 0 || !p.InRole() {
		return 0
	}
	return (now/checkInterval + 1) * checkInterval
}
