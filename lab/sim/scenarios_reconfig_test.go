package sim

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/zab"
)

// A leader and one learner are cut off from the others. The leader proposes that only these two
// are members, which it cannot commit. Then the learner connects again. It must not put the
// proposal into force, or the two would elect a second leader.
func joinDuringReconfig(t testing.TB) {
	for _, size := range []struct{ voters, observers int }{{5, 0}, {3, 1}} {
		s := newScript(t, 1, func(o *Options) {
			o.Voters, o.Observers = size.voters, size.observers
			o.Reconfigure, o.SessionTimeout = Second, 30_000
			o.Tick = 2000 // the leader would resign at a tick at which the learner is away
		})
		leader, c := s.currentLeader(), s.clients[0]
		s.write(c, 0)
		s.move(c, leader)
		others := s.others(leader)
		learner, majority := others[len(others)-1], others[:len(others)-1]
		var members []byte
		for _, h := range []*Host{leader, learner} {
			members = fmt.Appendf(members, "server.%d=%v\n", h.id, h.m.Config().Member(h.id))
			for _, o := range majority {
				s.Cut(h.node, o.node)
				s.Cut(o.node, h.node)
			}
		}
		version := leader.m.Config().Version
		r := proto.ReconfigRequest{CurConfigID: -1, NewMembers: members}
		c.send(request{op: proto.OpReconfig}, r.Append(nil))
		s.await("the proposal", func() bool { return leader.m.LastSeen() != nil })

		joined := false
		s.onceBefore(learner, proto.PacketUpToDate, func() { joined = true })
		s.breakLink(learner)
		s.await("UPTODATE", func() bool { return joined })
		s.awaitAnotherLeader(leader)
		s.RunUntil(s.now + 5*Second)
		require.NoError(t, s.Err())
		for _, h := range []*Host{leader, learner} {
			if got := h.m.Config().Version; got != version {
				t.Fatalf("server %d has the uncommitted configuration %s", h.id, lazyZxid(got))
			}
		}
		s.finish()
	}
}

// A dead server is removed, and the only follower connects again before it has acknowledged that.
// The commit needs this follower, so it must be able to join, without an election.
func followerReturnsForReconfig(t testing.TB) {
	s := newScript(t, 1, func(o *Options) {
		o.Reconfigure, o.SessionTimeout = Second, 30_000
		o.Tick = 2000 // the leader would resign at a tick at which the follower is away
	})
	leader, c := s.currentLeader(), s.clients[0]
	s.write(c, 0)
	s.move(c, leader)
	follower, dead := s.others(leader)[0], s.others(leader)[1]
	dead.Crash(false)
	s.onceBefore(follower, proto.PacketProposal, func() { s.breakLink(follower) })
	s.requireNoElection(func() {
		r := proto.ReconfigRequest{CurConfigID: -1, LeavingServers: fmt.Append(nil, dead.id)}
		c.send(request{op: proto.OpReconfig}, r.Append(nil))
		s.await("the reconfiguration", func() bool {
			return follower.m.Serving() && follower.m.Config().Member(dead.id) == nil
		})
	})
	s.finish()
}

// A follower has logged a reconfiguration, connects again, and crashes before it has installed the
// snapshot. Its log still has the proposal, so NEWLEADER must not have made it forget the proposed
// configuration. Otherwise it could lead with a quorum of the old one alone.
func crashWhileJoiningKeepsProposal(t testing.TB) {
	s := newScript(t, 1, func(o *Options) {
		o.Voters, o.SnapSync = 5, true
		o.Reconfigure, o.SessionTimeout = Second, 30_000
	})
	leader, c := s.currentLeader(), s.clients[0]
	s.write(c, 0)
	s.move(c, leader)
	follower, others := s.others(leader)[0], s.others(leader)[1:]
	for _, h := range others {
		s.Cut(h.node, leader.node) // so the proposal stays outstanding
	}
	r := proto.ReconfigRequest{CurConfigID: -1, LeavingServers: fmt.Append(nil, others[0].id)}
	c.send(request{op: proto.OpReconfig}, r.Append(nil))
	s.await("the proposal", func() bool { return leader.m.LastSeen() != nil })
	proposed := leader.m.LastSeen().Version
	s.await("the follower's log", func() bool { return follower.logged >= proposed })

	s.breakLink(follower)
	s.await("the snapshot", func() bool {
		return len(follower.writes) > 0 && follower.writes[0].Kind == zab.InstallSnapshot
	})
	follower.Crash(false)
	if kept := follower.lastSeenConfig; kept == nil || kept.Version != proposed {
		t.Fatalf("the follower has forgotten configuration %s", lazyZxid(proposed))
	}
	s.finish()
}

// A follower gets the commit of one reconfiguration together with the proposal of the next, and
// then loses its leader. The proposal replaces the first configuration on disk, so that one must be
// in force before. Otherwise the follower could lead without any of its voters.
func proposalRightAfterCommit(t testing.TB) {
	s := newScript(t, 1, func(o *Options) {
		withReconfig(o)
		o.Turn = 5 * Millisecond
	})
	leader, c := s.currentLeader(), s.clients[0]
	s.write(c, 0)
	s.move(c, leader)
	follower, uninformed := s.others(leader)[0], s.others(leader)[1]
	s.Cut(leader.node, uninformed.node)
	s.onceBefore(follower, proto.PacketProposal, func() { s.Cut(leader.node, follower.node) })
	c.requestMembers(leader)
	s.await("the first change", s.ready)
	s.await("the leader's disk", func() bool { return !leader.writing })
	first := leader.m.Config().Version

	// The leader never saves the second proposal, so it is a quorum by itself after its crash.
	leader.HangDisk(Second)
	c.requestMembers(s.hosts...)
	s.await("the second proposal", func() bool { return leader.m.LastSeen() != nil })
	s.RunUntil(s.now + 20*s.o.Latency)
	s.onceBefore(follower, proto.PacketProposal, func() {
		s.breakLink(follower)
		s.Isolate(leader, true, true)
		leader.Crash(false)
	})
	s.Heal(leader.node, follower.node)
	s.RunUntil(s.now + 10*Second)
	if got := follower.m.Config().Version; got != first || follower.m.Serving() {
		t.Fatalf("the follower has configuration %s, want %s and no leader:%s",
			lazyZxid(got), lazyZxid(first), s.describe())
	}
	s.finish()
}
