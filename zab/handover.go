package zab

import (
	"errors"
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// A hand-over is a leadership transfer for which the leader chooses the successor. It has three
// steps:
//
//  1. The leader pings its followers, and goes on proposing. It continues when those that have
//     answered are a quorum without it, and one of them is a candidate: it may lead, and has not
//     asked to be passed over. So a hand-over that cannot succeed delays no write, and a follower
//     that has just failed is not chosen.
//  2. The leader holds back new proposals. The first candidate that has logged all earlier ones is
//     the successor. So a slow candidate costs nothing while there is another one. Only for one
//     with a higher priority does the leader wait, and not for long.
//  3. The leader announces the successor, as in every transfer.
//
// No step waits for the leader's own disk. That is safe: the announcement promises only that all
// proposals are committed, and a commit has never needed the leader's log. If that log is behind,
// the server votes only after it has caught up, as after every role.

// stragglerTimeout is how long a hand-over waits for the other learners to confirm the
// announcement after the successor has. A learner that misses it takes part in the election as if
// the leader had failed.
const stragglerTimeout proto.Millis = 100

// priorityTimeout is how long after its start a hand-over waits for the candidate with the highest
// priority.
const priorityTimeout proto.Millis = 200

// SetPriority ranks a follower among the candidates of a hand-over, until its link ends.
func (l *Leader) SetPriority(id proto.ServerID, priority int) {
	if p := l.peer(id); p != nil {
		p.priority = priority
	}
}

// ErrNoSuccessor means that a leader has no server to hand over to.
var ErrNoSuccessor = errors.New("zab: no other server can lead: the in-sync followers are not a " +
	"quorum, or none of them can take over")

// probe is a ping to a follower at the start of a hand-over.
type probe struct {
	peer *peer
	ping uint64
}

// TransferToAny starts a hand-over. An error says why it has not started. [Leader.TransferBegun]
// returns false again if it is aborted.
func (l *Leader) TransferToAny() error {
	if err := l.checkTransfer(); err != nil {
		return err
	}
	followers := slices.DeleteFunc(slices.Clone(l.peers), func(p *peer) bool {
		return !p.upToDate || p.observer
	})
	if !l.canTakeOver(followers) {
		return ErrNoSuccessor
	}
	t := &transfer{successor: proto.NoServer, probing: true, deadline: l.now + catchUpTimeout}
	for _, p := range followers {
		l.ping(p)
		t.probes = append(t.probes, probe{p, p.pings})
	}
	l.transfer = t
	return nil
}

// TransferBegun is like [Leader.Transferring], but includes the first step of a hand-over.
func (l *Leader) TransferBegun() bool { return l.transfer != nil }

// canTakeOver reports whether the followers are a quorum that contains a candidate.
func (l *Leader) canTakeOver(followers []*peer) bool {
	var ids quorum.Set
	for _, p := range followers {
		ids.Add(p.id)
	}
	return l.verifier.HasQuorum(ids) && slices.ContainsFunc(followers, l.isCandidate)
}

func (l *Leader) isCandidate(p *peer) bool {
	return !p.avoidsLeading && l.verifier.Voters().Has(p.id) && l.verifier.Weight(p.id) != 0
}

// chooseSuccessor does the first two steps of a hand-over. It reports whether there is a successor
// now. Otherwise the hand-over waits, or has been aborted.
func (l *Leader) chooseSuccessor() bool {
	t := l.transfer
	var linked, alive []*peer
	for _, probe := range t.probes {
		if p := probe.peer; l.peer(p.id) == p {
			linked = append(linked, p)
			if p.answers >= probe.ping {
				alive = append(alive, p)
			}
		}
	}
	if l.now >= t.deadline || !l.canTakeOver(linked) {
		l.abortTransfer()
		return false
	}
	if !l.canTakeOver(alive) {
		return false
	}
	if t.probing {
		t.probing, t.lastZxid = false, l.lastSent
	}
	if len(l.outstanding) > 0 {
		return false
	}
	best := l.bestReadyCandidate(alive)
	if best == nil {
		return false
	}
	isBetter := func(p *peer) bool { return l.isCandidate(p) && p.priority > best.priority }
	until := t.deadline - catchUpTimeout + priorityTimeout
	if l.now < until && slices.ContainsFunc(linked, isBetter) {
		t.awaitsBetterUntil = until
		return false
	}
	t.successor = best.id
	return true
}

// bestReadyCandidate returns the best candidate that has logged all proposals, or nil.
func (l *Leader) bestReadyCandidate(alive []*peer) (best *peer) {
	t := l.transfer
	// Among equal histories, a follower that does not understand the announcement prefers the
	// greatest id.
	for _, p := range slices.Backward(alive) {
		isReady := l.isCandidate(p) && (isEpochStart(t.lastZxid) || p.acked >= t.lastZxid)
		if isReady && (best == nil || p.priority > best.priority) {
			best = p
		}
	}
	return best
}
