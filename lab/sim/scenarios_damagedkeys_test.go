package sim

import (
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/storage"
)

// The scenarios in this file have members with damaged etcd keys and a whole log.

func init() {
	scenarios = append(scenarios, []scenario{
		{"only a server that lags has keys", onlyLaggardHasKeys, []string{
			"DamagedKeysCostVote", "LeaderWithoutKeysEntersEpoch", "DamagedKeysKept",
		}},
		{"a winner without keys has purged its logs", winnerLacksLogs, []string{"UselessWinnerVotes"}},
		{"keys are damaged twice without a write", keysDamagedTwice, nil},
		{"keys are repaired while a server lags", repairsWhileOneLags, []string{"RepairDropsLogs"}},
	}...)
}

// requireRepair waits until servers serve, and checks that their damaged keys are gone.
func (s *script) requireRepair(hosts ...*Host) {
	s.t.Helper()
	for _, h := range hosts {
		s.await("service", h.m.Serving)
		for dir := range h.keys.spaces {
			if err := h.keys.verify(dir); err != nil {
				s.t.Fatalf("server %d has kept damaged keys, want none: %v", h.id, err)
			}
		}
	}
}

// A bare quorum runs, and only its member with the oldest history has keys.
func onlyLaggardHasKeys(t testing.TB) {
	for seed := range variants(t, 8) {
		s := newScript(t, seed+1, func(o *Options) {
			o.EtcdUsers, o.SessionTimeout = 1, 30_000
			o.Voters = 3 + int(seed&2)
			o.SnapSync = seed&1 != 0
			o.LogSync = !o.SnapSync
			if seed&4 != 0 {
				o.SlowFailover = 0xff
			}
		})
		s.users[0].idle = true
		s.put()
		s.cutOffClients()
		// From the second round on, the logs begin after a snapshot of the previous repair.
		for _, index := range []int{0, 0, 1, 2, 2} {
			s.damageAllButLaggard(s.hosts[index])
		}
		s.HealAll()
		s.finishKeys()
	}
}

// cutOffClients prevents the transactions that a client causes when it moves.
func (s *script) cutOffClients() {
	for _, c := range s.clients {
		for _, h := range s.hosts {
			s.Cut(c.node, h.node)
		}
	}
}

func (s *script) damageAllButLaggard(laggard *Host) {
	s.t.Helper()
	others := s.others(laggard)
	laggard.Crash(false)
	s.RunUntil(s.now + 2*Second)
	for _, h := range others {
		s.putAndSnapshot(h)
	}
	for _, h := range others {
		h.damageKeys()
	}
	quorum := append([]*Host{laggard}, others[:len(others)/2]...)
	for _, running := range [][]*Host{quorum, s.hosts} {
		for _, h := range running {
			h.start()
		}
		s.requireRepair(running...)
	}
}

// putAndSnapshot puts a key, and makes a server begin a new log after a snapshot.
func (s *script) putAndSnapshot(h *Host) {
	s.t.Helper()
	s.put()
	h.store.Log().Roll()
	_, err := h.history.Snapshot(h.rep.Image())
	require.NoError(s.t, err)
}

// Of two servers without keys, only the one that loses the election has the logs that the third
// one needs.
func winnerLacksLogs(t testing.TB) {
	s := newPutScript(t, 1, false)
	laggard := s.others(s.currentLeader())[0]
	loser, winner := s.others(laggard)[0], s.others(laggard)[1]
	laggard.Crash(true)
	for range 5 {
		s.putAndSnapshot(winner)
	}
	require.NoError(t, winner.store.Purge(storage.MinRetain, storage.Period{}))
	s.o.SlowFailover = 0xff // heartbeats would also pass over the winner in the end
	loser.damageKeys()
	winner.damageKeys()
	for _, h := range s.hosts {
		h.start()
	}
	s.requireRepair(s.hosts...)
	s.finishKeys()
}

// The first repair leaves a snapshot from the start of an epoch, and no log. That history wins the
// next election.
func keysDamagedTwice(t testing.TB) {
	s := newPutScript(t, 1, false)
	h := s.currentLeader()
	s.cutOffClients()
	h.damageKeys()
	s.awaitAnotherLeader(h)
	h.start()
	s.requireRepair(h)
	if h.logged.Counter() != 0 {
		t.Fatalf("the history ends at %s, want the start of an epoch", lazyZxid(h.logged))
	}
	s.currentLeader().Crash(true)
	h.damageKeys()
	h.start()
	s.requireRepair(h)
	s.HealAll()
	s.finishKeys()
}

// Two servers repair each other in turn while the third is down. Then both lose their keys at once,
// and the third needs their logs from before these repairs.
func repairsWhileOneLags(t testing.TB) {
	s := newPutScript(t, 1, false)
	s.cutOffClients()
	laggard := s.others(s.currentLeader())[0]
	others := s.others(laggard)
	laggard.Crash(true)
	s.put()
	for _, h := range others {
		h.damageKeys()
		h.start()
		s.requireRepair(others...)
		s.put()
	}
	for _, h := range others {
		h.damageKeys()
	}
	for _, h := range s.hosts {
		h.start()
	}
	s.requireRepair(s.hosts...)
	s.HealAll()
	s.finishKeys()
}
