package extension

import (
	"maps"
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// Only a zebu server with the setting zebu.keeper can plan the writes of Keeper's dialect. So a
// member offers them to clients only while it knows that every voter is such a server.
//
// A server announces its support in the first packet of a link ([proto.ExtKeeper]). Only the leader
// has links to all others, so it reports their support to its learners. Members keep that
// information across elections, so what clients are offered does not change when a voter fails.
//
// A voter can restart without the dialect. The others learn that from its link to the leader, or
// from its LEADERINFO if it leads, and close the connections that were offered Keeper's writes. A
// learner gets LEADERINFO before it serves, so it never forwards such a write to a leader that
// cannot plan it.

// KeeperServers tracks which other servers support Keeper's dialect.
type KeeperServers struct {
	supports   map[proto.ServerID]bool // no entry means unknown
	mustReport bool                    // the next TakeReports must return all entries

	// committed and newest are the configurations that the last Decide used. changed says that
	// Record has been called since.
	committed, newest *quorum.Config
	changed           bool
}

// Record stores whether server id supports Keeper's dialect.
func (k *KeeperServers) Record(id proto.ServerID, has bool) {
	if k.supports == nil {
		k.supports = map[proto.ServerID]bool{}
	}
	k.supports[id] = has
	k.changed = true
	k.mustReport = true
}

// Supports reports whether a server is known to support Keeper's dialect.
func (k *KeeperServers) Supports(id proto.ServerID) bool { return k.supports[id] }

// RequestReports makes the leader send its reports again, because a learner has asked for them.
func (k *KeeperServers) RequestReports() { k.mustReport = true }

// TakeReports returns one report per known server for the leader to send. It returns nil unless an
// entry was recorded or a learner has asked since the last call.
func (k *KeeperServers) TakeReports(self proto.ServerID) (reports []proto.Ask) {
	if !k.mustReport {
		return nil
	}
	k.mustReport = false
	for _, id := range slices.Sorted(maps.Keys(k.supports)) {
		report := proto.Ask{Kind: AskKeeper, ID: int64(id)}
		if k.supports[id] {
			report.Value = 1
		}
		if id != self {
			reports = append(reports, report)
		}
	}
	return reports
}

// MustDecide reports whether Decide must be called again, because Record was called or a
// configuration has changed since its last call.
func (k *KeeperServers) MustDecide(committed, newest *quorum.Config) bool {
	return k.changed || k.committed != committed || k.newest != newest
}

// Decide determines whether the other possible leaders support Keeper's dialect. They are the
// voters of both configurations, and leader unless it is [proto.NoServer]. all is true if each of
// them is known to support the dialect. lacking is true if at least one is known not to.
func (k *KeeperServers) Decide(
	committed, newest *quorum.Config, self, leader proto.ServerID,
) (all, lacking bool) {
	k.committed, k.newest = committed, newest
	k.changed = false
	candidates := slices.Concat(committed.Members, newest.Members)
	if leader != proto.NoServer { // it may be a voter only in a newer configuration
		candidates = append(candidates, quorum.Member{ID: leader})
	}
	all = true
	for _, s := range candidates {
		if has, known := k.supports[s.ID]; !has && !s.Observer && s.ID != self {
			all = false
			lacking = lacking || known
		}
	}
	return all, lacking
}
