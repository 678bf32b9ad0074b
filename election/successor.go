package election

import (
	"slices"

	"zebu/proto"
)

// successor is the server to which the last leader transferred leadership.
type successor struct {
	vote     Vote         // the vote for the successor
	deadline proto.Millis // 0 if there is no successor
}

// SetSuccessor names the server to which the leader is transferring leadership. Until a leader is
// elected or the deadline passes, this server starts elections with v, a vote for the successor,
// instead of a vote for itself. The round in v is ignored.
//
// The successor can still lose. A better vote wins as usual, and this server votes for itself if
// its history is newer than v says. It also does not elect the successor before it has received the
// successor's own vote, because the successor may have failed.
func (e *Election) SetSuccessor(v Vote, deadline proto.Millis) {
	e.successor = successor{v, deadline}
	// An early vote for another server is stale: its sender has lost its link and returned since.
	// It would split the election against the successor.
	e.earlyVotes = slices.DeleteFunc(e.earlyVotes, func(early receivedVote) bool {
		return early.Leader != v.Leader
	})
}

// HasSuccessor reports whether the leader of an epoch has just named its successor.
func (e *Election) HasSuccessor(now proto.Millis, epoch proto.Epoch) bool {
	return now < e.successor.deadline && e.successor.vote.Epoch == epoch
}

// prefersSuccessor reports whether this server starts a round with a vote for the successor. The
// caller has checked that this server is a voter.
func (e *Election) prefersSuccessor(now proto.Millis) bool {
	if e.successor.deadline == 0 || now >= e.successor.deadline {
		return false
	}
	v := &e.successor.vote
	mayLead := e.voters.Has(v.Leader) && e.verifier.Weight(v.Leader) != 0
	if v.Leader == e.id || !mayLead || !e.hasData() {
		return false
	}
	if e.down.Has(v.Leader) || !e.isElectable(v.Leader) {
		return false
	}
	// Both votes name the same server, so less compares only the histories.
	own := Vote{Leader: v.Leader, Zxid: e.zxid, Epoch: e.epoch}
	return !v.less(own)
}

// awaitsSuccessor reports whether v is for the successor and the successor has not cast the same
// vote yet.
func (e *Election) awaitsSuccessor(v *receivedVote) bool {
	if e.successor.deadline == 0 || v.Leader != e.successor.vote.Leader || v.Leader == e.id {
		return false
	}
	received := e.received.get(v.Leader)
	return received == nil || !v.matches(received)
}

// checkSuccessor forgets the successor after the deadline, or if it refuses connections. If this
// server was waiting for the successor's vote, it restarts the election.
func (e *Election) checkSuccessor(now proto.Millis) (restarted bool) {
	s := &e.successor
	if s.deadline == 0 || (now < s.deadline && !e.down.Has(s.vote.Leader)) {
		return false
	}
	waiting := e.awaitsSuccessor(&receivedVote{Vote: e.vote})
	s.deadline = 0
	if waiting {
		e.startRound(now)
	}
	return waiting
}
