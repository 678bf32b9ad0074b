package replica

import (
	"errors"
	"slices"

	"zebu/election"
	"zebu/proto"
	"zebu/replica/internal/conns"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/learners"
	"zebu/replica/internal/requests"
	"zebu/zab"
)

// This file has what the members exchange about sessions: activity, revalidations and leases.

// knowsSessions reports whether this is a leader that can tell which sessions exist. During a
// leadership transfer it cannot: it holds back new transactions, and may never propose them.
func (m *Member) knowsSessions() bool {
	return m.Serving() && m.r.mode == leading && !m.transferring()
}

// closeOrphans plans the end of the sessions that only their ephemeral nodes still name.
func (l *leaderRole) closeOrphans(r *Replica) {
	for _, s := range l.orphans {
		r.planOwn(s, &requests.Request{Op: proto.OpCloseSession})
	}
	l.orphans = nil
}

// touchSessions handles a learner's list of active sessions. That counts even for a session that is
// to end: a learner without leases has answered its client until it applied the order.
func (l *leaderRole) touchSessions(r *Replica, data []byte) (err error) {
	if l.touches, err = proto.DecodeTouches(l.touches[:0], data); err != nil {
		return err
	}
	for _, t := range l.touches {
		r.planning.sessions.Touch(t.Session, r.now.Mono)
	}
	return nil
}

// revalidate handles a learner's question whether its clients' sessions still exist. If so, the
// learner becomes their owner.
//
// If a session exists and is not idle, the answer needs no confirmation. It still waits for earlier
// questions from the same learner, because ZooKeeper followers that serve observers expect answers
// in order.
func (l *leaderRole) revalidate(r *Replica, from *learners.Link, data []byte) (err error) {
	if l.touches, err = proto.DecodeTouches(l.touches[:0], data); err != nil {
		return err
	}
	for _, t := range l.touches {
		valid := r.moveSession(t, from)
		ticket := l.ticketForPromise(r, !valid || from.Revalidations > 0)
		if ticket == 0 {
			l.sendRevalidation(from, t.Session, valid)
			continue
		}
		from.Revalidations++
		l.revalidations.Push(ticket, from, t)
	}
	return nil
}

// moveSession gives a session to a learner. It returns false if the session must not be resumed.
func (r *Replica) moveSession(t proto.Touch, to *learners.Link) bool {
	return !r.isCutOff(t.Session) && r.planning.sessions.Move(t, to.Owner, r.now.Mono)
}

func (l *leaderRole) answerRevalidations(r *Replica) {
	l.revalidations.Pop(l.confirmed, func(to *learners.Link, t proto.Touch) {
		to.Revalidations--
		l.sendRevalidation(to, t.Session, r.moveSession(t, to))
	})
}

func (l *leaderRole) sendRevalidation(to *learners.Link, s proto.SessionID, valid bool) {
	v := proto.Revalidation{Session: s, Valid: valid}
	p := proto.QuorumPacket{Type: proto.PacketRevalidate, Zxid: -1, Data: v.Append(nil)}
	l.SendAfterPrecommitted(to.ID, p) // the client may have seen more than its last zxid says
}

// answerHandshakes answers this server's own clients whose sessions it did not know.
func (l *leaderRole) answerHandshakes(x exclusive) {
	l.handshakes.Pop(l.confirmed, func(_ *learners.Link, h conns.Handshake) { x.resumeOrRefuse(h) })
}

// renewalRequest is a request for session leases; package conns explains them. These requests are
// not part of ZAB, and need no order among its packets.
type renewalRequest struct {
	proto.Renewal
	from *learners.Link // nil for the leader's own request
}

var errRenewal = errors.New("replica: unexpected RENEW")

// leaderGrantsLeases reports whether this server gets session leases in its current role.
func (m *Member) leaderGrantsLeases() bool {
	announced := m.leader != nil || m.peers.Has(m.leaderID, proto.ExtRenew)
	return m.o.FastFailover && m.Serving() && announced
}

