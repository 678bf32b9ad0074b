package replica

import (
	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// A member concludes that its disk hangs only by comparison with the others. A transaction that is
// committed but not in this member's log has been logged by a quorum of other servers. If the log
// then completes no write for some time, the fault is here. A pause that all disks share commits
// nothing, so it counts only for a member that was behind when it began. A slow disk still
// completes writes.
//
// A quorum does not need this disk, so there is no hurry, and a short pause of the disk should not
// disconnect clients. The member acts after diskLimit. It acts after diskPatience if its clients
// wait, because too much is queued for the log. It then gives its caller leaveDelay to answer the
// clients and send them away. After that a leader hands over, and a learner leaves its leader. The
// member takes part in no election before the writes of that role are complete.
//
// An idle member cannot know that its disk hangs, and may be elected. It resigns if it cannot write
// its epoch while a quorum waits for that. There is no comparison in this case, so it waits twice
// as long each time, and an ensemble of slow disks still gets a leader.

// Times for a disk that completes no write, in milliseconds.
const (
	diskPatience  proto.Millis = 600
	diskLimit     proto.Millis = 2000
	leaveDelay    proto.Millis = 200
	epochPatience proto.Millis = 1000
	// diskCheck is the interval between two checks. At most twice as much counts for one of them,
	// because a process that was suspended has not seen its disk complete writes.
	diskCheck proto.Millis = 100
)

// diskWatch measures how long the disk has kept a member behind the others.
type diskWatch struct {
	durable   proto.Zxid   // the end of the log at the last check
	checkedAt proto.Millis // the time of the last check; 0 if the member was not behind
	stalled   proto.Millis
	logFull   bool
	leaveAt   proto.Millis // 0 unless the disk hangs
	resigned  int          // how often in a row this member could not write its epoch in time
}

// SetLogFull says whether requests must wait, because too much is queued for the log.
func (m *Member) SetLogFull(full bool) { m.disk.logFull = full }

// DiskHangs reports whether this member gives up its role, or has done so, because its disk hangs.
// Its clients should continue at other servers.
func (m *Member) DiskHangs() bool { return m.disk.leaveAt != 0 }

// checkDisk measures the delay of the disk, and acts on it.
func (m *Member) checkDisk() {
	d, now := &m.disk, m.now()
	behind := m.isBehindOthers()
	if !behind || d.durable != m.writes.durable {
		d.durable, d.checkedAt, d.stalled, d.leaveAt = m.writes.durable, 0, 0, 0
		m.AvoidLeading(diskHanging, false)
	}
	if m.serving {
		d.resigned = 0
	}
	if !behind {
		return
	}
	if d.checkedAt != 0 {
		d.stalled += min(now-d.checkedAt, 2*diskCheck)
	}
	d.checkedAt = now
	switch {
	case m.phase != inRole:
	case m.serving:
		m.leaveIfDiskHangs()
	case d.stalled >= epochPatience<<d.resigned:
		d.resigned++
		m.leader.ResignForDisk()
	}
}

// isBehindOthers reports whether a quorum of other servers is ahead of this member's disk.
func (m *Member) isBehindOthers() bool {
	w := &m.writes
	switch {
	case m.serving:
		return min(m.r.applied, w.lastLogged) > w.durable
	case m.phase == ending:
		return m.DiskHangs() && w.lastLogged > w.durable
	case m.leader == nil || len(w.others) == 0:
		return false
	}
	var waiting quorum.Set
	for id := range m.owners {
		waiting.Add(id)
	}
	return m.committed.Verifier().HasQuorum(waiting)
}

func (m *Member) leaveIfDiskHangs() {
	d := &m.disk
	switch {
	case d.logFull && d.stalled >= diskPatience:
		d.leaveAt = m.now() // requests in flight cannot be answered anyway
	case d.leaveAt == 0 && d.stalled >= m.diskLimit() && m.electionIsCheap():
		d.leaveAt = m.now() + leaveDelay
	}
	switch {
	case d.leaveAt == 0 || m.now() < d.leaveAt:
	case m.leader != nil:
		m.AvoidLeading(diskHanging, true)
	default:
		m.learner.Leave(zab.ErrDiskHangs)
	}
}

// diskLimit returns how long the log may complete no write. A follower must leave before its leader
// drops it, or its clients' requests in flight would get no answer.
func (m *Member) diskLimit() proto.Millis {
	if m.leader != nil {
		return diskLimit
	}
	dropped := m.o.Timing.Tick * proto.Millis(m.o.Timing.SyncLimit)
	return min(diskLimit, max(diskPatience, dropped-3*leaveDelay))
}

// electionIsCheap reports whether this member can end its role without harm to the clients of
// others. ZooKeeper and older releases close all connections in an election.
func (m *Member) electionIsCheap() bool {
	for id := range m.owners {
		if !m.peers.canAvoidLeading(id) {
			return false
		}
	}
	return true
}

// diskWake returns the time of the next check of the disk, or 0. It is a multiple of diskCheck, so
// that a busy member does not move its timer all the time.
func (m *Member) diskWake() proto.Millis {
	if m.disk.checkedAt == 0 || m.phase != inRole {
		return 0
	}
	return (m.now()/diskCheck + 1) * diskCheck
}

// NeedsOwnDisk reports whether this member can do nothing useful until its disk writes finish. A
// learner that serves clients can go on, and so can a leader whose followers are a quorum.
func (m *Member) NeedsOwnDisk() bool {
	return !m.serving || (m.leader != nil && m.leader.NeedsOwnDisk())
}

// ResignForDisk tells the member that it can take no more inputs, because its disk hangs. If it
// leads, and its followers can continue without it, its role ends. It then stays out of the
// election for a tick, so that it is not elected again.
func (m *Member) ResignForDisk() {
	if m.leader != nil && !m.NeedsOwnDisk() {
		m.leader.ResignForDisk()
		m.DelayElection(m.o.Timing.Tick)
	}
}
