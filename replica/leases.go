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

// sessionLeases implements both sides of session leases: every server requests them, and the leader
// grants them. Learners use RENEW packets for that. Package conns explains why a server needs a
// lease to respond to a client.
type sessionLeases struct{ *memberState }

// renewalRequest is a request for session leases that the leader has received. It bypasses ZAB, so
// it may be handled before packets that arrived earlier.
type renewalRequest struct {
	proto.Renewal
	from *learners.Link // nil for the leader's own request
}

var errUnexpectedRenew = errors.New("replica: unexpected RENEW")

// UsesSessionLeases reports whether this server responds to a client only while it holds a lease on
// the client's session.
func (m *Member) UsesSessionLeases() bool { return m.r.conns.UsesLeases() }

// requestIfDue asks the leader for session leases if a request is due. It returns the time of the
// next request if one is scheduled for later, and otherwise 0.
func (s sessionLeases) requestIfDue() (wake proto.Millis) {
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

// handlePacket handles a RENEW packet, which is a request for session leases or the response to
// one. A follower relays both for the observers that it serves. After an error, the caller closes
// the link.
func (s sessionLeases) handlePacket(from proto.ServerID, p proto.QuorumPacket) error {
	if !s.Serving() {
		return nil
	}
	v, err := proto.DecodeRenewal(p.Data)
	isAnswer := s.learner != nil && from == s.leaderID
	switch {
	case err != nil || !s.r.conns.UsesLeases():
		return errUnexpectedRenew
	case s.leader != nil:
		request := renewalRequest{v, s.leader.links.Of(from)}
		s.leader.renewalRequests = append(s.leader.renewalRequests, request)
	case isAnswer && v.Server == s.o.ID:
		s.r.conns.SetLeaseAnswer(v)
	case s.master() == nil || !slices.Contains(s.master().Observers(), v.Server):
		return nil // the observer has disconnected
	case isAnswer:
		s.learner.toObservers = append(s.learner.toObservers, zab.Message{To: v.Server, Packet: p})
	default:
		s.learner.Send(p)
	}
	return nil
}

// renewSessions renews the sessions of a request on the leader, and queues the response until its
// ticket, if it needs one, is confirmed. The response lists the sessions that could not be renewed.
func (s sessionLeases) renewSessions(v renewalRequest) {
	l, r := s.leader, s.r
	v.Sessions = slices.DeleteFunc(v.Sessions, func(t proto.Touch) bool {
		return !r.isBeingTerminated(t.Session) &&
			r.planning.sessions.Renew(t.Session, t.Timeout, r.now.Mono)
	})
	mustConfirm := v.from == nil || !l.ConfirmedBy(v.from.ID)
	l.renewals.Push(l.ticketForRenewal(r, mustConfirm), v.from, v.Renewal)
}

// serveRequests renews the sessions of newly arrived requests, and sends the responses whose
// tickets are confirmed. It runs on the leader.
func (s sessionLeases) serveRequests() {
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
		// The server id comes from the packet. Unknown ids are not stored, which bounds the map.
		isKnown := answer.Server == to.ID || l.isInCommittedConfig(answer.Server)
		if isKnown && len(answer.Sessions) <= maxRefusedSessionsInHeartbeat {
			answer.Sessions = slices.Clone(answer.Sessions) // do not retain the request's memory
			l.lastRenewals[answer.Server] = &answer
		}
	})
}

func (l *leaderRole) isInCommittedConfig(id proto.ServerID) bool {
	committed, _ := l.Configs()
	return committed.Member(id) != nil
}

// maxRefusedSessionsInHeartbeat keeps heartbeats small. A session lease response that lists more
// refused sessions is sent only on the link, and is not repeated in heartbeats.
const maxRefusedSessionsInHeartbeat = 1000

// addToHeartbeats adds each learner's last session lease response to the leader's heartbeats. That
// bypasses the link of a lagging learner, where the response waits behind transactions while the
// learner's clients get no replies.
//
// A repeated response cannot extend a session lease, even if the transport keeps resending the
// heartbeat of a hung leader. A lease counts from the time of its request, and each response names
// that request.
func (s sessionLeases) addToHeartbeats(messages []election.Message) {
	for i := range messages {
		if m := &messages[i]; m.Heartbeat != nil {
			m.Heartbeat.Renewed = s.leader.lastRenewals[m.To]
		}
	}
}
