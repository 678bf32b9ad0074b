package sim

import (
	"slices"
	"strings"
	"testing"

	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/quorum"
)

// readErrors makes each read from a server's disk fail in turn while the server starts. The server
// may stop and start again. It must not treat a failed read as the end of its log or as an empty
// disk.
func readErrors(t testing.TB) {
	untilNoFault(t, 10, func(point int) bool {
		readErrorAt(t, point+1, true)
		return readErrorAt(t, point+1, false)
	})
}

// readErrorAt makes the n-th read fail, once or twice. It reports whether there were so many reads.
func readErrorAt(t testing.TB, n int, twice bool) bool {
	s := newScript(t, uint64(n), func(o *Options) { o.LogSize, o.SessionTimeout = 8<<20, 30_000 })
	c, h := s.clients[0], s.others(s.currentLeader())[0]
	s.write(c, 0)
	for i := range 12 { // more than one read returns
		value := strings.Repeat(string(rune('a'+i)), 200_000)
		c.sendAction(action{op: proto.OpSetData, key: 0, value: value, version: -1})
		s.await("a large write", s.ready)
	}
	s.await("the follower's log", func() bool { return h.logged == s.currentLeader().rep.Applied() })
	h.Crash(false)
	loseMark(h)
	h.opsUntilFault, h.faultOp, h.failsTwice = n, vfs.OpRead, twice
	h.start()
	failed := h.opsUntilFault <= 0
	h.faultOp, h.failsTwice = "", false
	s.finish()
	return failed
}

// failedSync makes a sync of the only server's log fail. Linux then marks the data as synced,
// although it is only in memory. Later the machine loses power. All acknowledged writes must be on
// the disk.
func failedSync(t testing.TB) {
	for seed := range variants(t, 8) {
		s := newScript(t, seed, func(o *Options) { o.Voters, o.SessionTimeout = 1, 30_000 })
		h, c := s.hosts[0], s.clients[0]
		s.write(c, 0)
		h.opsUntilFault, h.faultOp = 1, vfs.OpSync
		value := strings.Repeat("x", 20_000) // several pages, which later writes do not change
		c.sendAction(action{op: proto.OpSetData, key: 0, value: value, version: -1})
		s.await("an error", func() bool { return h.opsUntilFault <= 0 })
		h.faultOp = ""
		s.await("service", func() bool { return h.up && s.allServing() })
		s.write(c, 0)
		h.Crash(true)
		h.start()
		s.finish()
	}
}

// wrongPassword restarts one server, and then all servers, while a client keeps its session. With a
// wrong password every server must refuse the client, and the session must stay valid.
func wrongPassword(t testing.TB) {
	s := newScript(t, 1, longSessions)
	c := s.clients[0]
	for round := range 3 {
		for _, h := range s.hosts {
			s.move(c, h)
			switch round {
			case 1:
				h.Crash(false)
				h.start()
				s.await("service", s.allServing)
			case 2:
				for _, o := range s.hosts {
					o.Crash(true)
					o.start()
				}
				s.await("service", s.allServing)
			}
			tryWrongPassword(s, c, h)
		}
	}
	s.finish()
}

// tryWrongPassword makes a client resume its session with the password of another session, and then
// with the right one.
func tryWrongPassword(s *script, c *client, h *Host) {
	s.t.Helper()
	id, right, refused := c.session, c.passwd, s.check.counts["wrong passwords refused"]
	c.preferredServer = h.index
	c.disconnect("tries a wrong password")
	c.passwd, c.sentWrongPassword = password(id^1), true
	s.await("a refusal", func() bool { return s.check.counts["wrong passwords refused"] > refused })
	c.passwd = right
	s.move(c, h)
	if c.session != id {
		s.t.Fatalf("session %v became %v", id, c.session)
	}
}

// failedMultis makes clients of several servers work on the children of one node at the same time.
// Some of the multis fail. Earlier changes that are not committed yet must stay.
func failedMultis(t testing.TB) {
	s := newScript(t, 1, func(o *Options) {
		o.Clients, o.SessionTimeout, o.Fsync = 3, 30_000, 20*Millisecond
	})
	parent, child := s.o.key(multiParent), s.o.key(multiChild)
	c := s.clients[0]
	c.create(parent, proto.Persistent)
	s.await("a node", s.ready)
	for i := range 30 {
		for k, c := range s.clients {
			numbered := create(parent, c.newValue(), proto.EphemeralSequential, openToAll)
			switch (i + k) % 3 {
			case 0:
				c.sendAction(numbered)
			case 1:
				c.sendMulti(parent, numbered, action{op: proto.OpCheck, key: parent, version: 1000})
			default:
				c.sendMulti(child, numbered, create(child, c.newValue(), proto.Persistent, openToAll))
			}
		}
		if i%4 == 0 {
			s.await("answers", s.ready)
		}
	}
	s.await("the last answers", s.ready)
	s.finish()
}

