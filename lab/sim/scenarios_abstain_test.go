package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// The best candidate hears only one voter and an emptied server, which does not vote. It must stand
// back, or that voter keeps voting for it, and the other two are no quorum.
func emptiedServerIsNoSupporter(t testing.TB) {
	for seed := range variants(t, 3) {
		s := newPatientScript(t, seed, 5)
		for _, h := range s.hosts {
			h.Crash(false)
		}
		best := s.host(5)
		s.host(4).LoseDisk()
		for _, h := range s.hosts[:2] {
			s.Cut(best.node, h.node)
			s.Cut(h.node, best.node)
		}
		for _, h := range s.hosts {
			h.start()
		}
		s.requireCommit(5 * Second)
	}
}

// The first transaction of an ensemble reaches only its leader, and the others begin an epoch
// without it. They then look like servers whose logs were removed, but must vote.
func firstTransactionIsNeverCommitted(t testing.TB) {
	needsNewEnsemble(t) // it is about the first transaction
	for _, etcdFlags := range []bool{false, true} {
		s := newUnusedScript(t, etcdFlags)
		first := s.crashLeaderInFirstWrite()
		s.awaitAnotherLeader(first)
		s.restartUnused()
	}
}

// A follower logs the first transaction while it joins. That shows no commit, so the others must
// still vote after an epoch without it.
func joinerLogsTheFirstTransaction(t testing.TB) {
	needsNewEnsemble(t)
	s := newUnusedScript(t, false, func(o *Options) { o.Voters, o.minSilence = 5, 900 })
	joiner := s.host(1)
	s.crashBeforeFirstEpoch(joiner)
	s.await("service", s.allRunningServe)
	first := s.currentLeader()
	rest := slices.DeleteFunc(s.others(first), func(h *Host) bool { return h == joiner })
	joiner.start()
	s.await("a join", func() bool { return joiner.m.State() == proto.Following })
	joiner.Pause()
	for _, h := range rest {
		s.Cut(first.node, h.node)
	}
	s.sendClientTo(first)
	s.await("a transaction", func() bool { return first.logged > 0 })
	joiner.Resume()
	s.await("the joiner", func() bool { return joiner.logged > 0 && joiner.m.Serving() })
	s.RunUntil(s.now + 30*Millisecond) // it saves its record
	first.Crash(false)
	joiner.Crash(false)
	s.await("the next epoch", func() bool {
		_, current := rest[0].m.Epochs()
		return current > 1 && s.allRunningServe()
	})
	s.restartUnused()
}

// newUnusedScript starts the servers of an ensemble that no client reaches.
func newUnusedScript(t testing.TB, etcdFlags bool, changes ...func(*Options)) *script {
	s := newStoppedScript(t, 1, func(o *Options) {
		for _, change := range changes {
			change(o)
		}
		if etcdFlags {
			o.allEtcd, o.EtcdUsers = true, 1
		}
	})
	for _, h := range s.hosts {
		s.Cut(s.clients[0].node, h.node)
	}
	for _, u := range s.users {
		u.idle = true
	}
	s.Start()
	s.await("the start", func() bool {
		return !slices.ContainsFunc(s.hosts, func(h *Host) bool { return !h.up })
	})
	return s
}

// crashBeforeFirstEpoch crashes a server that has answered the first leader, before it enters the
// epoch.
func (s *script) crashBeforeFirstEpoch(h *Host) {
	s.onceBefore(h, proto.PacketNewLeader, func() { h.Crash(false) })
	s.await("the first leader", func() bool { return !h.up })
}

// crashLeaderInFirstWrite lets only the leader log the first transaction, and returns that server.
func (s *script) crashLeaderInFirstWrite() *Host {
	s.await("service", s.allRunningServe)
	first := s.currentLeader()
	s.Isolate(first, true, true)
	s.sendClientTo(first)
	s.await("a transaction", func() bool { return first.logged > 0 })
	first.Crash(false)
	return first
}

func (s *script) allRunningServe() bool {
	return !slices.ContainsFunc(s.hosts, func(h *Host) bool { return h.up && !h.m.Serving() })
}

func (s *script) sendClientTo(h *Host) {
	c := s.clients[0]
	c.preferredServer = h.index
	s.Heal(c.node, h.node)
	if c.e != nil {
		c.disconnect("is sent to the leader")
	}
}

// restartUnused restarts all servers of an ensemble without commits, and requires that it works.
func (s *script) restartUnused() {
	for _, h := range s.hosts {
		if h.up {
			h.Crash(false)
		}
	}
	require.Empty(s.t, s.check.committed, "the commits")
	s.clients[0].preferredServer = -1
	s.HealAll()
	for _, h := range s.hosts {
		h.start()
	}
	for _, u := range s.users {
		u.idle = false
		u.start()
	}
	s.finish()
}

func init() {
	scenarios = append(scenarios,
		scenario{"an emptied server is no supporter", emptiedServerIsNoSupporter, nil},
		scenario{"the first transaction is never committed", firstTransactionIsNeverCommitted, nil},
		scenario{"the first transaction reaches a joiner", joinerLogsTheFirstTransaction, nil})
}
