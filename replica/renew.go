package replica

import (
	"errors"
	"slices"

	"zebu/proto"
	"zebu/session"
	"zebu/zab"
)

// renewals are the requests for leases (lease.go) that a member handles for others and for itself.
// They are not part of ZAB, and need no order among its packets.
type renewals struct {
	received []renewal     // a leader has not renewed their sessions yet
	answers  []renewal     // wait until a quorum has confirmed that this server leads
	relayed  []zab.Message // an observer master passes these answers on
}

// renewal is a request or its answer.
type renewal struct {
	proto.Renewal
	from   proto.ServerID // the learner that has sent it, or the leader itself
	owner  session.Owner  // the learner's link
	ticket uint64         // the result of Leader.Confirm, or 0 if none is needed
}

var errRenewal = errors.New("replica: unexpected RENEW")

// leaderGrantsLeases reports whether this server gets leases in its current role.
func (m *Member) leaderGrantsLeases() bool {
	announced := m.leader != nil || m.peers.extensions[m.leaderID]&proto.ExtRenew != 0
	return m.o.FastFailover && !m.readOnly && announced
}

// requestLeases asks the leader for leases if that is due. Otherwise it returns when it will be, or
// 0.
func (m *Member) requestLeases() (wake proto.Millis) {
	at, ok := m.r.nextRenewal()
	if !ok || !m.serving {
		return 0
	}
	if m.now() < at {
		return at
	}
	request := m.r.askForLeases(m.o.ID)
	if m.leader != nil {
		m.renew(renewal{Renewal: request, from: m.o.ID})
	} else {
		m.learner.Send(renewPacket(&request))
	}
	return 0
}

func renewPacket(r *proto.Renewal) proto.QuorumPacket {
	return proto.QuorumPacket{Type: proto.PacketRenew, Zxid: -1, Data: r.Append(nil)}
}

// recvRenewal handles a request or an answer.
func (m *Member) recvRenewal(from proto.ServerID, p proto.QuorumPacket) {
	v, err := proto.DecodeRenewal(p.Data)
	isAnswer := m.learner != nil && from == m.leaderID
	switch {
	case !m.serving:
	case err != nil || !m.r.leases.on:
		m.closeLink(from, errRenewal)
	case m.leader != nil:
		request := renewal{Renewal: v, from: from, owner: m.owners[from]}
		m.renewals.received = append(m.renewals.received, request)
	case isAnswer && v.Server == m.o.ID:
		m.r.leases.answer = &v
	case m.master == nil || !slices.Contains(m.master.Observers(), v.Server):
	case isAnswer:
		m.renewals.relayed = append(m.renewals.relayed, zab.Message{To: v.Server, Packet: p})
	default:
		m.learner.Send(p)
	}
}

// renew renews the sessions of a request on the leader, and prepares the answer.
func (m *Member) renew(v renewal) {
	v.Sessions = slices.DeleteFunc(v.Sessions, func(t proto.Touch) bool {
		return m.r.tracker.Renew(t.Session, t.Timeout, m.now())
	})
	if !m.leader.ConfirmedBy(v.from) {
		v.ticket = m.leader.Confirm()
	}
	m.renewals.answers = append(m.renewals.answers, v)
}

func (m *Member) isConfirmed(v renewal) bool { return v.ticket <= m.revalidations.confirmed }

// hasRenewalWork reports whether Deliver or Continue must run for an answer.
func (m *Member) hasRenewalWork() bool {
	return m.r.leases.answer != nil || slices.ContainsFunc(m.renewals.answers, m.isConfirmed)
}

// serveRenewals handles the requests that a leader has received, and sends the answers that are
// confirmed. It skips learners whose link has been closed or replaced since.
func (m *Member) serveRenewals() {
	if m.r.role != leading {
		return
	}
	for _, v := range m.renewals.received {
		m.renew(v)
	}
	m.renewals.received = nil
	m.renewals.answers = slices.DeleteFunc(m.renewals.answers, func(v renewal) bool {
		switch {
		case !m.isConfirmed(v):
			return false
		case v.from == m.o.ID:
			answer := v.Renewal
			m.r.leases.answer = &answer
		case m.owners[v.from] == v.owner:
			m.leader.Send(v.from, renewPacket(&v.Renewal))
		}
		return true
	})
}

// relayRenewals adds an observer master's messages about leases to z.
func (m *Member) relayRenewals(z *zab.Ready) {
	if m.master == nil || !m.leaderGrantsLeases() {
		return
	}
	z.Messages = append(z.Messages, m.renewals.relayed...)
	m.renewals.relayed = nil
}
