package server

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/replica"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
	"zebu/znode"
)

// takeChanges returns the paths that discovery is told to read again, or "everything".
func (w *TreeWatch) takeChanges() (paths []string) {
	select {
	case <-w.Changed():
	default:
		return nil
	}
	w.Read(func(_ *znode.Tree, changed map[string]struct{}, all bool) {
		paths = slices.Sorted(maps.Keys(changed))
		if all {
			paths = []string{"everything"}
		}
	})
	return paths
}

func TestDiscoveryMissesNoChange(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := must.Get(New(Options{Config: standaloneConfig(t), FS: unsynced}))(t)
		w := s.WatchTree([]string{"/a/services", "/b"})
		runServer(t, s)
		c := newClient(t, s)
		snapshot, _ := snapshotOf(t, s)
		for _, tt := range [][]string{ // a new node, and the changes that discovery learns
			{"/a", "/", "/a"},
			{"/a/services", "/a", "/a/services"},
			{"/a/services/web", "/a/services", "/a/services/web"},
			{"/b", "/", "/b"},
			{"/a/services2", "/a"},
			{"/a/services2/web"},
		} {
			before := w.Changes()
			assert.Equal(t, mustCreate(c, tt[0]), w.Applied())
			assert.ElementsMatch(t, tt[1:], w.takeChanges(), tt[0])
			assert.Equal(t, len(tt) > 1, w.Changes() > before, tt[0])
		}

		many := make([]replica.TriggeredWatch, maxTreeChanges+1)
		for i := range many {
			many[i].Path = fmt.Sprint("/b/", i)
		}
		s.loop.do(func(l loopState) { s.loop.change(func() { w.add(l.replica, many) }) })
		assert.Equal(t, []string{"everything"}, w.takeChanges(), "more changes than it keeps")
		paths := []string{"/b", "/b/1", "/b/2", "/b/3", "/b/4", "/b/5"}
		for _, path := range paths[1:] {
			mustCreate(c, path)
		}
		assert.Equal(t, paths, w.takeChanges(), "several changes between two reads")

		z, err := s.RestoreSnapshot(bytes.NewReader(snapshot))
		require.NoError(t, err)
		assert.Equal(t, []string{"everything"}, w.takeChanges(), "a restore")
		assert.Equal(t, z, w.Applied())
	})
}

// watchTree starts discovery's source on a server that runs.
func (s *Server) watchTree() (w *TreeWatch) {
	s.loop.do(func(loopState) { w = s.WatchTree([]string{"/"}) })
	memnet.Sleep(time.Second)
	return w
}

func TestDiscoveryKnowsTheTimeWithoutLeader(t *testing.T) {
	for _, line := range []string{"", "readonlymode.enabled=true", "zebu.fastFailover=false"} {
		memnet.Run(t, line, func(t *testing.T) {
			leader, a, b := startHangingEnsemble(t, line)
			w := a.watchTree()
			for range 100 {
				memnet.Sleep(100 * time.Millisecond)
				address, missing := w.Leader()
				require.NotEmpty(t, address)
				require.Less(t, missing, time.Second)
			}
			require.NoError(t, b.stop())
			require.NoError(t, leader.stop())
			memnet.Sleep(time.Minute)
			address, missing := w.Leader()
			assert.Empty(t, address)
			assert.InDelta(t, 60, missing.Seconds(), 2)
			_, synced := w.FirstSync()
			assert.True(t, synced)
		})
	}
}

func TestDiscoveryNoticesASilentLeader(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		leader, a, b := startHangingEnsemble(t)
		w := a.watchTree()
		b.hangLoop(t, false)
		leader.hangLoop(t, false)
		memnet.Sleep(3 * time.Second)
		address, missing := w.Leader()
		assert.Empty(t, address)
		assert.GreaterOrEqual(t, missing, 3*time.Second)
	})
}

func TestDiscoveryWaitsForTheFirstSync(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		configs := hangingConfigs(t, 3, "readonlymode.enabled=true")
		w := startHanging(t, configs[0]).watchTree()
		memnet.Sleep(time.Minute)
		_, synced := w.FirstSync()
		require.False(t, synced)
		startHanging(t, configs[1])
		startHanging(t, configs[2])
		wait.Until(t, "the first sync", func() bool {
			_, synced := w.FirstSync()
			return synced
		})
	})
}

// After a pause, neither the old role nor the packets that have waited show that the state is new.
func TestDiscoveryCountsAPause(t *testing.T) {
	for _, line := range []string{"", "zebu.fastFailover=false"} {
		for i, role := range []string{"leader", "follower"} {
			memnet.Run(t, role+" "+line, func(t *testing.T) {
				leader, a, b := startHangingEnsemble(t, line)
				pair := []*hangingServer{leader, a}
				s, other := pair[i], pair[1-i]
				w := s.watchTree()
				resume := s.hangLoop(t, false)
				memnet.Sleep(3500 * time.Millisecond)
				_, missing := w.Leader()
				assert.GreaterOrEqual(t, missing, 3*time.Second, "during the pause")

				resumeFirst, resumeSecond := other.hangLoop(t, false), b.hangLoop(t, false)
				resume()
				for range 10 {
					memnet.Sleep(100 * time.Millisecond)
					address, missing := w.Leader()
					require.Empty(t, address)
					require.GreaterOrEqual(t, missing, 3*time.Second, "after the pause")
				}

				resumeFirst()
				resumeSecond()
				hasContact := func() bool {
					address, missing := w.Leader()
					return address != "" && missing < time.Second
				}
				wait.Until(t, "new contact", hasContact)

				resume = s.hangLoop(t, false)
				memnet.Sleep(3500 * time.Millisecond)
				resume()
				wait.Until(t, "contact after another pause", hasContact)
			})
		}
	}
}

func TestDiscoveryOnAnIdleEnsembleHasALeader(t *testing.T) {
	for _, line := range []string{"", "zebu.fastFailover=false"} {
		for _, n := range []int{1, 3} {
			memnet.Run(t, fmt.Sprint(n, " ", line), func(t *testing.T) {
				leader, _ := startHangingMembers(t, hangingConfigs(t, n, line))
				w := leader.watchTree()
				for range 300 {
					memnet.Sleep(100 * time.Millisecond)
					address, missing := w.Leader()
					require.NotEmpty(t, address)
					require.Less(t, missing, time.Second)
				}
				assert.Zero(t, w.confirmedAt.Load(), "it has asked its quorum without a pause")
			})
		}
	}
}

func TestDiscoveryOfAHungStandaloneServerHasNoLeader(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := startHanging(t, standaloneConfig(t))
		w := s.watchTree()
		address, _ := w.Leader()
		assert.NotEmpty(t, address)
		s.hangLoop(t, false)
		memnet.Sleep(time.Minute)
		address, missing := w.Leader()
		assert.Empty(t, address)
		assert.GreaterOrEqual(t, missing, time.Minute)
	})
}
