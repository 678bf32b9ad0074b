package replica

import (
	"zebu/proto"
	"zebu/quorum"
)

// absentVoters are the servers that are known not to vote: they refuse connections, or abstain.
// Servers that are only silent are not among them.
type absentVoters struct{ ids quorum.Set }

func (a *absentVoters) set(id proto.ServerID, absent bool) {
	if absent {
		a.ids.Add(id)
	} else {
		a.ids.Remove(id)
	}
}

// recordVote records whether a voter abstains.
func (m *Member) recordVote(from proto.ServerID, n *proto.Notification) {
	if m.committed.Voters().Has(from) {
		m.absent.set(from, n.Zxid == -1)
	}
}

// HasWholeLog reports whether this server has no leader, and its state contains all of its log. The
// last transactions may not be committed.
func (m *Member) HasWholeLog() bool { return m.phase == inElection && !m.Lost() && m.r.applied > 0 }

// MajorityIsDown reports whether so many servers refuse connections or abstain that no leader can
// be elected.
func (m *Member) MajorityIsDown() bool {
	rest := m.committed.Voters().Clone()
	for _, id := range m.absent.ids.IDs() {
		rest.Remove(id)
	}
	return !m.committed.Verifier().HasQuorum(rest)
}
