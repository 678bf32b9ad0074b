package extension

import (
	"maps"
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// Only a zebu server with zebu.keeper can plan the write operations of ClickHouse Keeper's dialect.
// So a member offers them to clients only while it knows that every voter is such a server.
//
// A server announces its support in the first packet of a link ([proto.ExtKeeper]). Only the leader
// has links to all others, so it reports their support to its learners. Members keep that
// information across elections, so the offered flags do not change when a voter fails.
//
// A voter can restart without the dialect. The others learn that from its link to the leader, or
// from its LEADERINFO if it leads, and close the connections that were offered Keeper's writes. A
// learner gets LEADERINFO before it serves, so it never forwards such a write to a leader that
// cannot plan it.

// KeeperServers tracks which other servers support Keeper's dialect.
type KeeperServers struct {
	supports   map[proto.ServerID]bool // no entry means unknown
	unreported bool                    // the learners must be sent the current entries

	// committed and newest are the configurations that the last Decide used. changed says that an
	// entry has been recorded since.
	committed, newest *quorum.Config
	changed           bool
}

// Record records whether a server has the dialect.
func (k *KeeperServers) Record(id proto.ServerID, has bool) {
	if k.supports == nil {
		k.supports = map[proto.ServerID]bool{}
	}
	k.supports[id] = has
	k.changed = true
	k.unreported = true
}

// Supports reports whether a server is known to have the dialect.
func (k *KeeperServers) Supports(id proto.ServerID) bool { return k.supports[id] }

// RequestReports makes the leader send its reports again, because a learner has asked for them.
func (k *KeeperServers) RequestReports() { k.unreported = true }

// TakeReports returns one report per known server for the leader to send. It returns nil unless an
// entry was recorded or a learner has asked since the last call.
func (k *KeeperServers) TakeReports(self proto.ServerID) (reports []proto.Ask) {
	if !k.unreported {
		return nil
	}
	k.unreported = false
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

// MustDecide reports whether anything has changed since the last call of Decide.
func (k *KeeperServers) MustDecide(committed, newest *quorum.Config) bool {
	return k.changed || k.committed != committed || k.newest != newest
}

// Decide checks the other servers that could become leader. all is true if each of them is known to
// support the dialect. lacking is true if at least one is known not to support it. leader may be
// [proto.NoServer].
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
