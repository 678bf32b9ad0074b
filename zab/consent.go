package zab

import (
	"fmt"
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// Succession says whose consent a new leader needs, besides a quorum of its own configuration.
// docs/protocol/election.md#consent has the rules, and says why they are safe.
type Succession struct {
	Earlier quorum.Lineage
	// IsEmpty says that the leader has no data, although an absent voter may have some.
	IsEmpty bool
	// EntersLast makes the leader enter its epoch only after the rest of its quorums. The caller
	// sets it if the leader then stores a new rule. An epoch that fails earlier leaves the leader
	// without that rule, whose other voters may all be empty.
	EntersLast bool
}

// consent is what a leader has learnt about its [Succession], beyond the answers of its voters.
type consent struct {
	// kept are the servers that have entered an earlier epoch, and still have that history. A former
	// standalone server without an epoch counts if it has exactly the leader's history. Between its
	// first packet and ACKEPOCH, any server with an accepted epoch counts.
	kept         quorum.Set
	observers    quorum.Set // have reported their accepted epochs
	observerAcks quorum.Set // have accepted the new epoch, and log durably
	abstainers   quorum.Set // have accepted the new epoch without a history
	entering     bool       // the leader has begun to write its currentEpoch
	// isStandaloneAhead says that the server from which the ensemble grows has later writes.
	isStandaloneAhead bool
	// ensemble and lineage go into LEADERINFO; see [Leader.Introduce].
	ensemble, lineage string
}

// Introduce sets the ensemble's id and the lineage that learners get from now on.
func (l *Leader) Introduce(ensemble string, lineage quorum.Lineage) {
	l.consent.ensemble, l.consent.lineage = ensemble, lineage.Encode()
}

// recordInfo handles a learner's first packet before the epoch is chosen.
func (c *consent) recordInfo(p *peer, accepted proto.Epoch) {
	if accepted > 0 {
		c.kept.Add(p.id)
	}
	if p.observer {
		c.observers.Add(p.id)
	}
}

// forgotNothing follows the epoch in the ACKEPOCH of [Learner.CountAsEmpty]. Such a server counts
// like one with its data.
const forgotNothing = "\x02"

// recordConsent handles the ACKEPOCH of a learner that is not ahead of the leader.
func (l *Leader) recordConsent(p *peer, suffix []byte) {
	c, last := &l.consent, l.o.Last
	c.kept.Remove(p.id)
	switch {
	case p.last == -1:
		c.abstainers.Add(p.id)
	case p.currentEpoch == -1: // it had accepted this epoch before
	case p.observer && !p.durable:
	case p.id == l.o.Succession.standalone() && p.last > last: // all its writes are committed
		c.isStandaloneAhead = true
	default:
		if p.observer {
			c.observerAcks.Add(p.id)
		}
		if p.currentEpoch > 0 || (last > 0 && p.last == last) || string(suffix) == forgotNothing {
			c.kept.Add(p.id)
		}
	}
}

// standalone returns the standalone server from which the ensemble is growing, or NoServer.
func (s *Succession) standalone() proto.ServerID {
	if len(s.Earlier) == 0 || !s.Earlier[0].Standalone || len(s.Earlier[0].Voters) != 1 {
		return proto.NoServer
	}
	return s.Earlier[0].Voters[0]
}

// hasOnlyEpoch follows the epoch in the ACKEPOCH of a server that has entered an epoch, but has no
// transaction, and no rule that the leader lacks.
const hasOnlyEpoch = "\x04"

// countsAsNew reports whether this leader ignores the epoch that p has entered. A server that
// cannot be elected may be alone in it, because [Leader.entersBefore] has let it go first.
func (l *Leader) countsAsNew(p *peer, suffix []byte) bool {
	cannotLead := p.observer || l.committedVerifier.Weight(p.id) == 0
	return l.o.Succession.IsEmpty && cannotLead && string(suffix) == hasOnlyEpoch
}

// missingConsent says whose consent is missing if these servers accept the epoch, or returns "".
func (l *Leader) missingConsent(accepting quorum.Set) string {
	s, present := &l.o.Succession, accepting.Union(l.consent.abstainers)
	var kept quorum.Set
	for _, id := range accepting.IDs() {
		if l.consent.kept.Has(id) {
			kept.Add(id)
		}
	}
	if l.consent.isStandaloneAhead {
		return quorum.StandaloneIsAhead
	}
	if s.IsEmpty && !l.hasQuorum(l.committedVerifier, kept) {
		if absent := l.committed.Rule().Without(present); absent.Len() > 0 {
			return fmt.Sprintf("it has no data, and an absent voter may have some. Start or "+
				"restart the missing servers with the same server lines: %v", absent)
		}
	}
	for i, rule := range s.Earlier {
		v, rest := rule.Verifier(), rule.Without(kept)
		isFirstStart := s.IsEmpty || (i > 0 && s.standalone() != proto.NoServer)
		switch {
		case l.hasQuorum(v, kept):
		case v.HasQuorum(present) && !v.HasQuorum(rest): // every quorum has one with its data
		case isFirstStart && rule.Without(accepting).Len() == 0: // it was interrupted
		default:
			return fmt.Sprintf("its data was written by the voters %v, and needs a quorum of them. "+
				"Restore the old server lines, or start the missing servers with their data: %v",
				rule, rest)
		}
	}
	return ""
}

// MissingConsent says why this leader cannot begin its epoch although a quorum of its own
// configuration has answered, or returns "".
func (l *Leader) MissingConsent() string {
	answered, observers := l.reported, l.consent.observers
	if l.phase == waitingForAckEpoch {
		answered = l.epochAcks.Union(l.wipedAcks).Union(quorum.NewSet(l.o.ID))
		observers = l.consent.observerAcks
	}
	if l.phase > waitingForAckEpoch || !l.hasQuorum(l.committedVerifier, answered) {
		return ""
	}
	return l.missingConsent(answered.Union(observers))
}

// HasConsent reports whether all the servers that this leader needs have accepted its epoch.
func (l *Leader) HasConsent() bool { return l.phase == syncing || l.phase == broadcasting }

// hasAllQuorums reports whether the servers are a quorum of each configuration and earlier rule.
func (l *Leader) hasAllQuorums(ids quorum.Set) bool {
	lacks := func(r quorum.Rule) bool { return !l.hasQuorum(r.Verifier(), ids) }
	return l.hasQuorum(l.verifier, ids) && !slices.ContainsFunc(l.o.Succession.Earlier, lacks)
}

// entersBefore reports whether p must wait until this leader has entered the epoch. Otherwise a
// first start could fail with only a server in the epoch that cannot be elected. The next leader
// would need its answer, but would be behind it. A server that a quorum may need does not wait.
func (l *Leader) entersBefore(p *peer) bool {
	if !l.o.Succession.IsEmpty || l.synced.Has(l.o.ID) {
		return false
	}
	rules := append(quorum.Lineage{l.committed.Rule(), l.lastSeen.Rule()}, l.o.Succession.Earlier...)
	return !slices.ContainsFunc(rules, func(r quorum.Rule) bool {
		return slices.Contains(r.Voters, p.id) && r.Verifier().Weight(p.id) != 0
	})
}

// enterEpoch writes this leader's currentEpoch, once that is due.
func (l *Leader) enterEpoch() {
	waits := l.o.Succession.EntersLast && !l.hasAllQuorums(l.synced.Union(quorum.NewSet(l.o.ID)))
	if !waits && !l.consent.entering && !l.lacksKeys() {
		l.consent.entering = true
		l.write(Write{Kind: EnterEpoch, Epoch: l.epoch})
	}
}
