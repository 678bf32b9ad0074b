package replica

import (
	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// A proposed configuration is on disk twice: as a transaction in the history, and in a file of its
// own. A new leader commits the proposal together with its history, but a learner gets the history
// first and may be elected without ever receiving NEWLEADER. So a server must enter each election
// with exactly the proposal that its history contains:
//
//   - With a proposal that the history lacks, a leader would commit a change that has failed, or
//     one that its learners cannot learn from the history.
//   - Without a proposal that the history contains, a server could be elected by the old voters
//     alone while the new voters commit writes.
//
// The two copies cannot be written atomically. A crash can come between them, and a link can break
// between TRUNC and NEWLEADER. The history therefore decides, and the file only says whether to
// look at it:
//
//  1. A proposal is saved before the transaction or snapshot that contains it.
//  2. The file loses its proposal only after the history has lost it, or when a configuration that
//     is at least as new has been committed.
//  3. Before each election, a server whose file has a proposal takes the last configuration of its
//     history instead.
//
// The history alone is not enough. An operator can replace the members in the files, and the last
// configuration of the history must not return then.

// recordProposal records a configuration that a leader has sent, in a transaction or with
// NEWLEADER, and adds the write that saves it (rule 1). It does nothing if the configuration is
// committed already.
func (m *Member) recordProposal(issued []zab.Write, c *quorum.Config) []zab.Write {
	if c == nil || c.Version <= m.committed.Version {
		return issued
	}
	m.setProposal(c)
	return m.saveProposal(issued)
}

// dropExcludedProposal is called when a learner has its leader's history on disk (rule 2). That
// history has everything that may have been committed. So if NEWLEADER had no proposal, an earlier
// one has failed (docs/protocol/reconfiguration.md#a-change-that-fails).
func (m *Member) dropExcludedProposal(issued []zab.Write) []zab.Write {
	c := m.reconfig.fromLeader
	if c == nil || c.Version > m.committed.Version || m.lastSeen == nil {
		return issued
	}
	m.setProposal(nil)
	return m.saveProposal(issued)
}

// takeProposalFromHistory is called before each election (rule 3). The next [Member.Ready] saves a
// change, so that ZooKeeper and earlier releases would start with the same proposal.
func (m *Member) takeProposalFromHistory() {
	// An incomplete history says nothing about a proposal, and its server does not vote.
	if m.lastSeen == nil || m.lost || !m.needsTransaction(m.lastSeen) {
		return
	}
	logged := m.r.lastConfig()
	if m.isLastInHistory(m.lastSeen.Version, logged) {
		return
	}
	m.setProposal(logged)
	m.reconfig.mustSave = true
}

// isLastInHistory reports whether the proposal with this version is the last configuration of the
// history. logged is the configuration in the tree, or nil.
func (m *Member) isLastInHistory(version proto.Zxid, logged *quorum.Config) bool {
	if logged != nil && logged.Version >= version {
		return logged.Version == version
	}
	// The tree can be behind in data from ZooKeeper, which overwrites the node with the committed
	// configuration when it synchronises. But a history has no gap within its last epoch.
	last := m.r.applied
	return version.Epoch() == last.Epoch() && version <= last
}

// needsTransaction reports whether the history must contain a proposal. The first configuration of
// an ensemble has no transaction: its version is the start of an epoch. A configuration that is
// known to be committed stays even if the history is behind.
func (m *Member) needsTransaction(c *quorum.Config) bool {
	isCommitted := m.o.LastSeenCommitted && c.Version == m.o.LastSeen.Version
	return c.Version.Counter() != 0 && !isCommitted
}

// setProposal replaces the proposal in memory. There is none afterwards unless c is newer than the
// committed configuration.
func (m *Member) setProposal(c *quorum.Config) {
	m.lastSeen = nil
	if c != nil && c.Version > m.committed.Version {
		m.lastSeen = c
	}
	m.el.SetConfigs(m.now(), m.committed, m.lastSeen)
}

// saveProposal adds the write that makes the file agree with the memory. Without a proposal, the
// file gets the committed configuration, as in ZooKeeper.
func (m *Member) saveProposal(issued []zab.Write) []zab.Write {
	m.reconfig.mustSave = false
	save := zab.Write{Kind: zab.SaveConfig, Config: []byte(m.newestConfig().String())}
	m.writes.others = append(m.writes.others, save)
	return append(issued, save)
}

// parseProposal returns the configuration in a transaction or in NEWLEADER. It returns nil for one
// that cannot be parsed, and the server continues with the configuration that it has.
func (m *Member) parseProposal(text []byte) *quorum.Config {
	if !m.o.Reconfig {
		return nil
	}
	c, err := quorum.ParseConfig(string(text))
	if err != nil {
		return nil
	}
	return c
}

// commitPreviousProposal is called before the reconfiguration with zxid next is logged. A leader
// proposes one at a time, so its previous one has been committed, even if this server has not
// handled the commit yet. That configuration must be saved as committed before the next proposal
// replaces it. Otherwise this server could be elected without any of its voters.
//
// Earlier epochs in the leader's history do not count. The election has already told this server
// their result, and the operator may have replaced the members in zoo.cfg since.
func (m *Member) commitPreviousProposal(next proto.Zxid) {
	if next.Epoch() != m.accepted {
		return
	}
	previous := m.lastSeen
	if previous == nil || previous.Version <= m.committed.Version || previous.Version >= next {
		return
	}
	fromSameLeader := previous.Version.Epoch() == next.Epoch() || previous == m.reconfig.fromLeader
	if fromSameLeader {
		m.setCommitted(previous)
	}
}

// configPath is the node that each reconfiguration sets.
const configPath = "/zookeeper/config"

// lastConfig returns the last configuration of the history, or nil if it has none.
func (r *Replica) lastConfig() *quorum.Config {
	node := r.tree.Lookup(configPath)
	if node == nil {
		return nil
	}
	c, err := quorum.ParseConfig(string(node.Data()))
	if err != nil {
		return nil
	}
	return c
}
