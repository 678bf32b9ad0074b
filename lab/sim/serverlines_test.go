package sim

import (
	"errors"
	"flag"
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/quorum"
	"zebu/storage/filenames"
	"zebu/test/harness/level"
)

var editsFlag = flag.Uint64("sim.edits", 0, "number of seeds for TestEditedServerLines")

// runEdits lets the operator edit the server lines of an ensemble that has had no other fault.
func runEdits(t testing.TB, seed uint64, voters int) {
	r := newRandom(seed, 0x65646974)
	s := newScript(t, seed, func(o *Options) {
		o.Voters, o.Observers, o.Think = voters, r.oneOf(0, 0, 0, 1, 3), 200*Millisecond
		o.Clients, o.Locking = 2, true
		if r.chance(4) {
			o.Groups = seed + 1
		}
		if r.chance(4) {
			o.SlowFailover = r.Uint64()
		}
	})
	s.editServerLines(r)
	require.NoError(t, s.Err())
}

func TestEditedServerLines(t *testing.T) {
	t.Parallel()
	seeds := uint64(6)
	if level.Long() {
		seeds = 600
	}
	if *editsFlag != 0 {
		seeds = *editsFlag
	}
	for seed := *fromFlag; seed < *fromFlag+seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { runEdits(t, seed, 2+int(seed%6)) })
	}
}

// site is a script with an operator who edits the server lines. Servers are named by their ids.
type site struct {
	*script
	// isLegacy makes stopped servers lose their lineage, as if ZooKeeper or release 0.9.0 had
	// written their data. Only the rules for the votes of empty servers then protect it.
	isLegacy bool
}

// newSite starts the first voters of an ensemble with their own lines. The others stay off.
func newSite(t testing.TB, seed uint64, servers int, first ...proto.ServerID) site {
	needsNewEnsemble(t)
	s := site{script: newStoppedScript(t, seed, func(o *Options) { o.Voters = servers })}
	for _, h := range s.hosts {
		h.keptOff = true
	}
	s.Start()
	s.run(first, first...)
	s.commit()
	return s
}

func newLegacySite(t testing.TB, seed uint64, servers int, first ...proto.ServerID) site {
	s := newSite(t, seed, servers, first...)
	s.isLegacy = true
	return s
}

// run restarts servers with the lines of these voters, and lets them try to find a leader.
func (s site) run(voters []proto.ServerID, ids ...proto.ServerID) {
	s.config = &quorum.Config{}
	for _, id := range voters {
		s.config.Members = append(s.config.Members, s.newMember(s.host(id).index))
	}
	s.off(ids...)
	for _, id := range ids {
		h := s.host(id)
		for _, name := range h.files(filenames.Ensemble) {
			if s.isLegacy {
				require.NoError(s.t, errors.Join(h.disk.Remove(name), h.disk.SyncDir(dataDir)))
			}
		}
		h.config, h.keptOff = s.config, false
		h.start()
	}
	s.RunUntil(s.now + 5*Second)
	require.NoError(s.t, s.Err())
}

func (s site) off(ids ...proto.ServerID) {
	for _, id := range ids {
		s.host(id).switchOff()
		s.host(id).keptOff = true
	}
}

func (s site) wipe(id proto.ServerID, autoCreate bool) {
	s.host(id).LoseDisk()
	s.host(id).diskReplaced = !autoCreate
}

func (s site) commit() {
	s.t.Helper()
	s.requireCommit(10 * Second)
}

func list(all ...proto.ServerID) []proto.ServerID { return all }

// Site A continues alone by hand. At the failback, its rebuilt server must not elect site B.
func wipedServerBesideAStaleHalf(t testing.TB) {
	for _, autoCreate := range []bool{true, false} {
		four := list(1, 2, 3, 4)
		s := newLegacySite(t, 1, 4, four...)
		s.off(four...)
		s.run(list(1, 2), 1, 2)
		s.commit()
		s.off(1, 2)
		s.wipe(1, autoCreate)
		s.run(four, 3, 4, 1)
		require.Nil(t, s.newestLeader())
		s.run(four, 2)
		s.commit()
	}
}

