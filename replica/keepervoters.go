package replica

// Only a zebu server with zebu.keeper can plan Keeper's writes. So a member announces them only
// while it knows that every voter is such a server.
//
// A server says so in the first packet of a link ([proto.ExtKeeper]). Only the leader has links to
// all others, so it reports to its learners what it knows. That is kept across elections: the flags
// do not change when a voter fails.
//
// A voter that is down can return without the dialect. It then has a link to the leader, or is the
// leader, and the members close the connections that have seen the flags. A learner gets LEADERINFO
// before it serves, so it never forwards one of Keeper's writes to a leader that cannot plan it.

import (
	"maps"
	"slices"

	"zebu/proto"
	"zebu/quorum"
	"zebu/zab"
)

// askKeeper is the kind of a [proto.Ask]. A learner that has begun to serve sends one. The leader
// answers with one for each server that it knows: ID is the server, and Value is 1 if it has the
// dialect.
const askKeeper = int32(proto.ExtKeeper)

// keeperServers is what a member knows about the dialect of other servers.
type keeperServers struct {
	has        map[proto.ServerID]bool // no entry means unknown
	unreported bool                    // as a leader, this server must report has to its learners
	asked      *zab.Learner            // the last role in which it has asked its leader

	// The flags were last decided with these configurations. changed means that has has changed.
	committed, lastSeen *quorum.Config
	changed             bool
}

func (k *keeperServers) record(id proto.ServerID, has bool) {
	if k.has == nil {
		k.has = map[proto.ServerID]bool{}
	}
	k.has[id], k.changed, k.unreported = has, true, true
}

// keeperExtension returns the extension with which this server announces the dialect, or 0.
func (m *Member) keeperExtension() proto.Extensions {
	if m.r.opt.Znode.Keeper {
		return proto.ExtKeeper
	}
	return 0
}

// exchangeKeeperReports sends a learner's question or the leader's answers, if they are due.
func (m *Member) exchangeKeeperReports() {
	k := &m.peers.keeper
	switch {
	case !m.r.opt.Znode.Keeper || !m.serving:
	case m.learner != nil && k.asked != m.learner:
		k.asked = m.learner
		if k.has[m.leaderID] {
			m.learner.Send(askPacket(proto.Ask{Kind: askKeeper}))
		}
	case m.leader != nil && k.unreported:
		k.unreported = false
		for _, to := range slices.Sorted(maps.Keys(m.owners)) {
			if k.has[to] {
				m.reportKeeperServers(to)
			}
		}
	}
}

func (m *Member) reportKeeperServers(to proto.ServerID) {
	has := m.peers.keeper.has
	for _, id := range slices.Sorted(maps.Keys(has)) {
		report := proto.Ask{Kind: askKeeper, ID: int64(id)}
		if has[id] {
			report.Value = 1
		}
		if id != m.o.ID {
			m.leader.Send(to, askPacket(report))
		}
	}
}

// handleKeeperAsk handles a learner's question or the leader's answer. It returns false if data is
// another kind of [proto.Ask].
func (m *Member) handleKeeperAsk(data []byte) bool {
	a, err := proto.DecodeAsk(data)
	switch {
	case err != nil || a.Kind != askKeeper:
		return false
	case m.leader != nil:
		m.peers.keeper.unreported = true
	default:
		m.peers.keeper.record(proto.ServerID(a.ID), a.Value == 1)
		m.updateKeeperFlags() // before the next delivery can open a session
	}
	return true
}

// keeperFlagsDue reports whether updateKeeperFlags has work to do.
func (m *Member) keeperFlagsDue() bool {
	k := &m.peers.keeper
	changed := k.changed || k.committed != m.committed || k.lastSeen != m.lastSeen
	return m.r.opt.Znode.Keeper && changed
}

// updateKeeperFlags decides whether new connections are offered Keeper's writes. It closes those
// that have them if a server that could lead is known to lack them. It needs exclusive access to
// the state.
func (m *Member) updateKeeperFlags() {
	if !m.keeperFlagsDue() {
		return
	}
	k := &m.peers.keeper
	k.committed, k.lastSeen, k.changed = m.committed, m.lastSeen, false
	all, lacking := true, false
	candidates := slices.Concat(m.committed.Members, m.newestConfig().Members)
	if m.leaderID != proto.NoServer { // its configuration may be newer
		candidates = append(candidates, quorum.Member{ID: m.leaderID})
	}
	for _, s := range candidates {
		if has, known := k.has[s.ID]; !has && !s.Observer && s.ID != m.o.ID {
			all, lacking = false, lacking || known
		}
	}
	m.r.keeperWrites = all
	for _, c := range m.r.conns {
		if lacking && c != nil && c.hasKeeperWrites() {
			m.r.closeConn(c)
		}
	}
}
