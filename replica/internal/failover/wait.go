package failover

import (
	"slices"

	"zebu/proto"
	"zebu/replica/internal/learners"
)

// A leader that cannot reach a quorum does not know whether its followers are paused or
// partitioned. If they are paused, an election would only cost time. If they are partitioned, they
// start an election themselves. So the leader stops serving, but keeps its epoch. Its role ends in
// these cases:
//
//   - ZAB drops the silent followers after syncLimit, or their links close.
//   - A voter says that the leadership is over.
//   - The others could elect a new leader, and after one failure timeout the old one can still
//     reach a learner. That learner would serve stale data, and the others may need its vote.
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
//     If too many voters were already down for an election, the connections stay open.
//
// The leader waits only if it forms a quorum with the followers that still have a link. Only
// followers with proto.ExtLeavesIsolatedLeader count, because the others would not leave a leader
// that cannot hear them. It never waits if it is shutting down, or has readonlymode.enabled=true.

// reachesQuorum reports whether the sender of h can reach a quorum of voters without the excluded
// server, which may be [proto.NoServer].
func (m *Monitor) reachesQuorum(h *proto.Heartbeat, excluded proto.ServerID) bool {
	isOut := func(id proto.ServerID) bool {
		return id == excluded || slices.Contains(h.Unreachable, id)
	}
	return m.el.IsQuorum(slices.DeleteFunc(slices.Clone(m.el.Voters().IDs()), isOut))
}

// blocksOtherLeader reports whether this leader, which has no quorum, may be hindering an election:
// the other voters could elect a leader, but a reachable learner still has a link to this one.
func (m *Monitor) blocksOtherLeader(links *learners.Links) bool {
	isHeard := func(id proto.ServerID) bool { return !m.el.Peers().IsUnresponsive(id) }
	return slices.ContainsFunc(links.IDs(), isHeard) && m.MayBeReplaced()
}

// MayBeReplaced reports whether the other voters could elect a leader without this server. It uses
// the final heartbeat of the voter that became unresponsive last, and returns false if that voter
// could already reach too few of the others.
func (m *Monitor) MayBeReplaced() bool {
	return m.reachesQuorum(m.el.Peers().LastBeforeSilence(m.el.Voters().IDs()), m.self)
}

// recordLeaderQuorum sets leaderHadQuorumAt to now, unless the leader's last heartbeat shows that
// it cannot reach a quorum.
func (m *Monitor) recordLeaderQuorum(s Status) {
	peers := m.el.Peers()
	h := peers.Last(s.Leader)
	if h == nil || len(h.Unreachable) == 0 || m.reachesQuorum(h, proto.NoServer) {
		m.leaderHadQuorumAt = peers.Clock()
	}
}

// leaderCannotServe reports whether this follower's leader cannot serve it despite sending
// heartbeats: its link is dead, or it has reported for a whole timeout that it reaches no quorum.
// One such heartbeat is not enough, because those that arrive after a pause of the follower are
// stale.
func (m *Monitor) leaderCannotServe(s Status) bool {
	peers := m.el.Peers()
	isDeaf := s.GetsPings && peers.Clock()-m.leaderHadQuorumAt >= peers.Limit(s.Leader)
	return isDeaf || m.isLinkSilent(s)
}
