package membership

import (
	"slices"

	"zebu/proto"
	"zebu/quorum"
	"zebu/replica/internal/state"
	"zebu/zab"
)

// History is a member's applied state and its tail. Together they equal what a restart would read
// from disk.
type History struct {
	State *state.Machine
	Tail  []zab.Txn // logged after State, but not applied
}

// last returns the zxid at which the history ends.
func (h History) last() proto.Zxid {
	if n := len(h.Tail); n > 0 {
		return h.Tail[n-1].Zxid
	}
	return h.State.Applied
}

// ReconcileProposal replaces the proposed configuration with the last one in the history, unless
// [Membership.MayKeepProposal] is true. Call it before each election (rule 3 in the package
// comment). damaged says that the history is known to be incomplete. The next
// [Membership.OrderWrites] saves the change, so that ZooKeeper and older releases would start with
// the same proposal.
func (m *Membership) ReconcileProposal(history History, damaged bool) {
	if !m.MayKeepProposal(history, damaged) {
		m.setProposal(history.lastReconfig())
		m.unsavedProposal = true
	}
}

// MayKeepProposal reports whether a member may enter an election with its proposed configuration:
// it has none, the history contains it, or [Membership.historyIsAuthoritative] is false.
func (m *Membership) MayKeepProposal(history History, damaged bool) bool {
	if m.proposed == nil || !m.historyIsAuthoritative(history, damaged) {
		return true
	}
	version := m.proposed.Version
	if logged := history.lastReconfig(); logged != nil && logged.Version >= version {
		return logged.Version == version
	}
	// PublishConfig has overwritten the znode, so only the zxids show whether the history has the
	// proposal.
	return isAtOrBeforeInEpoch(version, history.last())
}

// historyIsAuthoritative reports whether the proposal must be dropped if the history lacks it. It
// returns false if the proposal never had a transaction, or is known to be committed. It also
// returns false if the history is corrupt or may have been wiped, because the configuration files
// can outlive the lost transaction.
func (m *Membership) historyIsAuthoritative(history History, damaged bool) bool {
	isCommitted := m.committedProposal != nil && m.proposed.Version == m.committedProposal.Version
	isIncomplete := damaged || history.last() == 0
	return !isFirstConfig(m.proposed) && !isCommitted && !isIncomplete
}

// RepairConfigNode writes the proposed configuration into /zookeeper/config if the snapshot just
// loaded includes the proposal's transaction. ZooKeeper overwrites that znode with the committed
// configuration when it synchronises, so its snapshots can be outdated. The repair matters once the
// history has reached a later epoch: then only the znode shows that the history contains the
// proposal. wall is the wall-clock time.
func (m *Membership) RepairConfigNode(history state.Exclusive, wall proto.Millis) {
	c := m.proposed
	if c == nil || isFirstConfig(c) || !isAtOrBeforeInEpoch(c.Version, history.LoadedAt) {
		return
	}
	logged := History{State: history.Machine}.lastReconfig()
	if logged == nil || logged.Version < c.Version {
		history.SetConfig(c, wall)
	}
}

// PublishConfig writes the committed configuration into /zookeeper/config when service begins, and
// reports whether the znode's data changed. A read-only server with a proposal writes nothing,
// because the znode must still show whether the history contains that proposal.
func (m *Membership) PublishConfig(
	s state.Exclusive, wall proto.Millis, readOnly bool,
) (changed bool) {
	if readOnly && m.proposed != nil {
		return false
	}
	node := s.Tree.Lookup(proto.ConfigPath)
	changed = node != nil && string(node.Data()) != m.committed.String()
	s.SetConfig(m.committed, wall)
	return changed
}

// lastReconfig returns the configuration of the last reconfiguration in the history. It returns nil
// if there is none, or if PublishConfig has overwritten it with an initial configuration.
func (h History) lastReconfig() *quorum.Config {
	c, err := quorum.ParseConfig(string(h.configText()))
	if err != nil || isFirstConfig(c) {
		return nil
	}
	return c
}

// configText returns the data of /zookeeper/config at the end of the history.
func (h History) configText() []byte {
	for _, t := range slices.Backward(h.Tail) {
		if text := proposedConfigText(t.Data); text != nil {
			return text
		}
	}
	if node := h.State.Tree.Lookup(proto.ConfigPath); node != nil {
		return node.Data()
	}
	return nil
}

// isAtOrBeforeInEpoch reports whether z is in the epoch of last, and not after it. A history has no
// gap within an epoch, so one that contains last contains z too.
func isAtOrBeforeInEpoch(z, last proto.Zxid) bool { return z.Epoch() == last.Epoch() && z <= last }

// isFirstConfig reports whether c is an initial configuration, from a zoo.cfg without a version. A
// leader commits it without a transaction, and gives it the start of its epoch as its version.
func isFirstConfig(c *quorum.Config) bool { return c.Version.Counter() == 0 }
