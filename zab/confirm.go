package zab

import (
	"zebu/proto"
	"zebu/quorum"
)

// quorumCheck checks whether a quorum still follows this leader. It works in rounds. Requests that
// arrive during a round are answered by the next one.
type quorumCheck struct {
	issued    uint64 // last ticket given out
	running   uint64 // last ticket that the current round answers
	confirmed uint64 // last ticket that has been answered
}

// Confirm starts to check that this server still leads, as Raft's ReadIndex does, and returns a
// ticket. When [Ready].Confirmed has reached the ticket, a quorum of every configuration in effect
// has answered a ping that was sent after the call. So no other server led then, and everything
// that was committed anywhere before the call has been committed or precommitted here.
//
// A read is linearizable if it waits for this, and also until everything that was committed or
// precommitted here at the time of the call has been applied. The etcd API reads like this.
func (l *Leader) Confirm() (ticket uint64) {
	l.quorumCheck.issued++
	if l.phase == broadcasting && !l.quorumCheckRunning() {
		l.startRound()
	}
	return l.quorumCheck.issued
}

// ConfirmedBy reports whether a learner's question proves that this server still leads, so that
// [Leader.Confirm] is not needed. That is the case if the learner and this server are a quorum of
// every configuration in effect. The learner followed this server when it asked, and this server
// still leads. So any other leader must have started after the question.
func (l *Leader) ConfirmedBy(id proto.ServerID) bool {
	at, found := l.peers.find(id)
	if l.phase != broadcasting || !found || !l.peers[at].upToDate || l.peers[at].observer {
		return false
	}
	return l.hasQuorum(l.verifier, quorum.NewSet(l.o.ID, id))
}

func (l *Leader) quorumCheckRunning() bool {
	return l.quorumCheck.running > l.quorumCheck.confirmed
}

func (l *Leader) startRound() {
	l.quorumCheck.running = l.quorumCheck.issued
	for _, p := range l.peers {
		p.targetPing = 0
		if p.upToDate && !p.observer {
			l.ping(p)
		}
	}
	l.checkRound()
}

// Ping sends one more ping to a follower that serves, so that it soon notices a dead link.
func (l *Leader) Ping(id proto.ServerID) {
	p := l.peer(id)
	if l.phase == broadcasting && p != nil && p.upToDate && !p.observer {
		l.ping(p)
	}
}

// ping sends a ping to a learner. A learner answers each ping that it gets after UPTODATE, in
// order, and none before. A learner that was not ready when the current round started takes part in
// it with its next ping.
func (l *Leader) ping(p *peer) {
	if p.upToDate {
		p.pings++
		if l.quorumCheckRunning() && p.targetPing == 0 && !p.observer {
			p.targetPing = p.pings
		}
	}
	l.send(p.id, proto.PacketPing, l.lastSent, nil)
}

// handlePingAnswer records the answer to a ping.
func (l *Leader) handlePingAnswer(p *peer) {
	p.answers++
	l.checkRound()
}

// checkRound ends the round if a quorum has answered. It starts the next one if there are
// unanswered tickets. It must run after each answer, and whenever fewer servers make a quorum.
func (l *Leader) checkRound() {
	if !l.quorumCheckRunning() {
		return
	}
	alive := quorum.NewSet(l.o.ID)
	for _, p := range l.peers {
		if p.targetPing > 0 && p.answers >= p.targetPing {
			alive.Add(p.id)
		}
	}
	if l.phase != broadcasting || !l.hasQuorum(l.verifier, alive) {
		return
	}
	l.quorumCheck.confirmed = l.quorumCheck.running
	l.ready.Confirmed = l.quorumCheck.confirmed
	l.releaseSyncs(func(s unconfirmedSync) bool { return s.ticket <= l.quorumCheck.confirmed })
	l.releaseHeldBack()
	if l.quorumCheck.issued > l.quorumCheck.confirmed {
		l.startRound()
	}
}
