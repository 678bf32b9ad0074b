package replica

import (
	"encoding/binary"

	"zebu/proto"
	"zebu/quorum"
	"zebu/znode"
)

// reconfigState is what a member keeps until a change of the configuration is complete.
type reconfigState struct {
	fromLeader  *quorum.Config     // received with NEWLEADER
	toActivate  *committedReconfig // has been applied; Continue activates it
	nextRole    *committedReconfig // decides the next role without an election; usually nil
	mustResign  bool               // the role ends when the last Ready has been carried out
	mustSave    bool               // the proposal has changed outside of a role, and is not saved
	readmission readmission
}

// committedReconfig is a committed configuration with its designated leader.
type committedReconfig struct {
	config *quorum.Config
	leader proto.ServerID
	zxid   proto.Zxid
	// resignAt is the time until which the old leader waits for its learners to close their links.
	// It is 0 until the new leader has closed its link.
	resignAt proto.Millis
}

// updatePlanner gives the planner the data that it needs for a reconfiguration.
func (m *Member) updatePlanner() {
	if m.r.role != leading {
		return
	}
	committed, lastSeen := m.leader.Configs()
	m.r.planner.SetEnsemble(znode.Ensemble{
		Config:       lastSeen,
		Pending:      lastSeen.Version > committed.Version,
		Synced:       m.leader.InSync(),
		Standalone:   m.o.Rules.Standalone,
		MultiAddress: m.o.Rules.MultiAddress,
	})
}

// typeOffset is the position of the type in an encoded [proto.TxnHeader]. headerSize is the size of
// the header.
const typeOffset, headerSize = 28, 32

// reconfigTxn returns the text of the configuration that a transaction proposes, or nil if it
// proposes none.
func reconfigTxn(txn []byte) []byte {
	if len(txn) < headerSize {
		return nil
	}
	if proto.OpCode(int32(binary.BigEndian.Uint32(txn[typeOffset:]))) != proto.OpReconfig {
		return nil
	}
	text, ok := znode.ConfigOf(proto.OpReconfig, txn[headerSize:])
	if !ok {
		return nil
	}
	return text
}

// setCommitted records a committed configuration, and has the caller save it.
func (m *Member) setCommitted(c *quorum.Config) {
	m.committed, m.nextReady.config = c, c
	if m.lastSeen != nil && m.lastSeen.Version <= c.Version {
		m.lastSeen = nil
	}
}

// committedNewLeaderConfig returns the configuration that came with NEWLEADER, or nil if that is
// only proposed. Its commit will activate it
// (docs/protocol/reconfiguration.md#joining-during-a-change).
func (m *Member) committedNewLeaderConfig() *quorum.Config {
	c := m.reconfig.fromLeader
	if c == nil || m.learner.PendingAtUpToDate(c.Version) {
		return nil
	}
	return c
}

// newestConfig returns the last seen configuration.
func (m *Member) newestConfig() *quorum.Config {
	if m.lastSeen != nil {
		return m.lastSeen
	}
	return m.committed
}

// activate puts a committed configuration into force. If it gives this server another role or
// another leader, the current role ends, and the next one starts without an election
// (docs/protocol/reconfiguration.md#commit).
func (m *Member) activate(a committedReconfig) {
	before := m.committed
	if a.config.Version < before.Version {
		return // a later configuration has been committed meanwhile
	}
	m.setCommitted(a.config)
	m.el.SetConfigs(m.now(), m.committed, m.lastSeen)
	if m.master != nil {
		m.master.SetConfig(m.committed)
	}
	member := a.config.Member(m.o.ID)
	observer := member != nil && member.Observer
	observerLink := observer && !m.observersFollow()
	if m.leader != nil {
		m.dismissRemoved(before)
	}
	switch {
	case m.leader != nil && a.leader != m.o.ID:
		m.reconfig.nextRole = &a // see resignIfReplaced
	case m.learner != nil && (a.leader != m.leaderID || observerLink != m.learner.Observer()):
		m.reconfig.nextRole, m.reconfig.mustResign = &a, true
	case m.learner != nil && observer != (m.el.State() == proto.Observing):
		// The link is that of a follower already, and a leader of two cannot do without it.
		m.el.Designate(a.leader, a.zxid)
		m.el.Synced(m.learner.Epoch())
	}
}

// resign ends a role that a configuration has taken away. It does not run at once, because the end
// of the role changes memory that the last Ready still refers to.
func (m *Member) resign() {
	m.reconfig.mustResign = false
	if m.leader != nil {
		m.leader.Resign()
	} else if m.learner != nil {
		m.learner.LinkDown()
	}
}

// resignIfReplaced ends the role of a leader that a reconfiguration has replaced. It first lets the
// learners close their links, which they do when they have handled the commit. A learner that
// missed the commit would start an election, and the new leader would wait for it until initLimit.
func (m *Member) resignIfReplaced() {
	s := m.reconfig.nextRole
	if s != nil && s.resignAt != 0 && (len(m.owners) == 0 || m.now() >= s.resignAt) {
		m.leader.Resign()
	}
}
