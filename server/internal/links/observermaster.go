package links

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"go.uber.org/zap"

	"zebu/internal/monitor/status"
	"zebu/proto"
	"zebu/transport"
)

// ListenForObservers opens observerMasterPort on the quorum addresses of this server. If that
// fails, the server continues as a follower, and observers connect to other servers. A ZooKeeper
// server would leave its leader again and again.
func (s *Set) ListenForObservers() {
	q := &s.env.Config.Quorum
	s.ports.Wait() // the port may still be open from an earlier role
	addrs := atPort(quorumAddrs(s.self), q.ObserverMasterPort)
	l, err := transport.Listen(context.Background(), transport.ListenOptions{
		Net:              s.net(q.LeaderNoDelay),
		Addrs:            addrs,
		ListenAllIPs:     q.ListenOnAllIPs,
		HandshakeTimeout: s.ticks(q.InitLimit),
		Link:             s.linkOptions(),
	})
	if err != nil {
		s.env.Log.Error("cannot serve observers",
			zap.Int("observerMasterPort", q.ObserverMasterPort),
			zap.Error(err))
		return
	}
	s.listener = l
	s.env.Log.Info("serving observers", zap.Int("observerMasterPort", q.ObserverMasterPort))
}

func atPort(addrs []proto.HostPort, port int) []proto.HostPort {
	for i := range addrs {
		addrs[i].Port = port
	}
	return addrs
}

// masterSelector selects the server from which an observer learns. That can be a follower instead
// of the leader.
type masterSelector struct {
	order []proto.ServerID // the voters in random order
	next  int              // index in order
	tried int              // attempts since the observer last learned from a server
	id    proto.ServerID   // the selected server
}

// pick selects the next server. It tries all voters except the leader in turn. If all have failed,
// it selects the leader.
func (m *masterSelector) pick(voters []proto.ServerID, leader proto.ServerID) proto.ServerID {
	known := slices.Sorted(slices.Values(m.order))
	if !slices.Equal(known, voters) {
		m.order, m.next, m.tried = slices.Clone(voters), 0, 0
		rand.Shuffle(len(m.order), func(i, j int) {
			m.order[i], m.order[j] = m.order[j], m.order[i]
		})
	}
	for ; m.tried < len(m.order); m.tried++ {
		m.id = m.order[m.next]
		m.next = (m.next + 1) % len(m.order)
		if m.id != leader {
			m.tried++
			return m.id
		}
	}
	m.tried, m.id = 0, leader
	return leader
}

// reached records that the observer learns from the selected server.
func (m *masterSelector) reached() { m.tried = 0 }

// learnerTarget returns the addresses to which an observer connects, and how long it must wait
// first. Without observerMasterPort, that is the leader. Otherwise the observer tries one server
// after the other. It then waits for observer.reconnectDelayMs only between two rounds.
func (s *Set) learnerTarget(
	leader proto.ServerID, addrs []proto.HostPort,
) ([]proto.HostPort, time.Duration) {
	q := &s.env.Config.Quorum
	s.masters.id = leader
	if q.ObserverMasterPort != 0 && s.keys == nil { // the etcd API needs the leader
		config := s.member.Config()
		id := s.masters.pick(config.Voters().IDs(), leader)
		for id != leader && s.member.IsUnresponsive(id) {
			id = s.masters.pick(config.Voters().IDs(), leader)
		}
		if id != leader {
			s.env.Log.Info("syncing from an observer master", zap.Int64("server", int64(id)))
			return atPort(quorumAddrs(config.Member(id)), q.ObserverMasterPort), 0
		}
	}
	return addrs, randomDelay(q.ObserverReconnectDelay)
}

// randomDelay returns a random duration less than d.
func randomDelay(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return rand.N(d)
}

// Master returns the server from which this observer learns. serving says that it has succeeded.
func (s *Set) Master(serving bool) proto.ServerID {
	if serving {
		s.masters.reached()
	}
	return s.masters.id
}

// Observers describes the links of the observers that are in sync, in the order of their ids.
func (s *Set) Observers() (out []status.ObserverLink) {
	for _, id := range slices.Sorted(maps.Keys(s.stats.links)) {
		l, link := s.stats.links[id], s.links[id]
		if link == nil || !l.observer || !l.synced {
			continue
		}
		packets, bytes := link.Queued()
		out = append(out, status.ObserverLink{
			Remote:      link.Peer().String(),
			ID:          id,
			Established: l.established,
			Queued:      int64(packets),
			QueuedBytes: int64(bytes),
			Received:    l.received,
			Sent:        l.sent,
			Requests:    l.requests,
			LastZxid:    l.lastZxid,
		})
	}
	return out
}

// ResetObservers resets the counters that Observers reports.
func (s *Set) ResetObservers() {
	for _, l := range s.stats.links {
		l.received, l.sent, l.requests, l.lastZxid = 0, 0, 0, -1
	}
}
