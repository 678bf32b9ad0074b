package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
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
		s := newStoppedScript(t, 1, func(o *Options) {
			if etcdFlags {
				o.allEtcd, o.EtcdUsers = true, 1
			}
		})
		c := s.clients[0]
		for _, h := range s.hosts {
			s.Cut(c.node, h.node)
		}
		for _, u := range s.users {
			u.idle = true
		}
		s.Start()
		s.await("service", func() bool {
			return !slices.ContainsFunc(s.hosts, func(h *Host) bool { return !h.up || !h.m.Serving() })
		})
		first := s.currentLeader()
		s.Isolate(first, true, true)
		c.preferredServer = first.index
		s.Heal(c.node, first.node)
		if c.e != nil {
			c.disconnect("is sent to the leader")
		}
		s.await("a transaction", func() bool { return first.logged > 0 })
		first.Crash(false)
		s.awaitAnotherLeader(first)
		for _, h := range s.others(first) {
			h.Crash(false)
		}
		require.Empty(t, s.check.committed, "the commits")
		c.preferredServer = -1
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
}

func init() {
	scenarios = append(scenarios,
		scenario{"an emptied server is no supporter", emptiedServerIsNoSupporter, nil},
		scenario{"the first transaction is never committed", firstTransactionIsNeverCommitted, nil})
}
