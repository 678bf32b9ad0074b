package failover

import (
	"slices"

	"zebu/proto"
	"zebu/replica/internal/learners"
)

// A leader that hears no quorum cannot tell followers that have paused from those that are cut off.
// An election would cost time in the first case, and the followers begin one themselves in the
// second. So the leader stops serving, but keeps its epoch. Its role ends in these cases:
//
//   - ZAB drops the silent followers after syncLimit, or their links close.
//   - A voter says that the leadership is over.
//   - The others could elect a leader, and it still hears a learner a limit later. That learner
//     would serve old data, and the others may need its vote.
//
// If the network fails in one direction, the followers still hear the leader. They then read in its
// heartbeats that it hears no quorum, and count it as unreachable.
//
// When a quorum answers its pings again, the leader continues without an election. While it waits:
//
//   - It reports that it does not serve, accepts no connection, and lets no session or lease
//     expire.
//   - It holds all output for its clients, but answers pings while their session leases last.
//   - If its peers could elect a leader, it closes its clients' connections as during an election.
//     If too many voters were already down, they stay.
//
// It does not wait if the followers that still have a link form no quorum. Only those with
// extension bit 23 count, which leave a leader that does not hear them. Nor does it wait if it is
// about to stop, or has readonlymode.enabled=true.

// reachesQuorum reports whether the sender of a heartbeat reaches a quorum without a server.
func (m *Monitor) reachesQuorum(h *proto.Heartbeat, without proto.ServerID) bool {
	isOut := func(id proto.ServerID) bool {
		return id == without || slices.Contains(h.Unreachable, id)
	}
	return m.el.IsQuorum(slices.DeleteFunc(slices.Clone(m.el.Voters().IDs()), isOut))
}

// holdsLearners reports whether a leader without a quorum keeps learners from another leader.
func (m *Monitor) holdsLearners(links *learners.Links) bool {
	isHeard := func(id proto.ServerID) bool { return !m.el.Peers().Silent(id) }
	return slices.ContainsFunc(links.IDs(), isHeard) && m.MayBeReplaced()
}

// MayBeReplaced reports whether the other voters could elect a leader without this server. They
// cannot if too many were already down for the voter that has become silent last.
func (m *Monitor) MayBeReplaced() bool {
	return m.reachesQuorum(m.el.Peers().LastBeforeSilence(m.el.Voters().IDs()), m.self)
}

// noteWhatLeaderHears records whether a learner's leader says that it hears a quorum.
func (m *Monitor) noteWhatLeaderHears(s Status) {
	peers := m.el.Peers()
	h := peers.Last(s.Leader)
	if h == nil || len(h.Unreachable) == 0 || m.reachesQuorum(h, proto.NoServer) {
		m.leaderHeardAt = peers.Clock()
	}
}

// isUseless reports whether this follower's leader sends heartbeats, but cannot serve it. After a
// pause of the follower, its leader's first heartbeats are old, so one of them proves nothing.
func (m *Monitor) isUseless(s Status) bool {
	peers := m.el.Peers()
	isDeaf := s.GetsPings && peers.Clock()-m.leaderHeardAt >= peers.Limit(s.Leader)
	return isDeaf || m.isLinkSilent(s)
}
