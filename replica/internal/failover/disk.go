package failover

import (
	"zebu/proto"
	"zebu/replica/internal/phase"
)

// A member concludes that its disk hangs only by comparison with the others. A transaction that is
// committed but not in this member's log has been logged by a quorum of other servers. If the log
// then completes no write for some time, the fault is here. A pause that all disks share commits
// nothing, so it counts only for a member that was behind when it began.
//
// A slow disk still completes writes. Each limit below grows with the time that the recent ones
// have taken; see [DiskWatch.Allowance].
//
// A quorum does not need this disk, and the member's clients are still served. So it acts only just
// before a leader would drop it, or after diskPatience if its clients wait because too much is
// queued for the log. It then gives its caller leaveDelay to answer the clients and send them away.
// After that a leader hands over, and a learner leaves its leader. The member takes part in no
// election before the writes of that role are complete.
//
// An idle member cannot know that its disk hangs, and may be elected. It resigns if it has not
// stored its epoch diskPatience after a quorum of the others has.

// Times for a disk that completes no write, in milliseconds.
const (
	diskPatience proto.Millis = 600
	leaveDelay   proto.Millis = 200
	// diskCheck is the interval between two checks. At most twice as much counts for one of them,
	// because a process that was suspended has not seen its disk complete writes.
	diskCheck proto.Millis = 100
)

// EtcdFollowerTimeout is MinFollowerTimeout with etcd's flags. Their short syncLimit is meant for
// failure detection: etcd never drops a follower that is only slow.
const EtcdFollowerTimeout proto.Millis = 10_000

// syncsOfNewLog is how many times longer than usual a write takes that begins a log. It syncs the
// header, the transactions and the directory.
const syncsOfNewLog = 3

// writesToJoin is the most writes that a learner needs for a new epoch: the accepted epoch, a
// truncation, the leader's history and the current epoch.
const writesToJoin = 4

// DiskFacts describe a member's disk at one moment.
type DiskFacts struct {
	Now     proto.Millis
	Phase   phase.Phase
	Leads   bool
	Durable proto.Zxid // the end of the log on disk
	Behind  bool       // a quorum of other servers is ahead of this member's disk
	// ElectionIsCheap says that the role can end without harm to the clients of other servers.
	// ZooKeeper and older releases close all connections in an election.
	ElectionIsCheap bool
}

// DiskAction is what a member must do about its disk.
type DiskAction uint8

// The actions.
const (
	Stay     DiskAction = iota
	HandOver            // a leader that serves avoids leading
	Leave               // a learner ends its role
	Resign              // a leader that cannot write its epoch ends its role
)

// DiskWatch measures how long the disk has kept a member behind the others.
type DiskWatch struct {
	// SyncTimeout is the time after which a leader drops a follower that acknowledges nothing.
	SyncTimeout proto.Millis
	// MinFollowerTimeout replaces a shorter SyncTimeout for the disk of a follower.
	MinFollowerTimeout proto.Millis
	// LogFull says that requests must wait, because too much is queued for the log.
	LogFull bool

	durable   proto.Zxid   // the end of the log at the last check
	checkedAt proto.Millis // the time of the last check; 0 if the member was not behind
	stalled   proto.Millis
	leaveAt   proto.Millis // 0 unless the disk hangs

	writingSince proto.Millis
	lastWrite    proto.Millis // how long it has taken
	writeTime    proto.Millis // how long recent writes have taken; at most SyncTimeout
}

// BeginWrite reports that the disk begins a write.
func (w *DiskWatch) BeginWrite(now proto.Millis) { w.writingSince = now }

// EndWrite reports that the disk has completed a write, and begins the next one if there is any.
//
// Only two slow writes in a row show a slow disk. A single one is a pause of the disk or of this
// process. They fade out with later writes, not with time, so that an idle member still knows its
// disk.
func (w *DiskWatch) EndWrite(now proto.Millis) {
	took := now - w.writingSince
	w.writeTime = max(min(took, w.lastWrite, w.SyncTimeout), w.writeTime*3/4)
	w.lastWrite, w.writingSince = took, now
}

// Advanced reports that the disk has finished a step that is no write of the member: one of several
// syncs, or another file for which the log has had to wait.
func (w *DiskWatch) Advanced() { w.stalled = 0 }

// Allowance returns how long the next write may take if the disk is as fast as it has been.
func (w *DiskWatch) Allowance() proto.Millis { return syncsOfNewLog * w.writeTime }

// WritingFor returns how long the write in progress has taken.
func (w *DiskWatch) WritingFor(now proto.Millis) proto.Millis { return now - w.writingSince }

// JoinTime returns how long slow disks and links may delay the member's service under a new leader.
// ofOthers is what they add to one step for the leader and its quorum.
func (w *DiskWatch) JoinTime(ofOthers proto.Millis) proto.Millis {
	return writesToJoin * max(w.Allowance(), ofOthers)
}

// Hangs reports whether the member gives up its role, or has done so, because its disk hangs.
func (w *DiskWatch) Hangs() bool { return w.leaveAt != 0 }

// Stalls reports whether the disk has been behind for so long that the member should not lead.
func (w *DiskWatch) Stalls() bool { return w.stalled >= diskPatience+w.Allowance() }

// Check measures the delay of the disk.
func (w *DiskWatch) Check(f DiskFacts) DiskAction {
	if !f.Behind || w.durable != f.Durable {
		w.durable = f.Durable
		w.checkedAt = 0
		w.stalled = 0
		w.leaveAt = 0
	}
	if !f.Behind {
		return Stay
	}
	if w.checkedAt != 0 {
		w.stalled += min(f.Now-w.checkedAt, 2*diskCheck)
	}
	w.checkedAt = f.Now
	switch {
	case f.Phase == phase.Serving:
		return w.checkServing(f)
	case f.Phase == phase.Syncing && w.Stalls():
		return Resign
	}
	return Stay
}

func (w *DiskWatch) checkServing(f DiskFacts) DiskAction {
	switch {
	case w.LogFull && w.Stalls():
		w.leaveAt = f.Now // requests in flight cannot be answered anyway
	case w.leaveAt == 0 && w.stalled >= w.limit(f.Leads) && f.ElectionIsCheap:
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

// limit returns how long the log may complete no write. A follower must leave before its leader
// drops it, or its clients' requests in flight would get no answer.
func (w *DiskWatch) limit(leads bool) proto.Millis {
	if leads {
		return w.SyncTimeout + w.Allowance()
	}
	return max(diskPatience, max(w.SyncTimeout, w.MinFollowerTimeout)-3*leaveDelay)
}

// LagAllowance returns how much longer than SyncTimeout a leader lets a follower lag. A transaction
// waits there for the write in progress, and then for its own.
func (w *DiskWatch) LagAllowance() proto.Millis {
	return w.Allowance() + max(0, 2*w.MinFollowerTimeout-w.SyncTimeout)
}

// Wake returns the time of the next check, or 0. It is a multiple of diskCheck, so that a busy
// member does not move its timer all the time.
func (w *DiskWatch) Wake(now proto.Millis, p phase.Phase) proto.Millis {
	if w.checkedAt == 0 || !p.InRole() {
		return 0
	}
	return (now/diskCheck + 1) * diskCheck
}
