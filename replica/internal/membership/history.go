package membership

import (
	"slices"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/state"
	"zebu/zab"
)

// configPath is the node that each reconfiguration sets.
const configPath = "/zookeeper/config"

// History is what a restart would read.
type History struct {
	State *state.Machine
	Tail  []zab.Txn // follows State in the log, and is not applied
}

// last returns the zxid at which the history ends.
func (h History) last() proto.Zxid {
	if n := len(h.Tail); n > 0 {
		return h.Tail[n-1].Zxid
	}
	return h.State.Applied
}

// BeforeElection applies rule 3. damaged says that the history is known to be incomplete. The next
// call of [Membership.Order] saves a change, so that ZooKeeper and earlier releases would start
// with the same proposal.
func (m *Membership) BeforeElection(history History, damaged bool) {
	if !m.Fits(history, damaged) {
		m.setProposal(history.lastReconfig())
		m.unsavedProposal = true
	}
}

// Fits reports whether a member may enter an election with its proposal.
func (m *Membership) Fits(history History, damaged bool) bool {
	if m.proposed == nil || !m.historyDecides(history, damaged) {
		return true
	}
	version := m.proposed.Version
	if logged := history.lastReconfig(); logged != nil && logged.Version >= version {
		return logged.Version == version
	}
	// [Membership.Publish] has overwritten the node
	return precedesInEpoch(version, history.last())
}

// historyDecides reports whether the proposal is void if the history lacks it. That is not so if it
// never had a transaction, if it is known to be committed, or if the history is damaged or may have
// been wiped. The files of the configuration outlive the data directory.
func (m *Membership) historyDecides(history History, damaged bool) bool {
	isCommitted := m.committedAtStart != nil && m.proposed.Version == m.committedAtStart.Version
	isIncomplete := damaged || history.last() == 0
	return !isFirstConfig(m.proposed) && !isCommitted && !isIncomplete
}

// RepairNode writes the proposal into the node if the snapshot that was just loaded contains its
// transaction. ZooKeeper overwrites the node with the committed configuration when it synchronises,
// so its snapshots can be behind. Once the history has grown into a later epoch, only the node
// shows that it contains the proposal.
func (m *Membership) RepairNode(history state.Exclusive, wall proto.Millis) {
	c := m.proposed
	if c == nil || isFirstConfig(c) || !precedesInEpoch(c.Version, history.LoadedAt) {
		return
	}
	logged := History{State: history.Machine}.lastReconfig()
	if logged == nil || logged.Version < c.Version {
		history.SetConfig(c, wall)
	}
}

// Publish writes the committed configuration into its node when service begins, and reports whether
// that has changed the node's data. A read-only server leaves a proposal there, because the node
// shows whether the history contains it.
func (m *Membership) Publish(s state.Exclusive, wall proto.Millis, readOnly bool) (changed bool) {
	if readOnly && m.proposed != nil {
		return false
	}
	node := s.Tree.Lookup(configPath)
	changed = node != nil && string(node.Data()) != m.committed.String()
	s.SetConfig(m.committed, wall)
	return changed
}

// lastReconfig returns the configuration of the last reconfiguration in the history. It returns nil
// if there is none, or if Publish has replaced it by a first one.
func (h History) lastReconfig() *quorum.Config {
	c, err := quorum.ParseConfig(string(h.configText()))
	if err != nil || isFirstConfig(c) {
		return nil
	}
	return c
}

// configText returns the data that the node of the configuration has at the end of the history.
func (h History) configText() []byte {
	for _, t := range slices.Backward(h.Tail) {
		if text := proposedIn(t.Data); text != nil {
			return text
		}
	}
	if node := h.State.Tree.Lookup(configPath); node != nil {
		return node.Data()
	}
	return nil
}

// precedesInEpoch reports whether z is in the epoch of last, and not after it. A history has no gap
// within an epoch, so one that contains last contains z too.
func precedesInEpoch(z, last proto.Zxid) bool { return z.Epoch() == last.Epoch() && z <= last }

// isFirstConfig reports whether c has the members of a zoo.cfg without a version. A leader commits
// these without a transaction, and gives them the start of its epoch as their version.
func isFirstConfig(c *quorum.Config) bool { return c.Version.Counter() == 0 }
