package replica

import (
	"cmp"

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
//     history instead, or none if that is not newer than the committed one. The exceptions are in
//     [Member.historyDecides].
//
// The history alone is not enough, because an operator can replace the members in the files. The
// next leader gives these members a version above all that the history has, and the files have that
// version before they get another proposal. So rule 3 does not bring the old members back.

// recordProposal records a configuration that a leader has sent, in a transaction or with
// NEWLEADER, and adds the write that saves it (rule 1). A configuration that is committed already,
// or that has no transaction, must not replace the proposal yet (rule 2).
func (m *Member) recordProposal(issued []zab.Write, c *quorum.Config) []zab.Write {
	if c == nil || c.Version <= m.committed.Version || isFirstConfig(c) {
		return issued
	}
	m.setProposal(c)
	return m.saveProposal(issued)
}

// adoptLeadersProposal is called when a learner has its leader's history on disk (rule 2). That
// history has everything that may have been committed. So a proposal that NEWLEADER did not contain
// has failed (docs/protocol/reconfiguration.md#a-change-that-fails).
func (m *Member) adoptLeadersProposal(issued []zab.Write) []zab.Write {
	if m.reconfig.fromLeader == nil {
		return issued
	}
	before := m.lastSeen
	m.setProposal(m.reconfig.fromLeader)
	if m.newestConfig().Version == cmp.Or(before, m.committed).Version {
		return issued
	}
	return m.saveProposal(issued)
}

// takeProposalFromHistory is called before each election (rule 3). The next [Member.Ready] saves a
// change, so that ZooKeeper and earlier releases would start with the same proposal.
func (m *Member) takeProposalFromHistory() {
	if m.lastSeen == nil || !m.historyDecides(m.lastSeen) {
		return
	}
	logged := m.r.lastReconfig()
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
	return precedesInEpoch(version, m.r.applied) // [Member.setConfigNode] has overwritten the node
}

// precedesInEpoch reports whether z is in the epoch of last, and not after it. A history has no gap
// within an epoch, so one that contains last contains z too.
func precedesInEpoch(z, last proto.Zxid) bool { return z.Epoch() == last.Epoch() && z <= last }

// repairConfigNode writes a proposal into the node if the snapshot that was just loaded contains
// its transaction. ZooKeeper overwrites the node with the committed configuration when it
// synchronises, so its snapshots can be behind. Once the history has grown into a later epoch, only
// the node shows that it contains the proposal.
func (r *Replica) repairConfigNode(proposal *quorum.Config) {
	if proposal == nil || isFirstConfig(proposal) || !precedesInEpoch(proposal.Version, r.loadedAt) {
		return
	}
	if logged := r.lastReconfig(); logged == nil || logged.Version < proposal.Version {
		r.tree.SetConfig(proposal, r.now.Wall, &r.res)
	}
}

// historyDecides reports whether a proposal is void if the history lacks it. That is not so if it
// never had a transaction, if it is known to be committed, or if the history is damaged or may have
// been wiped. The files of the configuration outlive the data directory.
func (m *Member) historyDecides(c *quorum.Config) bool {
	isCommitted := m.o.LastSeenCommitted && c.Version == m.o.LastSeen.Version
	isIncomplete := m.lost || m.r.applied == 0
	return !isFirstConfig(c) && !isCommitted && !isIncomplete
}

// isFirstConfig reports whether c has the members of a zoo.cfg without a version. A leader commits
// these without a transaction, and gives them the start of its epoch as their version.
func isFirstConfig(c *quorum.Config) bool { return c.Version.Counter() == 0 }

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

// lastReconfig returns the configuration of the last reconfiguration in the history, as the tree has
// it. It returns nil if there is none, or if [Member.setConfigNode] has replaced it by a first one.
func (r *Replica) lastReconfig() *quorum.Config {
	node := r.tree.Lookup(configPath)
	if node == nil {
		return nil
	}
	c, err := quorum.ParseConfig(string(node.Data()))
	if err != nil || isFirstConfig(c) {
		return nil
	}
	return c
}
