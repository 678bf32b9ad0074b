package election

import (
	"fmt"

	"zebu/proto"
	"zebu/quorum"
)

// Recv handles a notification from a peer. The error is only for the log: it says what is wrong
// with the configuration in the notification. The rest of the notification has been handled
// nevertheless.
func (e *Election) Recv(now proto.Millis, from proto.ServerID, n *proto.Notification) error {
	if !e.started || from == e.id {
		return nil
	}
	e.peers.advance(now)
	restarted, err := e.updateConfig(now, n)
	if restarted {
		return nil
	}
	v := Vote{Leader: n.Leader, Zxid: n.Zxid, Round: n.Round, Epoch: n.PeerEpoch}
	switch {
	case e.supportsCandidate(n):
		e.answer(now, from, n, v)
	case !e.voters.Has(from):
		e.answerNonVoter(now, from, n)
	case e.state != proto.Looking:
		if n.State == proto.Looking {
			e.answer(now, from, n, e.vote)
			e.keepEarly(now, receivedVote{Vote: v, from: from, state: n.State})
		}
		if n.Round > e.round {
			e.peers.enteredLaterRound(from)
		}
	default:
		if n.State == proto.Looking && n.Round < e.round && e.voters.Has(e.id) {
			e.answer(now, from, n, e.vote)
		}
		noCandidate := n.State == proto.Looking && n.Leader == proto.NoServer
		hasWithdrawn := n.State == proto.Looking && n.Zxid == noZxid && from == e.vote.Leader
		mayJoinRound := n.Round > e.round && e.voters.Has(e.id) && e.hasData()
		switch {
		case mayJoinRound && (noCandidate || hasWithdrawn):
			// A voter without a candidate ignores votes of earlier rounds, so it would never vote if
			// this server stayed in its own round. And if this server's candidate abstains now, the
			// vote for it would elect nobody.
			e.joinRound(now, v)
			e.checkQuorum(now)
		case e.voters.Has(n.Leader):
			e.count(now, receivedVote{Vote: v, from: from, state: n.State, version: n.Version})
		}
	}
	return err
}

// keepEarly keeps the vote of a server that has noticed the loss of the leader, and started the
// next election, before this server. That server does not repeat its vote before its next round of
// notifications, and the election would have to wait for it.
func (e *Election) keepEarly(now proto.Millis, v receivedVote) {
	if v.Round <= e.round || !e.voters.Has(v.Leader) {
		return
	}
	if now-e.earlyAt >= e.minInterval {
		e.earlyVotes.clear()
	}
	if len(e.earlyVotes) == 0 {
		e.earlyAt = now
	}
	e.earlyVotes.put(v)
}

// countEarly counts the kept votes at the start of an election. It ignores old ones: they have been
// repeated or are out of date.
func (e *Election) countEarly(now proto.Millis) {
	early := e.earlyVotes
	e.earlyVotes = nil
	for _, v := range early {
		if now-e.earlyAt < e.minInterval && e.state == proto.Looking {
			e.count(now, v)
		}
	}
}

// supportsCandidate reports whether to confirm the vote of a server in an election by repeating it.
// A server that is not a voter in its own configurations may be one in a configuration that is
// pending elsewhere. Then there may be no quorum without it. Servers that do not count it as a
// voter ignore its answer.
func (e *Election) supportsCandidate(n *proto.Notification) bool {
	hasCandidate := n.State == proto.Looking && n.Leader != proto.NoServer
	return hasCandidate && e.state == proto.Looking && e.hasData() && !e.voters.Has(e.id)
}

// answerNonVoter answers an observer or a server that is no member. Such a server needs the result
// but does not vote. During an election, ZooKeeper's servers answer with the result of their
// previous one. This server answers with its current candidate, and sends the result as soon as
// there is one. A server that asks in a later round may have noticed the loss of the leader first,
// so it gets the next result too.
func (e *Election) answerNonVoter(now proto.Millis, from proto.ServerID, n *proto.Notification) {
	// An observer withholds its vote while it believes that this server has another history.
	// After a recovery that can be out of date, and an answer corrects it.
	withholdsVote := n.Leader == proto.NoServer
	if n.Heartbeats && !withholdsVote && n.State != proto.Looking && e.state != proto.Looking {
		return // it only announces heartbeats, and two observers must not answer each other
	}
	e.answer(now, from, n, e.vote)
	isResultDue := e.state == proto.Looking || n.Round > e.round
	if isResultDue && n.State == proto.Looking && e.resultWaiters.Len() < maxAnswers {
		e.resultWaiters.Add(from)
	}
}