// UsesSessionLeases reports whether clients are answered only while a leader's lease shows that
// their sessions live.
func (m *Member) UsesSessionLeases() bool { return m.r.conns.UsesLeases() }

// requestLeases asks the leader for leases if that is due. Otherwise it returns when it will be, or
// 0.
func (m *Member) requestLeases() (wake proto.Millis) {
	at, ok := m.r.conns.NextRenewal()
	if !ok || !m.Serving() {
		return 0
	}
	if m.now() < at {
		return at
	}
	request := m.r.conns.RequestLeases(m.r.now.Wall)
	if m.leader != nil {
		m.leader.renewSessions(m.r, renewalRequest{Renewal: request})
	} else {
		m.learner.Send(extension.RenewPacket(request))
	}
	return 0
}

// recvRenewal handles a request for session leases, or the answer to one. An observer master passes
// both on.
func (m *Member) recvRenewal(from proto.ServerID, p proto.QuorumPacket) {
	if !m.Serving() {
		return
	}
	v, err := proto.DecodeRenewal(p.Data)
	isAnswer := m.learner != nil && from == m.leaderID
	switch {
	case err != nil || !m.r.conns.UsesLeases():
		m.closeLink(from, errRenewal)
	case m.leader != nil:
		request := renewalRequest{v, m.leader.links.Of(from)}
		m.leader.renewalRequests = append(m.leader.renewalRequests, request)
	case isAnswer && v.Server == m.o.ID:
		m.r.conns.SetLeaseAnswer(v)
	case m.master() == nil || !slices.Contains(m.master().Observers(), v.Server):
		return // the observer has left
	case isAnswer:
		m.learner.toObservers = append(m.learner.toObservers, zab.Message{To: v.Server, Packet: p})
	default:
		m.learner.Send(p)
	}
}

// renewSessions renews the sessions of a request. The answer lists those that it could not renew.
func (l *leaderRole) renewSessions(r *Replica, v renewalRequest) {
	v.Sessions = slices.DeleteFunc(v.Sessions, func(t proto.Touch) bool {
		return !r.isCutOff(t.Session) && r.planning.sessions.Renew(t.Session, t.Timeout, r.now.Mono)
	})
	mustConfirm := v.from == nil || !l.ConfirmedBy(v.from.ID)
	l.renewals.Push(l.ticketForPromise(r, mustConfirm), v.from, v.Renewal)
}

// serveRenewals handles the requests that have arrived, and sends the answers that are confirmed.
func (l *leaderRole) serveRenewals(r *Replica) {
	for _, v := range l.renewalRequests {
		l.renewSessions(r, v)
	}
	l.renewalRequests = nil
	l.renewals.Pop(l.confirmed, func(to *learners.Link, answer proto.Renewal) {
		if to == nil {
			r.conns.SetLeaseAnswer(answer)
			return
		}
		l.Send(to.ID, extension.RenewPacket(answer))
		// The learner names the server, so only a known one may take memory here.
		isKnown := answer.Server == to.ID || l.isMember(answer.Server)
		if isKnown && len(answer.Sessions) <= maxRefusedInHeartbeat {
			answer.Sessions = slices.Clone(answer.Sessions) // they share the memory of the request
			l.renewed[answer.Server] = &answer
		}
	})
}

func (l *leaderRole) isMember(id proto.ServerID) bool {
	committed, _ := l.Configs()
	return committed.Member(id) != nil
}

// maxRefusedInHeartbeat keeps heartbeats small. A longer answer goes only over the link.
const maxRefusedInHeartbeat = 1000

// addRenewals puts the answers about session leases into heartbeats. The link of a learner that
// lags is full of transactions, and its clients would not be served while an answer waits there.
//
// An answer names its request, and was confirmed by a quorum after that. So a repetition, by this
// leader or by the mesh of one that hangs, prolongs no lease.
func (l *leaderRole) addRenewals(messages []election.Message) {
	for i := range messages {
		if m := &messages[i]; m.Heartbeat != nil {
			m.Heartbeat.Renewed = l.renewed[m.To]
		}
	}
}
