package sim

import (
	"fmt"
	"testing"

	"zebu/proto"
)

func withReconfig(o *Options) { o.Reconfigure, o.SessionTimeout = Second, 30_000 }

// requestMembers asks for a configuration that has only these servers.
func (c *client) requestMembers(members ...*Host) {
	r := proto.ReconfigRequest{CurConfigID: -1}
	for _, h := range members {
		r.NewMembers = fmt.Appendf(r.NewMembers, "server.%d=%v\n", h.id, c.w.config.Member(h.id))
	}
	c.send(request{op: proto.OpReconfig}, r.Append(nil))
}

// proposeAlone cuts the leader off while it proposes these members, and waits for the next leader.
func (s *script) proposeAlone(members ...*Host) {
	s.t.Helper()
	leader, c := s.currentLeader(), s.clients[0]
	s.move(c, leader)
	s.Isolate(leader, true, true)
	c.requestMembers(members...)
	s.await("the proposal", func() bool { return leader.m.LastSeen() != nil })
	c.disconnect("gives up") // its server would send the request to the next leader
	s.awaitAnotherLeader(leader)
}

// failReconfig is like proposeAlone, but the old leader then follows the next one.
func (s *script) failReconfig(members ...*Host) {
	s.t.Helper()
	old := s.currentLeader()
	s.proposeAlone(members...)
	s.HealAll()
	s.await("service", func() bool { return s.allServing() && old.m.State() == proto.Following })
	s.write(s.clients[0], 0)
	s.RunUntil(s.now + 30*Second)
}

// A removal fails, and the server that has proposed it leads again later. The removal must not
// take effect then, whether the proposal was truncated or replaced by a snapshot.
func failedRemovalStaysFailed(t testing.TB) {
	for _, snapshot := range []bool{false, true} {
		s := newScript(t, 1, func(o *Options) {
			withReconfig(o)
			o.SnapSync = snapshot
		})
		s.write(s.clients[0], 0)
		proposer := s.currentLeader()
		s.failReconfig(proposer, s.others(proposer)[0])
		s.makeLeader(proposer)
		if got := proposer.m.Config().Voters(); got.Len() != 3 {
			t.Fatalf("snapshot %t: the voters are %v, want all three", snapshot, got)
		}
		s.finish()
	}
}

// A removal fails, and then a server dies without which the proposal has no quorum. The other two
// must elect a leader, even if the proposer has not followed any since.
func failedRemovalBlocksNoElection(t testing.TB) {
	for _, fail := range []func(*script, ...*Host){(*script).failReconfig, (*script).proposeAlone} {
		s := newScript(t, 1, withReconfig)
		s.write(s.clients[0], 0)
		proposer, needed := s.hosts[2], s.hosts[1]
		s.makeLeader(proposer)
		fail(s, proposer, needed)
		needed.Crash(false)
		s.HealAll()
		s.RunUntil(s.now + 5*Second)
		s.await("service", s.allServing)
		s.write(s.clients[0], 0)
		s.finish()
	}
}

// Two reconfigurations fail under two leaders, and their quorums have no server in common. If both
// proposers kept their proposals, each could lead one part of the ensemble.
func twoFailedReconfigs(t testing.TB) {
	s := newScript(t, 1, withReconfig)
	first, other, second := s.hosts[0], s.hosts[1], s.hosts[2]
	s.write(s.clients[0], 0)
	s.makeLeader(first)
	s.failReconfig(first)
	s.makeLeader(second)
	s.failReconfig(second, other)
	s.makeLeader(other)

	// The next leader is cut off just before its only follower gets UPTODATE.
	s.Isolate(other, true, true)
	s.hooks.packet = func(at *Host, p *proto.QuorumPacket) {
		if at != other && p.Type == proto.PacketAck {
			s.hooks.packet = nil
			s.HealAll()
			s.Isolate(at, true, true)
		}
	}
	s.RunUntil(s.now + 30*Second)
	leaders := 0
	for _, h := range s.hosts {
		if h.m.Serving() && h.m.State() == proto.Leading {
			leaders++
		}
	}
	if leaders != 1 || s.Err() != nil {
		t.Fatalf("%d leaders serve, want 1 (%v):%s", leaders, s.Err(), s.describe())
	}
	s.finish()
}
