package replica

import (
	"errors"
	"slices"

	"zebu/election"
	"zebu/proto"
	"zebu/replica/internal/extension"
	"zebu/replica/internal/learners"
	"zebu/zab"
)

// sessionLeases exchanges the RENEW packets with which servers request session leases, and the
// leader grants them. Package conns explains why a server needs a lease to respond to a client.
type sessionLeases struct{ *memberState }

// renewalRequest is a request for session leases; package conns explains them. These requests are
// not part of ZAB, and need no order among its packets.
type renewalRequest struct {
	proto.Renewal
	from *learners.Link // nil for the leader's own request
}

var errRenewal = errors.New("replica: unexpected RENEW")

// UsesSessionLeases reports whether clients are answered only while a leader's lease shows that
// their sessions live.
func (m *Member) UsesSessionLeases() bool { return m.r.conns.UsesLeases() }

// requestLeases asks the leader for leases if that is due. Otherwise it returns when it will be, or
// 0.
func (s sessionLeases) requestLeases() (wake proto.Millis) {
	at, ok := s.r.conns.NextRenewal()
	if !ok || !s.Serving() {
		return 0
	}
	if s.now() < at {
		return at
	}
	request := s.r.conns.RequestLeases(s.r.now.Wall)
	if s.leader != nil {
		s.renewSessions(renewalRequest{Renewal: request})
	} else {
		s.learner.Send(extension.RenewPacket(request))
	}
	return 0
}

// recvRenewal handles a request for session leases, or the answer to one. An observer master passes
// both on.
func (s sessionLeases) recvRenewal(from proto.ServerID, p proto.QuorumPacket) error {
	if !s.Serving() {
		return nil
	}
	v, err := proto.DecodeRenewal(p.Data)
	isAnswer := s.learner != nil && from == s.leaderID
	switch {
	case err != nil || !s.r.conns.UsesLeases():
		return errRenewal
	case s.leader != nil:
		request := renewalRequest{v, s.leader.links.Of(from)}
		s.leader.renewalRequests = append(s.leader.renewalRequests, request)
	case isAnswer && v.Server == s.o.ID:
		s.r.conns.SetLeaseAnswer(v)
	case s.master() == nil || !slices.Contains(s.master().Observers(), v.Server):
		return nil // the observer has left
	case isAnswer:
		s.learner.toObservers = append(s.learner.toObservers, zab.Message{To: v.Server, Packet: p})
	default:
		s.learner.Send(p)
	}
	return nil
}

// renewSessions renews the sessions of a request. The answer lists those that it could not renew.
func (s sessionLeases) renewSessions(v renewalRequest) {
	l, r := s.leader, s.r
	v.Sessions = slices.DeleteFunc(v.Sessions, func(t proto.Touch) bool {
		return !r.isCutOff(t.Session) && r.planning.sessions.Renew(t.Session, t.Timeout, r.now.Mono)
	})
	mustConfirm := v.from == nil || !l.ConfirmedBy(v.from.ID)
	l.renewals.Push(l.ticketForPromise(r, mustConfirm), v.from, v.Renewal)
}

// serveRenewals handles the requests that have arrived, and sends the answers that are confirmed.
func (s sessionLeases) serveRenewals() {
	l := s.leader
	for _, v := range l.renewalRequests {
		s.renewSessions(v)
	}
	l.renewalRequests = nil
	l.renewals.Pop(l.confirmed, func(to *learners.Link, answer proto.Renewal) {
		if to == nil {
			s.r.conns.SetLeaseAnswer(answer)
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
func (s sessionLeases) addRenewals(messages []election.Message) {
	for i := range messages {
		if m := &messages[i]; m.Heartbeat != nil {
			m.Heartbeat.Renewed = s.leader.renewed[m.To]
		}
	}
}
