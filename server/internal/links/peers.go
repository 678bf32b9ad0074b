package links

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"zebu/proto"
	"zebu/server/etcdmetrics"
	"zebu/transport"
)

// This file records etcd's metrics about other members.

// unreachableInterval is the time between two counts of the members without a link.
const unreachableInterval proto.Millis = 1000

// measure starts the metrics of a new link. Only members get them, because others choose their ids.
func (s *Set) measure(id proto.ServerID, link *transport.Link) {
	if s.member.Config().Member(id) == nil {
		return
	}
	peer := s.env.Etcd.Peer(id)
	link.CountBytes(peer.Sent, peer.Received)
	s.stats.links[id].pings.roundTrip = peer.RoundTrip
	s.stats.links[id].etcd = s.env.Etcd.OpenLink(s.env.Config.Quorum.ServerID, id)
}

// etcdLink returns nil if there is no link to a member with that id.
func (st *Stats) etcdLink(id proto.ServerID) *etcdmetrics.Link {
	if l := st.links[id]; l != nil {
		return l.etcd
	}
	return nil
}

// CountUnreachable counts a failure for each member to which this leader cannot send. etcd's alerts
// conclude from these failures that a member is down.
func (s *Set) CountUnreachable() {
	st := s.stats
	if s.role != proto.Leading || st.now-st.unreachableAt < unreachableInterval {
		return
	}
	st.unreachableAt = st.now
	if time.Since(st.leads) < time.Second || !s.member.Serving() {
		return // the members are still connecting
	}
	for _, m := range s.member.Config().Members {
		if m.ID != s.self.ID && s.links[m.ID] == nil {
			s.env.Etcd.Peer(m.ID).Failures.Inc()
		}
	}
}

// pingTimer measures the round trip of one ping at a time. A synchronised learner answers each ping
// once, in order.
type pingTimer struct {
	roundTrip      prometheus.Observer // may be nil
	sent, answered int64
	timed          int64 // the number of the ping that is measured; 0 if there is none
	since          time.Time
}

func (t *pingTimer) send() {
	t.sent++
	if t.timed == 0 && t.roundTrip != nil {
		t.timed, t.since = t.sent, time.Now()
	}
}

func (t *pingTimer) answer() {
	t.answered = min(t.answered+1, t.sent)
	if t.timed != 0 && t.answered == t.timed {
		t.roundTrip.Observe(time.Since(t.since).Seconds())
		t.timed = 0
	}
}
