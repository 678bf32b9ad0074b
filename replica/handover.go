package replica

import (
	"zebu/proto"
	"zebu/zab"
)

// A member avoids leading while it has a reason to. As the leader, it then hands over; see
// [zab.Leader.TransferToAny]. As a follower, it tells its leader, which then chooses another
// successor. So the leadership does not go back and forth if all members have a reason.
//
// None of this affects safety. An election may still choose such a member, because it has the
// newest history. The member then hands over as soon as the others have that history too.

// Pauses between two attempts to hand over, in milliseconds.
const (
	// searchPause follows an attempt that could not start.
	searchPause proto.Millis = 100
	// abortPause follows the start of an attempt, because that may delay writes. It also applies if
	// this member is elected again.
	abortPause proto.Millis = 5000
)

// Reason is a reason for a member not to lead.
type Reason uint8

// The reasons. Several can apply at the same time.
const (
	Stopping    Reason = 1 << iota // the server is about to stop
	DiskFull                       // a disk has little free space
	KeysHang                       // a write of the etcd keys does not finish
	diskHanging                    // see [Member.DiskHangs]
)

// handOverState is what a member keeps in order to avoid leading.
type handOverState struct {
	reasons Reason
	retryAt proto.Millis // a leader does not try to hand over before this time
	told    *zab.Learner // the role whose leader knows that this member avoids leading
}

// AvoidLeading says whether a reason not to lead applies. The next [Member.Run] acts on it.
// Without [MemberOptions].FastFailover, it has no effect.
func (m *Member) AvoidLeading(r Reason, applies bool) {
	h := &m.handOver
	switch {
	case !m.o.FastFailover:
	case !applies:
		h.reasons &^= r
	case h.reasons&r == 0:
		h.reasons, h.retryAt = h.reasons|r, 0
	}
}

// HasSuccessor reports whether the leader, perhaps this server, has just named its successor.
func (m *Member) HasSuccessor() bool { return m.el.HasSuccessor(m.now(), m.current) }

// ChangesRole reports whether a committed configuration ends the current role.
func (m *Member) ChangesRole() bool { return m.reconfig.nextRole != nil }

// ReasonsNotToLead returns the reasons that apply now.
func (m *Member) ReasonsNotToLead() Reason { return m.handOver.reasons }

// String describes the most important of the reasons, or returns "".
func (r Reason) String() string {
	switch {
	case r&Stopping != 0:
		return "it stops"
	case r&diskHanging != 0:
		return "a write to its transaction log does not finish"
	case r&KeysHang != 0:
		return "a write of its etcd keys does not finish"
	case r&DiskFull != 0:
		return "its disk is almost full"
	}
	return ""
}

// HandingOver reports whether this member leads, and has begun to transfer the leadership.
func (m *Member) HandingOver() bool {
	return m.leader != nil && m.serving && m.leader.TransferBegun()
}

// continueHandOver acts on the state of the disk and on the reasons not to lead. It must run before
// pings are answered: a leader takes the answer to mean that it knows the follower's wish.
func (m *Member) continueHandOver() {
	if !m.o.FastFailover {
		return
	}
	m.checkDisk()
	m.tryHandOver()
	m.tellLeader()
}

func (m *Member) wantsHandOver() bool {
	return m.handOver.reasons != 0 && m.leader != nil && m.serving && !m.leader.TransferBegun()
}

func (m *Member) tryHandOver() {
	if !m.wantsHandOver() || m.now() < m.handOver.retryAt {
		return
	}
	m.handOver.retryAt = m.now() + abortPause
	if err := m.leader.TransferToAny(); err != nil {
		m.handOver.retryAt = m.now() + searchPause
	}
}

// tellLeader tells the leader when this follower begins or ends to avoid leading.
func (m *Member) tellLeader() {
	h := &m.handOver
	if m.learner == nil || !m.serving {
		h.told = nil
		return
	}
	h.retryAt = 0
	avoids := h.reasons != 0 || m.disk.stalled >= diskPatience || m.keys.state.Differs()
	if avoids == (h.told == m.learner) || !m.peers.canAvoidLeading(m.leaderID) {
		return
	}
	p := proto.QuorumPacket{Type: proto.PacketAvoidLeading}
	h.told = nil
	if avoids {
		p.Zxid, h.told = 1, m.learner
	}
	// An observer may be connected to a follower, and is no candidate anyway.
	if !m.learner.Observer() {
		m.learner.Send(p)
	}
}

// canAvoidLeading reports whether a server supports [proto.PacketAvoidLeading].
func (i *peerInfo) canAvoidLeading(id proto.ServerID) bool {
	return i.extensions[id]&proto.ExtAvoidLeading != 0
}

// handOverWake returns when [Member.continueHandOver] must run next, or 0.
func (m *Member) handOverWake() proto.Millis {
	at := m.diskWake()
	if m.wantsHandOver() {
		at = minDeadline(at, max(m.handOver.retryAt, m.now()+1))
	}
	return at
}
