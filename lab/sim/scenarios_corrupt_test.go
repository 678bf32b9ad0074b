package sim

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// The scenarios in this file have members with a corrupt history. Such a member must not vote until
// a leader has sent it a complete one; see package zab.

func init() {
	scenarios = append(scenarios, []scenario{
		{"a server with a damaged log does not vote", corruptLogDoesNotVote, []string{"LostDiskVotes", "CorruptLogCut"}},
		{"a damaged log is not forgotten", recoveryIsInterrupted, []string{"CorruptionIgnoredAtRestart", "LostDiskVotes"}},
		{"two of five logs are damaged", minorityIsCorrupt, nil},
		{"two of three logs are damaged", majorityIsCorrupt, []string{"LostDiskVotes"}},
		{"a crash at every change: damaged log", crashAtEveryChange(corruptFollower), []string{"SnapshotNotSynced"}},
		{"an error at every operation: damaged log", errorAtEveryOperation(corruptFollower), nil},
		{"a damaged log, with the etcd API", corruptLogWithEtcd, nil},
	}...)
}

// corruptLog corrupts the first transaction in the newest log of a stopped server.
func (s *script) corruptLog(h *Host) {
	s.t.Helper()
	logs := h.files("log.")
	require.NotEmpty(s.t, logs, "server %d has no log", h.id)
	h.flipBit(logs[len(logs)-1], 16+12+20)
	loseMark(h)
}

// loseMark removes the mark of a stopped server, and the record that there was one. The log itself
// must then show its damage.
func loseMark(h *Host) {
	for _, name := range append(h.files("copy.historyEnd"), h.files("historyEnd")...) {
		if err := h.disk.Remove(name); err != nil {
			h.w.recordFailure("remove %s: %v", name, err)
		}
	}
}

// corruptFollower corrupts the log of a stopped follower. Meanwhile the other servers have
// committed transactions.
func corruptFollower(s *script) *Host {
	s.t.Helper()
	s.move(s.clients[0], s.currentLeader())
	for range 3 {
		s.write(s.clients[0], 0)
	}
	h := lagForDiff(s)
	s.corruptLog(h)
	return h
}

// votes reports whether a server takes part in elections.
func votes(h *Host) bool { return h.up && !h.m.Lost() }

// One of three servers is behind, one has failed, and one has a corrupt log. The last two had
// acknowledged a write. So there must be no leader until the failed server is back, even if the
// corrupt one restarts several times.
func corruptLogDoesNotVote(t testing.TB) {
	s := newScript(t, 1, longSessions)
	c, leader := s.clients[0], s.currentLeader()
	behind, damaged := s.others(leader)[0], s.others(leader)[1]
	s.move(c, leader)
	s.write(c, 0)
	behind.Crash(true)
	s.write(c, 0) // on the other two
	leader.Crash(true)
	damaged.Crash(true)
	s.corruptLog(damaged)
	behind.start()
	for range 3 {
		damaged.start()
		s.RunUntil(s.now + 20*Second)
		if s.Err() != nil || behind.m.Serving() || damaged.m.Serving() || votes(damaged) {
			t.Fatalf("want no service, and no vote of the damaged server: %v: %s",
				s.Err(), s.describe())
		}
		damaged.Crash(true)
	}
	damaged.start()
	leader.start()
	s.await("service", s.allServing)
	assert.True(t, votes(damaged),
		"the damaged server does not vote, although it has the leader's history")
	s.finish()
}

