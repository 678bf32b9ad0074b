package recovery

import (
	"cmp"
	"slices"
)

// Action is what the operator does. Of the first four, a lower one changes less.
type Action uint8

// The actions. Each command runs while its server is stopped.
const (
	Wait       Action = iota // the running members can elect a leader
	Restart                  // they can after a restart of this server
	AcceptLoss               // zebu recover --accept-loss
	Alone                    // zebu recover, after AcceptLoss if [Step.RepairsFirst]
	Rejoin                   // zebu rejoin
)

// Step is an action on one server.
type Step struct {
	Action  Action
	On      Report
	Keeps   Report // the member whose history wins
	StopAll bool   // another history is in service, and all servers must be stopped first
}

// RepairsFirst reports whether the server must accept its own loss before it can continue alone.
func (s Step) RepairsFirst() bool { return s.Action == Alone && s.On.isCorrupt() }

func (r Report) isCorrupt() bool { return r.Standing == Damaged || r.Standing == BadKeys }

func (r Report) waits() bool { return r.MissingConsent != "" }

func serves(r Report) bool { return r.Serves }

// Next returns what the operator can do. A single step discards nothing that a reporting member
// has. If there are several, histories have diverged, and the operator must choose which to keep.
// There is none if one history is in service, or if no member with data responds.
func Next(reports []Report) (steps []Step) {
	if slices.ContainsFunc(reports, serves) {
		return besideService(reports)
	}
	waits := slices.ContainsFunc(reports, Report.waits)
	for _, s := range reports {
		if !waits && s.expectsLeader(reports) {
			return []Step{{Action: Wait, On: s, Keeps: s}}
		}
	}
	for _, s := range newest(reports) {
		steps = append(steps, Step{Action: s.action(reports), On: s, Keeps: s})
	}
	if len(steps) > 0 {
		return steps
	}
	for _, s := range reports { // no member has data
		mayBegin := s.Standing == Damaged || s.allAreEmpty(reports) ||
			(s.waits() && s.quorumIsNew(reports))
		if mayBegin && s.action(reports) == AcceptLoss {
			return []Step{{Action: AcceptLoss, On: s, Keeps: s}}
		}
	}
	return nil
}

// besideService returns the choices if a member has diverged from a history that is in service.
func besideService(reports []Report) (steps []Step) {
	s := reports[slices.IndexFunc(reports, serves)]
	for _, r := range reports { // a member that has just got a snapshot does not know the time
		if r.Serves && r.LastWrite > s.LastWrite && r.sharesHistory(s) {
			s = r
		}
	}
	diverged := slices.DeleteFunc(slices.Clone(reports), func(r Report) bool {
		mayCatchUp := r.Joins || r.hidesOrigin() || !r.hasData()
		return mayCatchUp || r.sharesHistory(s)
	})
	if slices.ContainsFunc(diverged, serves) {
		steps = append(steps, Step{Action: Alone, On: s, Keeps: s, StopAll: true})
	} else {
		for _, r := range diverged {
			steps = append(steps, Step{Action: Rejoin, On: r, Keeps: s})
		}
	}
	for _, r := range newest(diverged) {
		steps = append(steps, Step{Action: Alone, On: r, Keeps: r, StopAll: true})
	}
	return steps
}

// newest returns the member with the most data of each history. Abandoned histories come last.
func newest(reports []Report) (best []Report) {
	for _, r := range reports {
		exceeds := func(o Report) bool { return o.exceeds(r) }
		if !r.hasData() || slices.ContainsFunc(reports, exceeds) {
			continue
		}
		if at := slices.IndexFunc(best, r.sharesHistory); at < 0 {
			best = append(best, r)
		} else if r.winsTie(best[at], reports) {
			best[at] = r
		}
	}
	slices.SortStableFunc(best, func(a, b Report) int {
		return cmp.Compare(b.Has.Origin, a.Has.Origin)
	})
	return best
}

// winsTie chooses between members with the same position. The zxid of a damaged member of 'zebu
// etcd' may be that of its keys, while its znodes are lost.
func (r Report) winsTie(o Report, reports []Report) bool {
	if r.isCorrupt() != o.isCorrupt() {
		return o.isCorrupt()
	}
	if a, b := r.action(reports), o.action(reports); a != b {
		return a < b
	}
	return r.waits() // its log names the same command
}

// action returns the smallest action after which r's data is in service.
func (r Report) action(reports []Report) Action {
	afterRestart := func(o Report) bool { return o.ID == r.ID || o.votesWith(r) }
	switch {
	case r.Standing == Superseded && r.hasQuorum(reports, afterRestart):
		return Restart
	case r.Legacy || !r.canLead():
		return Alone
	case !r.hasQuorum(reports, func(o Report) bool { return o.follows(r) }):
		return Alone
	case r.hasAccepted(reports):
		return Wait
	}
	return AcceptLoss
}

// votesWith reports whether r votes with an intact copy of s's history. ZooKeeper reports no data
// to clients while it has no leader, and always votes.
func (r Report) votesWith(s Report) bool {
	return r.Standing == Unknown || (r.Standing == Intact && r.sharesHistory(s))
}

// expectsLeader reports whether a quorum votes for r's history.
func (r Report) expectsLeader(reports []Report) bool {
	isCandidate := r.Standing == Intact || (r.Standing == New && r.allAreEmpty(reports))
	return isCandidate && r.canLead() && r.hasQuorum(reports, func(o Report) bool {
		return o.votesWith(r) || o.Standing == New || (o.Joins && !r.Joins && r.Has.Origin > 0)
	})
}

// hasAccepted reports whether a loss has been accepted on r, and another run would not help. It
// would if a member's epoch is so late that the first run does not cover it.
func (r Report) hasAccepted(reports []Report) bool {
	return r.Standing == Recovered && !slices.ContainsFunc(reports, func(o Report) bool {
		if o.Standing == Recovered {
			return Precedes(r.Accepted, o.Accepted)
		}
		return o.Standing != Intact && !Precedes(o.Accepted, r.Accepted)
	})
}

// quorumIsNew reports whether r and members that have never heard of a history are a quorum, and no
// member has data.
func (r Report) quorumIsNew(reports []Report) bool {
	isNew := func(o Report) bool { return o.ID == r.ID || o.Standing == New }
	return noneHasData(reports) && r.hasQuorum(reports, isNew)
}

// allAreEmpty reports whether all of r's voters respond, and no member has data.
func (r Report) allAreEmpty(reports []Report) bool {
	if r.Quorum == nil {
		return false
	}
	missing := r.Quorum.Voters().Clone()
	for _, o := range reports {
		missing.Remove(o.ID)
	}
	return noneHasData(reports) && missing.Len() == 0
}

// noneHasData reports whether several members respond, and none has any data.
func noneHasData(reports []Report) bool {
	return len(reports) > 1 && !slices.ContainsFunc(reports, func(o Report) bool {
		return o.hasData() || o.Standing == Unknown || o.Standing == Recovered
	})
}