// Site B follows the leader of site A without being in its lines, and then continues alone. Site A
// cannot tell whether it has, so it must remember B even after an election.
func formerLearnersContinueAlone(t testing.TB) {
	wipeFormerLearner(t, func(s site) {
		s.run(list(4, 5), 4, 5)
		s.commit()
	})
	wipeFormerLearner(t, func(s site) { s.run(list(1, 2, 3), 1, 2, 3) })
}

func wipeFormerLearner(t testing.TB, meanwhile func(site)) {
	five := list(1, 2, 3, 4, 5)
	s := newLegacySite(t, 1, 5, 1, 2, 3)
	s.run(five, 4, 5)
	require.True(t, s.host(4).m.Serving() && s.host(5).m.Serving(), "the new servers follow")
	s.off(five...)
	meanwhile(s)
	s.off(five...)
	s.wipe(4, true)
	s.run(five, 1, 2, 4)
	require.Nil(t, s.newestLeader())
	require.True(t, s.host(4).m.Lost(), "4 abstains")
	s.off(1, 2, 4)
	s.o.SlowFailover = math.MaxUint64  // with heartbeats they would withdraw, and not report
	for _, id := range list(1, 2, 3) { // together they would be a stale quorum
		s.Cut(s.host(id).node, s.host(id%3+1).node)
		s.Cut(s.host(id%3+1).node, s.host(id).node)
	}
	s.run(five, 1, 2, 3, 4)
	require.True(t, s.host(4).m.Lost(), "4 abstains beside all old voters")
}

// New servers follow a leader that does not list them. The old voters must remember that even if
// they are wiped in turn. Later they double, and one of those servers is wiped.
func oldVotersAreRebuilt(t testing.TB) {
	for _, rebuilt := range [][]proto.ServerID{list(3), list(1, 2, 3)} {
		old, six := list(1, 2, 3), list(1, 2, 3, 4, 5, 6)
		s := newLegacySite(t, 1, 6, old...)
		s.run(list(1, 2, 3, 4, 5), 4, 5)
		require.True(t, s.host(4).m.Serving(), "the new servers follow")
		s.off(4, 5)
		for _, id := range rebuilt {
			s.off(id)
			s.wipe(id, true)
			s.run(old, id)
		}
		s.off(old...)
		s.wipe(4, true)
		s.run(six, 1, 2, 3, 4)
		require.True(t, s.host(4).m.Lost(), "4 abstains")
	}
}

// The ensemble doubles. The old voters fail when the new ones have the history, but before any
// server serves. The new ones continue alone by hand, and then one of them is wiped.
func growthIsInterrupted(t testing.TB) {
	for _, isRolling := range []bool{true, false} {
		old, added, six := list(1, 2, 3), list(4, 5, 6), list(1, 2, 3, 4, 5, 6)
		s := newLegacySite(t, 1, 6, old...)
		if isRolling {
			s.run(six, 1)
			s.run(six, 2)
		}
		s.off(old...)
		s.run(six, old...)
		s.onceBefore(s.host(4), proto.PacketNewLeader, func() { s.off(old...) })
		s.run(six, 4, 5)
		require.False(t, s.host(3).up, "the election is interrupted")
		require.Greater(t, s.host(4).logged, proto.Zxid(0), "4 has the history")
		s.off(added...)
		s.run(list(4, 5), 4, 5)
		s.commit()
		s.off(4, 5)
		s.wipe(4, true)
		s.run(six, 1, 2, 3, 4)
		require.True(t, s.host(4).m.Lost(), "4 abstains")
		s.run(six, 5)
		s.commit()
	}
}

