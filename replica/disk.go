package replica

import (
	"zebu/proto"
	"zebu/zab"
)

// pendingWrites tracks the disk writes that a member has requested.
type pendingWrites struct {
	lastLogged proto.Zxid  // the last transaction given to the log
	durable    proto.Zxid  // the last transaction reported as durable
	others     []zab.Write // writes in progress that are not transactions, in order
	buf        []zab.Write // memory for Ready.Writes
}

// trackWrites records the writes that are returned to the caller. It adds those that save the
// proposed configuration, in the order that proposal.go explains. stateFirst says that the state
// must be up to date before the writes are carried out.
func (m *Member) trackWrites(writes []zab.Write) (issued []zab.Write, stateFirst bool) {
	issued = m.writes.buf[:0]
	if m.reconfig.mustSave {
		issued = m.saveProposal(issued)
	}
	for i := range writes {
		w := writes[i]
		switch w.Kind {
		case zab.AppendTxn:
			m.writes.lastLogged = w.Txn.Zxid
			if text := reconfigTxn(w.Txn.Data); text != nil {
				m.commitPreviousProposal(w.Txn.Zxid)
				issued = m.recordProposal(issued, m.parseProposal(text))
			}
			issued = append(issued, w)
			continue
		case zab.SaveConfig:
			m.reconfig.fromLeader = m.parseProposal(w.Config)
			issued = m.recordProposal(issued, m.reconfig.fromLeader)
			continue
		case zab.EnterEpoch:
			issued = m.adoptLeadersProposal(issued)
		case zab.Truncate, zab.InstallSnapshot:
			stateFirst = true
			m.writes.lastLogged, m.writes.durable = w.Zxid, w.Zxid
		}
		m.writes.others = append(m.writes.others, w)
		issued = append(issued, w)
	}
	m.writes.buf = issued
	return issued, stateFirst
}

// Synced reports that the log is durable up to z.
func (m *Member) Synced(z proto.Zxid) {
	m.writes.durable = z
	switch {
	case m.leader != nil:
		m.leader.Synced(z)
	case m.learner != nil:
		m.learner.Synced(z)
		if m.master != nil {
			m.master.Logged(z)
		}
	}
}

// Wrote reports that the oldest write that is not a transaction is durable. After a Truncate, state
// is what has been read again from the disk, otherwise nil. Truncate and InstallSnapshot change the
// member's state, so the caller must hold the state lock exclusively.
func (m *Member) Wrote(state *Replica) {
	w := m.writes.others[0]
	m.writes.others = m.writes.others[1:]
	switch w.Kind {
	case zab.AcceptEpoch:
		m.accepted = w.Epoch
	case zab.EnterEpoch:
		m.current = w.Epoch
		m.needsSnapshot, m.lost = false, false
		// The leader's history has all committed transactions, so it must contain those in the
		// keys. It does not if servers have lost their disks, or if the keys are foreign.
		if !m.r.EtcdFits() {
			m.lost = true
			m.resign()
		}
	case zab.Truncate:
		m.r.replaceState(state)
		m.r.repairConfigNode(m.lastSeen)
	case zab.InstallSnapshot:
		m.incoming.fuzzyUntil = m.incoming.applied
		m.r.replaceState(m.incoming)
		m.incoming = nil
		m.keys.state = KeysUnchecked
	}
	switch {
	case m.leader != nil:
		m.leader.Wrote(w.Kind)
	case m.learner != nil:
		m.learner.Wrote(w.Kind)
	}
}

// CannotTruncate reports that a Truncate was impossible. It is called instead of [Member.Wrote].
// Nothing has changed on disk, and no transaction after it has been written.
func (m *Member) CannotTruncate() {
	m.writes.others = m.writes.others[1:]
	m.writes.lastLogged = m.writes.durable
	if m.learner != nil {
		m.learner.CannotTruncate()
	}
}