// A server with a corrupt log receives the leader's state. It is switched off at each change of its
// disk in turn. It had acknowledged a write that only the leader has too, and then the leader
// fails. So there must be no other leader, unless the server has received that write again.
func recoveryIsInterrupted(t testing.TB) {
	untilNoFault(t, 5, func(changes int) bool {
		s := newScript(t, 1, func(o *Options) { o.SessionTimeout, o.SyncLimit = 30_000, 1000 })
		c, leader := s.clients[0], s.currentLeader()
		behind, damaged := s.others(leader)[0], s.others(leader)[1]
		s.move(c, leader)
		s.write(c, 0)
		s.Cut(leader.node, behind.node)
		s.write(c, 0)
		at := leader.rep.Applied()
		damaged.Crash(true)
		s.corruptLog(damaged)
		damaged.disk.CrashAfter(changes)
		damaged.start()
		generation := damaged.generation
		if damaged.up {
			s.await("the leader's state, or a crash", func() bool { return damaged.generation != generation || damaged.m.Serving() })
		}
		finished := damaged.up && damaged.generation == generation
		leader.Crash(true)
		damaged.Crash(true)
		behind.Crash(true)
		s.HealAll()
		behind.start()
		damaged.start()
		s.RunUntil(s.now + 20*Second)
		for _, h := range []*Host{behind, damaged} {
			if h.up && h.m.Serving() && h.rep.Applied() < at {
				t.Fatalf("after %d changes: without %s: %s", changes, lazyZxid(at), s.describe())
			}
		}
		if finished && !behind.m.Serving() {
			t.Errorf("the server has the leader's state and does not vote: %s", s.describe())
		}
		leader.start()
		s.await("service", s.allServing)
		s.finish()
		return !finished
	})
}

// Two of five servers are corrupt at the same time. They crash several times while they recover.
// The other servers must serve.
func minorityIsCorrupt(t testing.TB) {
	for seed := range variants(t, 20) {
		s := newScript(t, seed+1, func(o *Options) { o.Voters, o.SessionTimeout = 5, 30_000 })
		s.move(s.clients[0], s.currentLeader())
		for range 3 {
			s.write(s.clients[0], 0)
		}
		damaged := s.others(s.currentLeader())[:2]
		for _, h := range damaged {
			h.Crash(true)
			s.corruptLog(h)
		}
		s.write(s.clients[0], 0)
		for range 10 {
			for _, h := range damaged {
				h.Crash(s.chance(2))
				h.start()
			}
			s.RunUntil(s.now + Time(s.intn(int(2*Second))))
		}
		s.await("service", s.allServing)
		if !votes(damaged[0]) || !votes(damaged[1]) {
			t.Errorf("seed %d: want both damaged servers to vote: %s", seed+1, s.describe())
		}
		s.finish()
	}
}

// Two of three servers are corrupt. The third one may not have all transactions, so the ensemble
// must stay down. Then an operator accepts that transactions may be lost.
func majorityIsCorrupt(t testing.TB) {
	s := newScript(t, 1, longSessions)
	s.move(s.clients[0], s.currentLeader())
	for range 3 {
		s.write(s.clients[0], 0)
	}
	s.RunUntil(s.now + Second)
	for _, h := range s.hosts {
		h.Crash(true)
	}
	for _, h := range s.hosts[1:] {
		s.corruptLog(h)
	}
	for _, h := range s.hosts {
		h.start()
	}
	s.RunUntil(s.now + 60*Second)
	if s.Err() != nil || slices.ContainsFunc(s.hosts, func(h *Host) bool { return h.m.Serving() }) {
		t.Fatalf("want no service: %v: %s", s.Err(), s.describe())
	}
	s.dismissClients()
	h := s.hosts[0]
	h.switchOff()
	for _, o := range s.hosts[1:] {
		o.foreignUntil = math.MaxInt64
	}
	require.True(t, s.acceptLossOn(h) && s.startAndServe(s.hosts), "%v", s.Err())
}

// A corrupt server must also receive the etcd keys with the leader's state.
func corruptLogWithEtcd(t testing.TB) {
	for seed := range variants(t, 10) {
		s := newScript(t, seed+1, func(o *Options) { o.EtcdUsers, o.SessionTimeout = 2, 30_000 })
		s.RunUntil(s.now + 5*Second)
		h := s.others(s.currentLeader())[0]
		h.Crash(true)
		s.corruptLog(h)
		s.RunUntil(s.now + 2*Second)
		h.start()
		require.True(t, h.m.Lost(), "the damage is not noticed")
		s.await("service", func() bool { return h.up && h.m.Serving() })
		s.finish()
	}
}

// TestCorruptFilesAreKept checks that the corrupt files still exist when the server serves again.
func TestCorruptFilesAreKept(t *testing.T) {
	s := newScript(t, 1, longSessions)
	h := corruptFollower(s)
	h.start()
	s.await("service", s.allServing)
	assert.Equal(t, proto.Following, h.m.State())
	require.NotEmpty(t, h.files("damaged.txns."))
	assert.Empty(t, h.files("incomplete"))
	s.finish()
}
