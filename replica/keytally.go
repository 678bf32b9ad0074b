package replica

import (
	"zebu/proto"
	"zebu/quorum"
)

// keyTally is what follows from the learners' reports about their key spaces.
type keyTally struct {
	shared       bool       // a quorum has the leader's keys
	others       quorum.Set // the learners with other keys that a quorum shares, or empty
	voterDiffers bool       // a voter's digest is not the leader's
	// incomplete means that reports are on their way: a voter in sync has not reported since the
	// last doubt, or those that differ have not reported on the same zxid.
	incomplete bool
}

// keyVersion is the digest of a key space at a zxid.
type keyVersion struct {
	zxid   proto.Zxid
	digest uint64
}

// contradicts reports whether two versions have different keys at the same zxid.
func (v keyVersion) contradicts(o keyVersion) bool { return v.zxid == o.zxid && v != o }

// tallyKeys counts the reports of the given learners.
func (m *Member) tallyKeys(learners []proto.ServerID) (t keyTally) {
	rounds := &m.keys.leading
	committed, lastSeen := m.leader.Configs()
	rule := quorum.NewJoint(committed.Verifier(), lastSeen.Verifier())
	voters := committed.Voters().Union(lastSeen.Voters())

	same := quorum.NewSet(m.o.ID)
	reported := quorum.NewSet(m.o.ID)
	groups := map[keyVersion]quorum.Set{}
	now := keyVersion{m.r.Reached(), m.r.kv.store.Digest()}
	var differsAt proto.Zxid
	for _, id := range learners {
		r := rounds.reports[id]
		v := keyVersion{r.zxid, r.digest}
		if r.differs {
			groups[v] = groups[v].Union(quorum.NewSet(id))
			if rule.HasQuorum(groups[v]) {
				t.others = groups[v]
			}
		}
		// An agreement is also out of date if the leader's keys have changed without a transaction.
		outdated := !r.differs && (v.contradicts(now) || v.contradicts(rounds.changed))
		if r.zxid == 0 || outdated || !voters.Has(id) {
			continue
		}
		if r.zxid >= rounds.doubt {
			reported.Add(id)
		}
		switch {
		case r.differs:
			t.incomplete = t.incomplete || (t.voterDiffers && r.zxid != differsAt)
			t.voterDiffers, differsAt = true, r.zxid
		case reported.Has(id):
			same.Add(id)
		}
	}
	t.shared = rule.HasQuorum(same)
	inSync := m.leader.InSync()
	for _, id := range inSync.IDs() {
		if voters.Has(id) && m.comparesKeys(id) && !reported.Has(id) {
			t.incomplete = true
		}
	}
	return t
}

// leaderState returns the state of the leader's keys. before is the state so far.
func (t *keyTally) leaderState(before KeyState) KeyState {
	switch {
	case t.shared:
		return KeysEqual
	case t.others.Len() > 0:
		return KeysWrong
	case t.voterDiffers && !t.incomplete:
		return KeysDisputed
	case before.Differs(): // only a quorum ends that, not the departure of a witness
		return before
	case t.voterDiffers:
		return KeysUnchecked
	case t.incomplete:
		return before
	}
	return KeysEqual // the other voters cannot compare
}

// learnerState returns the state of a learner's keys. leader is the state of the leader's.
func (t *keyTally) learnerState(id proto.ServerID, r *keyReport, leader KeyState) KeyState {
	switch {
	case r.zxid == 0:
		return KeysUnchecked
	case t.others.Has(id):
		return KeysEqual
	case r.differs && t.shared:
		return KeysWrong
	case r.differs && t.incomplete:
		return KeysUnchecked
	case r.differs || leader == KeysWrong:
		return KeysDisputed
	}
	return leader
}