// Three grow to five. The old leader commits with the new servers, and one of these is wiped.
func newServerIsWipedDuringGrowth(t testing.TB) {
	for _, restartsFollowers := range []bool{true, false} {
		five := list(1, 2, 3, 4, 5)
		s := newLegacySite(t, 1, 5, 1, 2, 3)
		require.Equal(t, s.host(3), s.currentLeader())
		if restartsFollowers {
			s.run(five, 1)
			s.run(five, 2)
		}
		s.run(five, 4, 5)
		s.off(1, 2)
		s.run(five, 3)
		s.commit()
		s.off(3, 4, 5)
		s.wipe(4, true)
		s.run(five, 1, 2, 4)
		require.Nil(t, s.newestLeader())
		s.run(five, 5)
		s.commit()
	}
}

// The old leader restarts last. One new server is enough, and may start at any time.
func ensembleDoubles(t testing.TB) {
	six := list(1, 2, 3, 4, 5, 6)
	for variant := range variants(t, 6) {
		s := newSite(t, variant, 6, 1, 2, 3)
		added := [][]proto.ServerID{list(4, 5, 6), list(5)}[variant%2]
		if variant < 3 {
			s.run(six, added...)
		}
		leader := s.currentLeader()
		for _, h := range append(s.others(leader)[:2], leader) {
			s.run(six, h.id)
		}
		if variant >= 3 {
			s.run(six, added...)
		}
		s.commit()
	}
}

// Server 3 is swapped for a new server 4. Only 1 and 3 have the last write, and 1 is wiped.
func swapBesideAWipe(t testing.TB) {
	for _, servesWithNewLines := range []bool{false, true} {
		old, swapped := list(1, 2, 3), list(1, 2, 4)
		s := newLegacySite(t, 1, 4, old...)
		s.off(2, 3)
		s.run(old, 3)
		s.commit()
		s.off(3)
		s.run(old, 2)
		s.run(old, 3)
		require.Equal(t, s.host(1), s.currentLeader())
		if servesWithNewLines {
			s.run(swapped, 2)
			require.True(t, s.host(2).m.Serving())
		}
		s.off(2)
		s.commit()
		s.off(1, 3)
		s.wipe(1, true)
		s.run(swapped, swapped...)
		require.Nil(t, s.newestLeader())
		p := procedure{site: s, old: s.host(3).config}
		require.Contains(t, p.status()[0], "only copy of the latest writes may be on server 3")
		p.followStatus()
		require.NoError(t, s.Err())
	}
}

// Two added servers continue alone by hand while the ensemble doubles, and only server 5 keeps its
// disk. The old voters have served without them, but that is no proof that they are new.
func addedServersContinueAlone(t testing.TB) {
	six := list(1, 2, 3, 4, 5, 6)
	s := newLegacySite(t, 1, 6, 1, 2, 3)
	s.run(list(1, 2, 3, 4, 5), 4, 5)
	s.off(4, 5)
	s.run(six, 1)
	s.run(six, 2)
	s.off(1, 2, 3)
	s.run(list(4, 5), 4, 5)
	s.commit()
	s.off(4, 5)
	s.wipe(4, true)
	s.run(six, 1, 2, 3, 4, 6)
	require.Nil(t, s.newestLeader())
	s.run(six, 5)
	s.commit()
}

func init() {
	scenarios = append(scenarios,
		scenario{"a wiped server beside a stale half", wipedServerBesideAStaleHalf,
			[]string{"WipedVoterElectsHalf"}},
		scenario{"former learners continue alone", formerLearnersContinueAlone,
			[]string{"ElectionForgetsLearners"}},
		scenario{"old voters are rebuilt", oldVotersAreRebuilt,
			[]string{"OnlyLeaderRecords", "WipeForgetsHolders"}},
		scenario{"growth is interrupted", growthIsInterrupted,
			[]string{"LearnerForgotten", "EarlyLearnerForgotten"}},
		scenario{"a new server is wiped during growth", newServerIsWipedDuringGrowth, nil},
		scenario{"a swap beside a wipe", swapBesideAWipe, []string{"NewServerElectsLaggard"}},
		scenario{"added servers continue alone", addedServersContinueAlone, nil},
		scenario{"an ensemble doubles", ensembleDoubles, []string{"LeadersVotersForgotten"}})
}
