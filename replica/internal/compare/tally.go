package compare

import (
	"zebu/proto"
	"zebu/quorum"
)

// Facts describe the leader at one moment.
type Facts struct {
	Self              proto.ServerID
	Own               Version
	Committed, Newest *quorum.Config
	Expected          quorum.Set // the learners that are in sync, and take part in the comparison
}

// Tally is what follows from the learners' reports.
type Tally struct {
	Shared       bool       // a quorum has the leader's digest
	Others       quorum.Set // the learners with another digest that a quorum shares, or empty
	voterDiffers bool       // a voter's digest is not the leader's
	// incomplete means that reports are on their way: a voter in sync has not reported since the
	// last doubt, or those that differ have not reported on the same zxid.
	incomplete bool
}

// Tally counts the reports.
func (rs *Rounds) Tally(f Facts) (t Tally) {
	rs.decideDue = false
	rule := quorum.NewJoint(f.Committed.Verifier(), f.Newest.Verifier())
	voters := f.Committed.Voters().Union(f.Newest.Voters())

	same := quorum.NewSet(f.Self)
	reported := quorum.NewSet(f.Self)
	groups := map[Version]quorum.Set{}
	var differsAt proto.Zxid
	for _, id := range rs.reporters() {
		r := rs.reports[id]
		v := r.Version
		if r.differs {
			groups[v] = groups[v].Union(quorum.NewSet(id))
			if rule.HasQuorum(groups[v]) {
				t.Others = groups[v]
			}
		}
		// An agreement is also out of date if the leader's digest has changed without a transaction.
		outdated := !r.differs && (v.contradicts(f.Own) || v.contradicts(rs.changed))
		if r.Zxid == 0 || outdated || !voters.Has(id) {
			continue
		}
		if r.Zxid >= rs.doubt {
			reported.Add(id)
		}
		switch {
		case r.differs:
			t.incomplete = t.incomplete || (t.voterDiffers && r.Zxid != differsAt)
			t.voterDiffers = true
			differsAt = r.Zxid
		case reported.Has(id):
			same.Add(id)
		}
	}
	t.Shared = rule.HasQuorum(same)
	rs.shared = t.Shared
	for _, id := range f.Expected.IDs() {
		if voters.Has(id) && !reported.Has(id) {
			t.incomplete = true
		}
	}
	return t
}

// LeaderState returns the leader's state. before is the state so far.
func (t *Tally) LeaderState(before State) State {
	switch {
	case t.Shared:
		return Equal
	case t.Others.Len() > 0:
		return Wrong
	case t.voterDiffers && !t.incomplete:
		return Disputed
	case before.Differs(): // only a quorum ends that, not the departure of a witness
		return before
	case t.voterDiffers:
		return Unchecked
	case t.incomplete:
		return before
	}
	return Equal // the other voters cannot compare
}

// learnerState returns a learner's state. leader is the leader's.
func (t *Tally) learnerState(id proto.ServerID, r *report, leader State) State {
	switch {
	case r.Zxid == 0:
		return Unchecked
	case t.Others.Has(id):
		return Equal
	case r.differs && t.Shared:
		return Wrong
	case r.differs && t.incomplete:
		return Unchecked
	case r.differs || leader == Wrong:
		return Disputed
	}
	return leader
}
