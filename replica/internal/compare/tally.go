package compare

import (
	"zebu/proto"
	"zebu/quorum"
)

// Facts are the leader's inputs to [Rounds.Tally].
type Facts struct {
	Self proto.ServerID // the leader's id
	Own  Version        // the leader's digest, and the zxid at which it was computed
	// Committed and Newest are the committed and the last proposed configuration. A digest needs a
	// quorum in both.
	Committed, Newest *quorum.Config
	// Expected contains the servers that should report: those in sync that support the comparison.
	Expected quorum.Set
}

// Tally summarises the learners' reports on the leader's digest.
type Tally struct {
	QuorumAgrees bool       // a quorum has the leader's digest
	OtherQuorum  quorum.Set // learners that form a quorum with another digest, or empty
	voterDiffers bool       // a voter's digest is not the leader's
	// incomplete means that reports are outstanding: a voter in sync has not reported since the
	// last mismatch, or the voters that differ have reported on different zxids.
	incomplete bool
}

// Tally counts which digests the learners have reported, and whether a quorum shares one.
func (rs *Rounds) Tally(f Facts) (t Tally) {
	rs.tallyDue = false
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
				t.OtherQuorum = groups[v]
			}
		}
		// A learner's agreement no longer counts if the leader's digest has since changed at the
		// same zxid.
		outdated := !r.differs && (v.contradicts(f.Own) || v.contradicts(rs.changedWithoutTxn))
		if r.Zxid == 0 || outdated || !voters.Has(id) {
			continue
		}
		if r.Zxid >= rs.lastMismatchZxid {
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
	t.QuorumAgrees = rule.HasQuorum(same)
	rs.quorumAgrees = t.QuorumAgrees
	for _, id := range f.Expected.IDs() {
		if voters.Has(id) && !reported.Has(id) {
			t.incomplete = true
		}
	}
	return t
}

// LeaderState returns the leader's new comparison result, given its previous one.
func (t *Tally) LeaderState(before State) State {
	switch {
	case t.QuorumAgrees:
		return Equal
	case t.OtherQuorum.Len() > 0:
		return Wrong
	case t.voterDiffers && !t.incomplete:
		return Disputed
	case before.Differs(): // it stays diverged even if the differing voter has disconnected
		return before
	case t.voterDiffers:
		return Unchecked
	case t.incomplete:
		return before
	}
	return Equal // the other voters do not support the comparison
}

// learnerState returns a learner's comparison result, given the leader's.
func (t *Tally) learnerState(id proto.ServerID, r *report, leader State) State {
	switch {
	case r.Zxid == 0:
		return Unchecked
	case t.OtherQuorum.Has(id):
		return Equal
	case r.differs && t.QuorumAgrees:
		return Wrong
	case r.differs && t.incomplete:
		return Unchecked
	case r.differs || leader == Wrong:
		return Disputed
	}
	return leader
}
