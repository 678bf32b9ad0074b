package replica

import (
	"zebu/proto"
	"zebu/zab"
)

// This file is about learners that catch up, on both sides. Package zab has the rules.

// learnerMaster is a role that serves learners: a [zab.Leader] or a [zab.ObserverMaster].
type learnerMaster interface {
	Sent(proto.ServerID)
	Congested(proto.ServerID)
	Receiving(proto.ServerID)
	NeededLog() (after proto.Zxid, ok bool)
	LimitBacklogs(int64)
	BytesInMemory() int64
}

// learnerMaster returns nil if this server serves no learners.
func (m *Member) learnerMaster() learnerMaster {
	switch {
	case m.leader != nil:
		return m.leader
	case m.master != nil:
		return m.master
	}
	return nil
}

// Sent reports that the link to a learner has sent a batch of messages; see [zab.Leader.Sent].
func (m *Member) Sent(id proto.ServerID) {
	if s := m.learnerMaster(); s != nil {
		s.Sent(id)
	}
}

// Congested reports that much waits for the link to a learner; see [zab.Leader.Congested].
func (m *Member) Congested(id proto.ServerID) {
	if s := m.learnerMaster(); s != nil {
		s.Congested(id)
	}
}

// SnapshotSent is the former name of [Member.Sent].
//
// Deprecated: use [Member.Sent].
func (m *Member) SnapshotSent(id proto.ServerID) { m.Sent(id) }

// Receiving reports that a part of a large packet or of a snapshot has arrived from a server.
func (m *Member) Receiving(from proto.ServerID) {
	if m.learner != nil && from == m.leaderID {
		m.learner.Receiving()
	} else if s := m.learnerMaster(); s != nil {
		s.Receiving(from)
	}
}

// Writing reports that the disk has advanced with a snapshot or a truncation.
func (m *Member) Writing() {
	if m.learner != nil {
		m.learner.Writing()
	}
}

// Full reports whether packets must wait until a write has completed; see [zab.Learner.Full].
func (m *Member) Full() bool { return m.learner != nil && m.learner.Full() }

// NeededLog returns the zxid after which the log must not be purged, because learners need it. ok
// is false if they need none.
func (m *Member) NeededLog() (after proto.Zxid, ok bool) {
	if s := m.learnerMaster(); s != nil {
		return s.NeededLog()
	}
	return 0, false
}

// LimitBacklogs closes the links of learners that lack more bytes than limit; see
// [zab.Leader.LimitBacklogs].
func (m *Member) LimitBacklogs(limit int64) {
	if s := m.learnerMaster(); s != nil {
		s.LimitBacklogs(limit)
	}
}

// BytesInMemory returns how many bytes a learner gets after the transactions on disk; see
// [zab.Leader.BytesInMemory].
func (m *Member) BytesInMemory() int64 {
	if s := m.learnerMaster(); s != nil {
		return s.BytesInMemory()
	}
	return 0
}

// progressExtension returns [proto.ExtProgress] if the caller supports catching up from the log.
func (m *Member) progressExtension() proto.Extensions {
	if m.o.SendWindow == 0 {
		return 0
	}
	return proto.ExtProgress
}

// confirmBacklog passes the etcd transactions that a learner has applied to its key space as soon
// as they are known to be committed. Otherwise the whole backlog would wait in memory for UPTODATE.
//
// t has just been applied. A leader proposes only after its epoch is established, and sends the
// COMMIT of such a proposal only when a quorum has it. So if t is of the leader's epoch, it is
// committed, and so is the history before it.
func (m *Member) confirmBacklog(t *zab.Txn) error {
	n := m.r.EtcdWaiting()
	if n == 0 || m.learner == nil || t.Zxid.Epoch() != m.learner.Epoch() || !m.r.EtcdFits() {
		return nil
	}
	return m.r.ConfirmEtcd(n)
}
