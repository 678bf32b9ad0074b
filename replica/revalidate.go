package replica

import (
	"slices"

	"zebu/proto"
	"zebu/session"
)

// pendingRevalidation is a client's request to resume its session. It waits until a quorum has
// confirmed that this server still leads.
//
// ZooKeeper's leader does not ask a quorum: it reports every unknown session as expired. That is
// wrong if the leader was suspended, another server was elected, and the client opened its session
// there.
type pendingRevalidation struct {
	ticket uint64 // the result of Leader.Confirm

	// For a client of the leader:
	conn       *Conn
	receivedAt proto.Millis

	// For a client of a learner, which has sent REVALIDATE:
	learner proto.ServerID
	owner   session.Owner // the learner's link
	touch   proto.Touch   // the session and its timeout
}

// revalidations are a leader's pending revalidations, in the order of their tickets.
type revalidations struct {
	clients   []pendingRevalidation  // the leader's own clients wait here
	learners  []pendingRevalidation  // the learners' clients wait here
	byLearner map[proto.ServerID]int // number of entries in learners
	confirmed uint64                 // the last ticket that a quorum has confirmed
}

// requestQuorumChecks requests a confirmation for each new revalidation of the leader's clients.
func (m *Member) requestQuorumChecks() {
	if m.leader == nil {
		return
	}
	for _, p := range m.r.newRevalidations {
		p.ticket = m.leader.Confirm()
		m.revalidations.clients = append(m.revalidations.clients, p)
	}
	m.r.newRevalidations = nil
}

// revalidate handles a learner's question whether a client's session still exists.
//
// If the session exists, the answer needs no confirmation. It still waits for earlier questions
// from the same learner, because ZooKeeper followers that serve observers expect answers in order.
func (m *Member) revalidate(learner proto.ServerID, owner session.Owner, t proto.Touch) {
	valid := m.r.moveSession(owner, t)
	if valid && m.revalidations.byLearner[learner] == 0 {
		m.sendRevalidation(learner, t.Session, valid)
		return
	}
	m.revalidations.byLearner[learner]++
	m.revalidations.learners = append(m.revalidations.learners, pendingRevalidation{
		ticket:  m.leader.Confirm(),
		learner: learner,
		owner:   owner,
		touch:   t,
	})
}

// countConfirmed returns how many revalidations at the front of the queue can be answered.
//
// During a leadership transfer it returns 0. The leader then holds back new transactions and may
// never propose them, so it cannot tell which sessions have been created or closed.
func (m *Member) countConfirmed(queue []pendingRevalidation) int {
	if m.leader == nil || m.r.role != leading || m.r.transferInProgress {
		return 0
	}
	n := 0
	for n < len(queue) && queue[n].ticket <= m.revalidations.confirmed {
		n++
	}
	return n
}

// answerClients answers the leader's clients. Only [Member.Deliver] may call it, because it
// changes state that concurrent reads use.
func (m *Member) answerClients() {
	n := m.countConfirmed(m.revalidations.clients)
	for _, p := range m.revalidations.clients[:n] {
		m.r.resumeOrReject(p.conn, p.receivedAt)
	}
	m.revalidations.clients = slices.Delete(m.revalidations.clients, 0, n)
}

// answerLearners answers learners. It skips those whose link has been closed or replaced since.
func (m *Member) answerLearners() {
	n := m.countConfirmed(m.revalidations.learners)
	for _, p := range m.revalidations.learners[:n] {
		if m.owners[p.learner] == p.owner {
			m.sendRevalidation(p.learner, p.touch.Session, m.r.moveSession(p.owner, p.touch))
		}
		m.revalidations.byLearner[p.learner]--
	}
	m.revalidations.learners = slices.Delete(m.revalidations.learners, 0, n)
}

func (m *Member) sendRevalidation(to proto.ServerID, s proto.SessionID, valid bool) {
	v := proto.Revalidation{Session: s, Valid: valid}
	m.leader.Send(to, proto.QuorumPacket{
		Type: proto.PacketRevalidate,
		Zxid: -1,
		Data: v.Append(nil),
	})
}

// dropRevalidations drops all pending revalidations when this server stops leading. It returns
// those of its own clients to the replica.
func (m *Member) dropRevalidations() {
	m.r.newRevalidations = append(m.revalidations.clients, m.r.newRevalidations...)
	m.revalidations.clients, m.revalidations.learners = nil, nil
	m.revalidations.confirmed = 0 // the next Leader starts its tickets at 1
	clear(m.revalidations.byLearner)
}
