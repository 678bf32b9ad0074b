package extension

import (
	"maps"
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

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

// KeeperServers is what a member knows about the dialect of other servers.
type KeeperServers struct {
	has        map[proto.ServerID]bool // no entry means unknown
	unreported bool                    // as a leader, this server must report has to its learners

	// The last decision was made with these configurations. changed means that has has changed.
	committed, newest *quorum.Config
	changed           bool
}

// Record records whether a server has the dialect.
func (k *KeeperServers) Record(id proto.ServerID, has bool) {
	if k.has == nil {
		k.has = map[proto.ServerID]bool{}
	}
	k.has[id] = has
	k.changed = true
	k.unreported = true
}

// Has reports whether a server is known to have the dialect.
func (k *KeeperServers) Has(id proto.ServerID) bool { return k.has[id] }

// Asked records on the leader that a learner has asked for its reports.
func (k *KeeperServers) Asked() { k.unreported = true }

// TakeReports returns the leader's reports for its learners, if there is news or one has asked.
func (k *KeeperServers) TakeReports(self proto.ServerID) (reports []proto.Ask) {
	if !k.unreported {
		return nil
	}
	k.unreported = false
	for _, id := range slices.Sorted(maps.Keys(k.has)) {
		report := proto.Ask{Kind: AskKeeper, ID: int64(id)}
		if k.has[id] {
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

// Decide looks at the other servers that could lead. all says that they are known to have the
// dialect, and lacking that one of them is known to lack it. leader may be [proto.NoServer].
func (k *KeeperServers) Decide(
	committed, newest *quorum.Config, self, leader proto.ServerID,
) (all, lacking bool) {
	k.committed, k.newest = committed, newest
	k.changed = false
	candidates := slices.Concat(committed.Members, newest.Members)
	if leader != proto.NoServer { // its configuration may be newer
		candidates = append(candidates, quorum.Member{ID: leader})
	}
	all = true
	for _, s := range candidates {
		if has, known := k.has[s.ID]; !has && !s.Observer && s.ID != self {
			all = false
			lacking = lacking || known
		}
	}
	return all, lacking
}
