package election

import (
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// This file has what an election does with heartbeats (docs/protocol/election.md#heartbeats).
// ZooKeeper's rules elect the server with the newest history, even if nobody can follow it. Here:
//
//   - A server is a candidate only if a quorum can follow it. Otherwise it stands back, and still
//     votes for any candidate whose history is not older than its own.
//   - Nobody votes for a server that it cannot reach, and nobody waits for such a server's vote.
//   - A server joins a leader that says it leads, because it may hear none of the followers.
//
// All of that only decides which server tries to lead. ZAB checks the histories of a quorum again,
// so a wrong or old heartbeat can cost time, but no write. Servers that have lost their data need
// further rules; see joinsWithoutQuorum, hasOnlyEpochs and [Election.SetOldest].
//
// In detail:
//
//   - To find out whether a quorum can follow it, a voter counts the voters that it hears and that
//     can reach it. It excludes any with a newer history that also stands back or has weight 0.
//   - A server whose candidate becomes silent, stands back or is between elections starts a new
//     round.
//   - A server that cannot connect to the winner within three timeouts, or fails twice to join it
//     while it leads, does not vote for it for four timeouts. Time spent joining other winners with
//     heartbeats does not count, so every candidate gets its turn. Each such pause doubles its
//     connection timeout, up to 16-fold. Serving, or a new election connection, resets it.
//   - No such pause runs while a skipped winner leads without serving; see awaitsFollowers. If the
//     network is repaired meanwhile and the winner needs the pausing server, service begins only
//     after the winner has given up.
//   - The winner announces itself to all voters. A server joins it without hearing a quorum of
//     followers, if the winner serves or has a history that is not older than its own. No voter may
//     report a later epoch. A server without a history must have voted for it.
//
// A voter without heartbeats votes for the best candidate that it hears of. If the next leader
// needs that vote, or the best candidate has no heartbeats itself, an unreachable server may be
// elected repeatedly.

// Peers returns what this server knows about the others.
func (e *Election) Peers() *Peers { return &e.peers }

// Ended returns the last leadership that is known to be over.
func (e *Election) Ended() proto.Leadership { return e.ended }

// SetEnded records that a leadership is over. This server does not join it, although others may
// still report that they follow it.
func (e *Election) SetEnded(l proto.Leadership) { e.ended = l }

// StandBackReason is why a voter stands back. Its zero value means that it is a candidate.
type StandBackReason struct {
	// Unreachable are the voters that do not vote, or that it does not reach in both directions.
	Unreachable quorum.Set
	// Ahead are the voters that have a newer history, and stand back themselves or have weight 0.
	Ahead quorum.Set
}

// Exists reports whether the server stands back.
func (o *StandBackReason) Exists() bool { return o.Unreachable.Len()+o.Ahead.Len() > 0 }

// StandBackReason returns why this server stands back in the current election.
func (e *Election) StandBackReason() *StandBackReason { return &e.obstacle }

// findObstacle decides whether this server stands back. One that has just started and hears nobody
// remains a candidate, because the others may be about to start too.
func (e *Election) findObstacle() (o StandBackReason) {
	if !e.peers.enabled || e.state != proto.Looking || !e.hasData() || !e.voters.Has(e.id) {
		return StandBackReason{}
	}
	followers, hearsSomeone := quorum.NewSet(e.id), false
	for _, id := range e.voters.IDs() {
		if id == e.id {
			continue
		}
		h := e.peers.Last(id)
		hearsSomeone = hearsSomeone || h != nil
		switch {
		case e.isAbsent(id) || e.peers.cannotReach(id, e.id):
			o.Unreachable.Add(id)
		case h != nil && e.cannotWin(id, h) && e.isOlderThan(h.Epoch, h.Zxid):
			o.Ahead.Add(id)
		default:
			followers.Add(id)
		}
	}
	isFirst := !hearsSomeone && !e.hadElection
	if isFirst || e.oracle.HasQuorum(e.verifier, followers) {
		return StandBackReason{}
	}
	return o
}

// cannotWin reports whether a peer with the heartbeat h takes part in an election without a chance.
func (e *Election) cannotWin(id proto.ServerID, h *proto.Heartbeat) bool {
	return h.StandsBack || (h.State == proto.Looking && e.verifier.Weight(id) == 0)
}

// isOlderThan reports whether this server's history is older than the given one.
func (e *Election) isOlderThan(epoch proto.Epoch, zxid proto.Zxid) bool {
	return Vote{Epoch: e.epoch, Zxid: e.zxid}.less(Vote{Epoch: epoch, Zxid: zxid})
}

// isAbsent reports whether a peer is silent, or says that it does not vote.
func (e *Election) isAbsent(id proto.ServerID) bool {
	h := e.peers.Last(id)
	return e.peers.IsUnresponsive(id) || (h != nil && h.Abstains)
}

// isNoCandidate reports whether heartbeats show that a peer is no candidate.
func (e *Election) isNoCandidate(id proto.ServerID) bool {
	h := e.peers.Last(id)
	return e.isAbsent(id) || (h != nil && h.StandsBack)
}

// isElectable reports whether this server may vote for a server.
func (e *Election) isElectable(id proto.ServerID) bool {
	if id == e.id {
		return !e.obstacle.Exists()
	}
	return !e.peers.Unreachable(id) && !e.isNoCandidate(id)
}

// hasOnlyEpochs reports whether the candidate of v has no transactions, although this server has
// some. Its logs may have been removed. It stops voting when it sees this server's own vote, which
// a server that stood back has not sent.
//
// If the transactions here were never committed, the servers without them are a quorum, and need no
// vote of this one. That is not so if an oracle has let one of them lead alone. If one of them
// abstains, it may have lost a commit, and the operator decides.
func (e *Election) hasOnlyEpochs(v Vote) bool {
	if e.oracle.Applies(e.verifier) {
		return false
	}
	hasTxns := e.zxid > 0 && e.zxid.Counter() > 0
	return hasTxns && v.Zxid == 0 && e.peers.enabled && !e.peers.Plain(v.Leader)
}

// ApplyHeartbeats applies what the heartbeats say to a running election. The caller calls it after
// each heartbeat that it has passed to [Peers.Recv], and before each that it sends.
func (e *Election) ApplyHeartbeats(now proto.Millis) {
	e.obstacle = e.findObstacle()
	if !e.started || e.state != proto.Looking {
		return
	}
	e.findEnded()
	if e.voters.Has(e.vote.Leader) && !e.isElectable(e.vote.Leader) {
		e.startRound(now) // within a round, a vote can only become better
		return
	}
	if e.voters.Has(e.id) && e.hasData() {
		e.reconsider(now)
	}
	for _, id := range e.voters.IDs() {
		if e.state == proto.Looking && e.saysItLeads(id) {
			e.askLeader(now, id)
		}
	}
}

// findEnded ends the leadership of a server that a quorum cannot reach. Its followers may not hear
// enough of each other to find that themselves. Only a voter does that. A leader ignores what an
// observer finds, so that observer would never join it again.
func (e *Election) findEnded() {
	if !e.voters.Has(e.id) {
		return
	}
	for _, id := range e.voters.IDs() {
		h := e.peers.Last(id)
		if h != nil && h.Serving &&
			e.QuorumCannotReach(h.Leader, e.peers.IsUnresponsive(h.Leader)) {
			e.ended = proto.Leadership{Leader: h.Leader, Epoch: h.Epoch}
		}
	}
}

// reconsider adopts a vote that was turned down while its candidate was not electable.
func (e *Election) reconsider(now proto.Millis) {
	best := e.vote
	if own := e.initialVote(now); e.prefers(own, best) {
		best = own
	}
	for _, v := range e.received {
		if v.state == proto.Looking && e.prefers(v.Vote, best) {
			best = v.Vote
		}
	}
	if best != e.vote {
		e.propose(now, best)
	}
	e.checkQuorum(now)
}

func (e *Election) saysItLeads(id proto.ServerID) bool {
	h := e.peers.Last(id)
	return h != nil && h.State == proto.Leading
}

// askLeader joins a peer whose heartbeats say that it leads, if its notification allows that.
// Otherwise it asks for a new notification.
func (e *Election) askLeader(now proto.Millis, id proto.ServerID) {
	if v := e.outOfElection.get(id); v != nil && v.state == proto.Leading {
		e.countOutOfElection(now, *v)
	}
	if e.state == proto.Looking {
		e.resendAt = min(e.resendAt, now+e.minInterval)
	}
}

// hasStoppedLeading reports whether the leader of v is known to lead no more, whatever the
// notifications say. They may be old, and a server whose role has ended answers with that role
// until its writes are complete.
func (e *Election) hasStoppedLeading(v Vote) bool {
	h := e.peers.Last(v.Leader)
	if h != nil && h.State != proto.Leading {
		return true
	}
	// A leader that is elected again names its old epoch until it serves.
	leadsAgain := h != nil && (!h.Serving || h.Epoch != v.Epoch)
	return v.Epoch != 0 && e.ended == proto.Leadership{Leader: v.Leader, Epoch: v.Epoch} &&
		!leadsAgain
}

// failedToJoin reports whether this server could not reach a leader that does not serve yet. The
// others may say that they follow it only because they are still trying too.
func (e *Election) failedToJoin(leader proto.ServerID) bool {
	h := e.peers.Last(leader)
	return h != nil && !h.Serving && e.peers.Unreachable(leader)
}

// joinsWithoutQuorum reports whether to join the sender of v without having heard a quorum of its
// followers.
func (e *Election) joinsWithoutQuorum(v *receivedVote) bool {
	leads := v.state == proto.Leading && v.Leader == v.from && e.saysItLeads(v.from)
	if !leads || e.hasStoppedLeading(v.Vote) || e.peers.Unreachable(v.from) {
		return false
	}
	if e.hasData() && e.vote.Leader == v.Leader {
		return true
	}
	// A server that has lost its disk has also forgotten which epochs it has promised. It must not
	// give a replaced leader a quorum again, so it waits until it hears a quorum of followers.
	if !e.hasData() || e.epoch == 0 {
		return false
	}
	h := e.peers.Last(v.from)
	isAhead := Vote{Epoch: h.Epoch, Zxid: v.Zxid}.less(Vote{Epoch: e.epoch, Zxid: e.zxid})
	return (h.Serving || !isAhead) && !e.hearsLaterEpoch(h.Epoch)
}

// hearsLaterEpoch reports whether a voter has entered a later epoch than the given one.
func (e *Election) hearsLaterEpoch(epoch proto.Epoch) bool {
	return slices.ContainsFunc(e.voters.IDs(), func(id proto.ServerID) bool {
		h := e.peers.Last(id)
		return h != nil && h.Epoch > epoch
	})
}

// QuorumCannotReach reports whether the voters that cannot reach a leader are a quorum. here says
// that this server is one of them.
func (e *Election) QuorumCannotReach(leader proto.ServerID, here bool) bool {
	e.matching.Clear()
	for _, id := range e.voters.IDs() {
		if (id == e.id && here) || e.peers.cannotReach(id, leader) {
			e.matching.Add(id)
		}
	}
	return e.verifier.HasQuorum(e.matching) && !e.peers.Plain(leader)
}

// IsQuorum reports whether servers are a quorum of every configuration in effect.
func (e *Election) IsQuorum(ids []proto.ServerID) bool {
	return e.verifier.HasQuorum(quorum.NewSet(ids...))
}

// Voters returns the voters of the configurations in effect. The caller must not change them.
func (e *Election) Voters() quorum.Set { return e.voters }

// SendHeartbeats sends a heartbeat to each voter. A voter also answers all others from which it
// gets them.
func (e *Election) SendHeartbeats(r proto.Report, unreachable []proto.ServerID) {
	ps := &e.peers
	// A server without heartbeats does not say so again when a reconfiguration makes it a voter.
	isCrowded := len(ps.list) > maxPeers/2
	ps.list = slices.DeleteFunc(ps.list, func(p *peer) bool {
		isGone := (p.plain && isCrowded) || ps.isSilent(p)
		return isGone && !e.voters.Has(p.id) && e.committed.Member(p.id) == nil
	})
	for _, id := range e.voters.IDs() {
		if id != e.id {
			ps.add(id)
		}
	}
	isVoter := e.voters.Has(e.id)
	for _, p := range ps.list {
		answers := isVoter && ps.Last(p.id) != nil
		if p.plain || !(e.voters.Has(p.id) || answers) {
			continue
		}
		h := proto.Heartbeat{Report: r, Unreachable: unreachable}
		h.SentAt, h.Echo, h.DiskTime = ps.clock, ps.echo(p), ps.ownDisk
		e.ready.Messages = append(e.ready.Messages, Message{To: p.id, Heartbeat: &h})
	}
}
