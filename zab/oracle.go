package zab

import (
	"zebu/quorum"
)

// oracleAnswer is the last answer of the oracle of a two-server ensemble (oraclePath,
// docs/protocol/election.md#quorums). A new follower resets it.
type oracleAnswer uint8

const (
	noAnswer oracleAnswer = iota
	denied
	granted
)

// AsksOracle reports whether the oracle's answer matters now: the ensemble has at most two voters,
// and no follower is synchronised. The caller must then ask the oracle again and again, each time
// before it calls [Leader.Tick].
func (l *Leader) AsksOracle() bool {
	if !l.o.Oracle || l.phase == leaderEnded {
		return false
	}
	return quorum.Oracle{Needed: l.hasNoFollower()}.Applies(l.verifier)
}

// SetOracleAnswer passes in the oracle's answer. If the oracle grants, this server alone is a
// quorum until the oracle denies, or a follower is synchronised. When that follower is lost, the
// oracle must grant again. The history and the transactions must still be on this server's own
// disk.
func (l *Leader) SetOracleAnswer(grants bool) {
	if !l.AsksOracle() {
		return
	}
	l.oracleAnswer = denied
	if !grants {
		return
	}
	l.oracleAnswer = granted
	switch l.phase {
	case waitingForEpochs:
		l.chooseEpoch()
	case waitingForAckEpoch:
		l.startSync()
	case syncing:
		l.establish()
	case broadcasting:
		l.commit()
		l.checkRound()
	}
}

// hasNoFollower reports whether no follower is synchronised.
func (l *Leader) hasNoFollower() bool {
	for _, p := range l.peers {
		if p.synced && !p.observer {
			return false
		}
	}
	return true
}

// hasQuorum reports whether acks are a quorum by the given rule, or the oracle allows this server
// to continue without one.
func (l *Leader) hasQuorum(rule quorum.Verifier, acks quorum.Set) bool {
	if rule.HasQuorum(acks) {
		return true
	}
	mayLeadAlone := l.oracleAnswer == granted && acks.Has(l.o.ID) && l.hasNoFollower()
	return mayLeadAlone && quorum.Oracle{Needed: true, Grants: true}.HasQuorum(rule, acks)
}