// updateConfig adopts a newer configuration from a notification during an election. If the members
// differ, it restarts the election and returns true. The vote in the notification was then meant
// for another ensemble and is not counted.
func (e *Election) updateConfig(now proto.Millis, n *proto.Notification) (bool, error) {
	if !e.reconfig || e.state != proto.Looking || n.Config == "" || n.Config == e.configText {
		return false, nil
	}
	c, err := quorum.ParseConfig(n.Config)
	if err != nil {
		return false, fmt.Errorf("notification: %w", err)
	}
	if c.Version <= e.committed.Version {
		return false, nil
	}
	lastSeen := e.lastSeen
	if lastSeen.Version < c.Version {
		lastSeen = c
	}
	same := e.committed.SameMembers(c)
	e.setConfigs(c, lastSeen)
	e.ready.Config = c
	if !same {
		e.startRound(now)
	}
	return !same, nil
}

// count counts a vote that a voter has cast for a voter.
func (e *Election) count(now proto.Millis, v receivedVote) {
	switch v.state {
	case proto.Looking:
		v.version = 0
		e.countLooking(now, v)
	case proto.Following, proto.Leading:
		e.countOutOfElection(now, v)
	}
}

// countLooking counts the vote of a server that is in an election too. A server that does not vote
// ignores it, because it would not be notified if the vote changed.
func (e *Election) countLooking(now proto.Millis, v receivedVote) {
	if !e.voters.Has(e.id) || !e.hasData() || v.Zxid == noZxid || v.Round < e.round {
		return
	}
	if v.Round > e.round {
		e.joinRound(now, v.Vote)
	} else if e.prefers(v.Vote, e.vote) {
		e.propose(now, v.Vote)
	}
	e.received.put(v)
	e.checkQuorum(now)
}

// joinRound joins a later round. v is the vote of another server in that round, which may have no
// candidate.
func (e *Election) joinRound(now proto.Millis, v Vote) {
	e.round = v.Round
	e.received.clear()
	best := e.initialVote(now)
	if e.prefers(v, best) {
		best = v
	}
	e.propose(now, best)
}

// prefers reports whether vote a replaces vote b. A vote for a server with weight 0, which cannot
// be elected, never replaces another vote. Neither does a vote for a server that could not be
// reached a moment ago. A server with weight 0 replaces its vote for itself by a vote for any
// server whose history is not older. Its vote may be needed, because a pending configuration may
// give it another weight.
func (e *Election) prefers(a, b Vote) bool {
	if a.isOlder(e.oldest) || e.hasOnlyEpochs(a) {
		return false
	}
	if e.verifier.Weight(b.Leader) == 0 {
		b.Leader = proto.NoServer
	}
	return e.verifier.Weight(a.Leader) != 0 && b.less(a) && e.isElectable(a.Leader)
}

// countOutOfElection counts the vote of a server that follows or leads.
//
// If a quorum follows a leader in this round, the election is over. Otherwise the ensemble may have
// had a leader before this server started its election. This server then joins that leader, but
// only if the leader itself says that it leads. Otherwise a failed leader could be elected again
// and again.
//
// The second check uses the committed configuration only. A configuration that is pending here may
// have been abandoned by the others, and this server's own vote might be missing for a quorum of
// it. If the others have committed it, their notifications contain it.
func (e *Election) countOutOfElection(now proto.Millis, v receivedVote) {
	if v.Round == e.round {
		// These votes are stored without their version, as in ZooKeeper. So matches compares only
		// their leader with that of v, not the epoch, unless v has no version either.
		kept := v
		kept.version = 0
		e.received.put(kept)
		if e.hasQuorum(e.verifier, e.received, &v) && e.checkLeader(e.received, v.Vote) {
			e.decide(v.Vote)
			return
		}
	}
	changed := e.outOfElection.put(v)
	hasQuorum := e.hasQuorum(e.committedVerifier, e.outOfElection, &v)
	if (hasQuorum && e.checkLeader(e.outOfElection, v.Vote)) || e.joinsWithoutQuorum(&v) {
		e.round = v.Round
		e.decide(v.Vote)
		return
	}
	// In an ensemble of two, the oracle can allow one server to lead alone. The other server then
	// joins it.
	if v.state == proto.Leading && e.oracle.Applies(e.verifier) {
		e.decide(v.Vote)
		return
	}
	if changed {
		// There may be an ensemble with a leader, after a long time without one. Repeat this
		// server's vote soon, so that the others answer.
		e.interval = e.minInterval
		e.resendAt = min(e.resendAt, now+e.minInterval)
	}
}

// checkLeader reports whether the leader of v has itself reported that it leads. If v is for this
// server, it suffices that the others follow it in this round. They may also still follow it from
// before a restart in which it found its history incomplete. Then it must not lead.
func (e *Election) checkLeader(vs receivedVotes, v Vote) bool {
	if v.Leader == e.id {
		return v.Round == e.round && e.hasData() && !e.isOlderThan(e.oldest.Epoch, e.oldest.Zxid)
	}
	leader := vs.get(v.Leader)
	return leader != nil && leader.state == proto.Leading &&
		!e.hasStoppedLeading(v) && !e.failedToJoin(v.Leader)
}