// weightsDecide uses ensembles with groups and weights. The smallest possible quorum must serve.
// With one server less, no server may serve.
func weightsDecide(t testing.TB) {
	for n := range variants(t, 16) {
		s := newScript(t, n, func(o *Options) { o.Voters, o.Groups, o.SessionTimeout = 5, n+1, 30_000 })
		rest := slices.Clone(s.hosts)
		for i := len(rest) - 1; i >= 0; i-- {
			if others := slices.Delete(slices.Clone(rest), i, i+1); hasQuorum(s.config, ids(others)) {
				rest[i].Crash(false)
				rest = others
			}
		}
		s.await("service by a minimal quorum", s.allServing)
		s.write(s.clients[0], 0)
		rest[0].Crash(false)
		s.RunUntil(s.now + 10*Second)
		for _, h := range rest[1:] {
			if h.m.Serving() {
				t.Fatalf("server %d serves, and only %v are up of\n%v", h.id, ids(rest[1:]), s.config)
			}
		}
		s.finish()
	}
}

// zeroWeightNeverLeads restarts ensembles in which the server with the highest id has weight 0. It
// is up to date, so it would win each election if it could be elected. The checkers detect a leader
// without weight.
func zeroWeightNeverLeads(t testing.TB) {
	played := 0
	for n := uint64(0); played < 4; n++ {
		s := newScript(t, n, func(o *Options) { o.Voters, o.Groups, o.SessionTimeout = 4, n+1, 30_000 })
		if weightOf(s.config, 4) != 0 {
			continue
		}
		played++
		for range 3 {
			for _, h := range s.hosts {
				h.Crash(false)
			}
			for _, h := range s.hosts {
				h.start()
			}
			s.await("service", s.allServing)
		}
		s.finish()
	}
}

// zeroWeightIsNotSuccessor makes the leader an observer. One of the two other servers then has
// weight 0, so the leader must choose the other one as its successor.
func zeroWeightIsNotSuccessor(t testing.TB) {
	for _, weightless := range []int{0, 1} {
		s := newScript(t, 1, func(o *Options) { o.Reconfigure, o.SessionTimeout = Second, 30_000 })
		leader, c := s.currentLeader(), s.clients[0]
		next := *s.check.config
		next.Members = slices.Clone(next.Members)
		next.Members[leader.index].Observer = true
		others := s.others(leader)
		next.Groups = []quorum.Group{{ID: 1, Servers: []proto.ServerID{others[0].id, others[1].id}}}
		next.Weights = []quorum.Weight{{ID: others[weightless].id}, {ID: others[1-weightless].id, Value: 1}}
		s.move(c, leader)
		r := proto.ReconfigRequest{CurConfigID: -1, NewMembers: []byte(next.String())}
		c.send(request{op: proto.OpReconfig}, r.Append(nil))
		s.awaitAnotherLeader(leader)
		s.finish()
	}
}

func ids(hosts []*Host) (set quorum.Set) {
	for _, h := range hosts {
		set.Add(h.id)
	}
	return set
}

func init() {
	scenarios = append(scenarios, []scenario{
		{"a read error at every read", readErrors, []string{"ReadErrorEndsLog"}},
		{"a failed sync", failedSync, []string{"SyncErrorIgnored"}},
		{"a wrong password after a restart", wrongPassword, []string{"PasswordIgnored", "PasswordIgnoredOnMove"}},
		{"a failed multi behind other changes", failedMultis, []string{"RollbackTakesOthers", "MultiKeepsHalf"}},
		{"groups and weights", weightsDecide, []string{"GroupsIgnored", "EmptyGroupsWin"}},
		{"a server without weight", zeroWeightNeverLeads, []string{"ZeroWeightElected"}},
		{"a server without weight is not the successor", zeroWeightIsNotSuccessor, []string{"ZeroWeightElected"}},
		{"unused epochs, announced again", unusedEpochs, []string{"LeaderEpochReused", "ZxidReused"}},
	}...)
}
