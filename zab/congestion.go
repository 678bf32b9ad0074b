package zab

import "zebu/proto"

// A learner that serves clients can fall behind too, if its link or its disk is slower than the
// quorum. When the caller reports that much waits for its link, the learner gets a backlog, as it
// does before UPTODATE (backlog.go). It keeps its link and goes on serving. The quorum does not
// wait for it, and what it lacks takes no memory.
//
// The reasons in backlog.go hold here too, and one more is needed. Such a learner gets answers, and
// draws conclusions from their place among the commits. For example, it takes a request for lost if
// a later SYNC or TRANSFER arrives before its commit, and a SYNC for lost if a later commit arrives
// first. So an answer waits in the backlog, and is sent exactly where it would have been. The
// learner sees the same order of commits and answers as on a slow link. Only pings go ahead, and
// the leases that an observer master passes on. These say nothing about the history.
//
// The answers that wait are limited by the learner's requests in flight. The backlog is limited in
// time; see [ErrFarBehind].

// heldAnswer is a packet that must follow the commit of after, and precede the next one.
type heldAnswer struct {
	after  proto.Zxid
	packet proto.QuorumPacket
}

// Congested reports that so much waits for the link to a learner that no more transactions should
// be added. The caller may report that repeatedly.
func (l *Leader) Congested(id proto.ServerID) {
	p := l.peer(id)
	if l.phase != broadcasting || !p.mayFallBehind(l.o.SendWindow) {
		return
	}
	sent := l.lastSent
	if p.observer {
		sent = l.applied // it gets no proposals
	}
	p.fallBehind(sent)
	l.ping(p) // a round starts when this has been sent
	l.ready.requestSent(p, l.o.SendWindow)
}

// Congested is [Leader.Congested] for an observer.
func (m *ObserverMaster) Congested(id proto.ServerID) {
	p := m.peers.get(id)
	if !p.mayFallBehind(m.o.SendWindow) {
		return
	}
	p.fallBehind(m.applied)
	m.ping(p)
	m.ready.requestSent(p, m.o.SendWindow)
}

// mayFallBehind reports whether p is a learner that serves clients and has no backlog. p may be
// nil.
func (p *peer) mayFallBehind(window int) bool {
	return p != nil && p.upToDate && p.backlog == nil && window != 0
}

// fallBehind starts a backlog after the transaction sent.
func (p *peer) fallBehind(sent proto.Zxid) {
	p.backlog = &backlog{sent: sent}
	if !p.sending { // otherwise an earlier round may still be read from the log
		p.logNeeded = sent
	}
}

// sendInOrder sends a packet that must follow the commits up to applied, and precede later ones.
func (r *Ready) sendInOrder(p *peer, applied proto.Zxid, packet proto.QuorumPacket) {
	if b := p.backlog; b != nil && p.upToDate && applied > b.sent {
		b.answers = append(b.answers, heldAnswer{applied, packet})
		return
	}
	r.Messages = append(r.Messages, Message{To: p.id, Packet: packet})
}

// sendBacklog sends the transactions up to through from the log, with the answers among them.
func (r *Ready) sendBacklog(p *peer, b *backlog, through proto.Zxid) {
	for len(b.answers) > 0 && b.answers[0].after <= through {
		a := b.answers[0]
		b.answers = b.answers[1:]
		r.sendLogged(p, b.sent, a.after)
		b.sent = max(b.sent, a.after)
		r.Messages = append(r.Messages, Message{To: p.id, Packet: a.packet})
	}
	r.sendLogged(p, b.sent, through)
	b.sent = max(b.sent, through)
}
