package server

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// historyFiles returns the logs or snapshots of a server, the newest last.
func historyFiles(s *Server, prefix string) []string {
	paths, _ := filepath.Glob(filepath.Join(datadir.VersionDir(s.env.Config.DataDir), prefix+".*"))
	slices.SortFunc(paths, func(a, b string) int {
		if len(a) != len(b) {
			return len(a) - len(b)
		}
		return strings.Compare(a, b)
	})
	return paths
}

// awaitExtraSnapshot waits until the server wants no extra snapshot, and writes none.
func awaitExtraSnapshot(t *testing.T, s *Server) {
	t.Helper()
	wait.Until(t, "the extra snapshot", func() (done bool) {
		s.loop.doOrStop(func(loopState) error {
			done = !s.snapshots.extra.wanted && !s.snapshots.writing.Load()
			return nil
		})
		return done
	})
}

// requireWholeTree checks that the newest snapshot and the newest log of a server have some nodes.
func requireWholeTree(t *testing.T, s *Server, paths ...string) {
	t.Helper()
	awaitExtraSnapshot(t, s)
	// A member applies what a quorum has logged, even before its own log has it.
	applied := s.state.RLock().Applied()
	s.state.RUnlock()
	wait.Until(t, "the log", func() bool { return s.store.Log().Last() >= applied })
	cfg := zktest.Config(t)
	dir := datadir.VersionDir(cfg.DataDir)
	err := os.MkdirAll(dir, 0o750)
	for _, prefix := range []string{"snapshot", "log"} {
		files := historyFiles(s, prefix)
		newest := files[len(files)-1]
		data, readErr := os.ReadFile(newest)
		err = errors.Join(err, readErr, os.WriteFile(filepath.Join(dir, filepath.Base(newest)), data, 0o600))
	}
	require.NoError(t, err)
	copied, _ := startServer(t, cfg)
	c := dial(t, copied)
	for _, path := range paths {
		if found, _, err := c.Exists(path); !found {
			t.Errorf("the newest snapshot and log lack %s (%v)", path, err)
		}
	}
}

func TestNewestSnapshotAndLogHaveTheTreeAfterRestarts(t *testing.T) {
	t.Parallel()
	memnet.Run(t, "standalone", func(t *testing.T) {
		m := &restorable{t: t, cfg: standaloneConfig(t)}
		for _, prefix := range []string{"a", "b", "c"} {
			restartAll(m)
			createOn([]*restorable{m}, prefix, 1)
		}
		requireWholeTree(t, m.Server, "/a0", "/b0", "/c0")
	})
	memnet.Run(t, "ensemble", func(t *testing.T) {
		all := newRestorables(t, "")
		for _, prefix := range []string{"a", "b", "c"} {
			restartAll(all...)
			createOn(all, prefix, 1)
		}
		for _, m := range all {
			requireWholeTree(t, m.Server, "/a0", "/b0", "/c0")
		}
	})
}

func TestRestartsDoNotShortenTheHistory(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, all ...*restorable) {
		for _, m := range all {
			m.cfg.Snapshot.Retain, m.cfg.Snapshot.PurgeInterval = 3, time.Second
		}
		var first string
		for i := range 7 {
			restartAll(all...)
			createOn(all, fmt.Sprint("start", i, "-"), 1)
			awaitExtraSnapshot(t, all[0].Server)
			first = cmp.Or(first, historyFiles(all[0].Server, "log")[0])
		}
		time.Sleep(3 * time.Second) // virtual time
		assert.FileExists(t, first)
		assert.Len(t, historyFiles(all[0].Server, "snapshot"), 1+3, "the first and the newest")
	}
	memnet.Run(t, "standalone", func(t *testing.T) {
		check(t, &restorable{t: t, cfg: standaloneConfig(t)})
	})
	memnet.Run(t, "ensemble", func(t *testing.T) { check(t, newRestorables(t, "")...) })
}

func TestSnapPeriodIsTheEarliestTrigger(t *testing.T) {
	cfg := &conf.Config{Snapshot: conf.Snapshot{Count: 100}}
	assert.Equal(t, storage.Period{Txns: 50, Bytes: maxPeriodBytes}, snapPeriod(cfg))
	cfg.Snapshot.LogLimit = 2000
	assert.Equal(t, storage.Period{Txns: 50, Bytes: 1000}, snapPeriod(cfg))
	cfg.Etcd.Member = true
	assert.Zero(t, snapPeriod(cfg))
}

func TestElectionsDoNotPileUpSnapshots(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := newRestorables(t, "")
		restartAll(all...)
		for i := range 9 {
			prefix := fmt.Sprint("epoch", i, "-")
			createOn(all, prefix, 1)
			leader, _ := splitLeader(t, all)
			next := all[int(leader.id())%len(all)]
			wait.Until(t, "the next leader", func() bool {
				call := &replica.Call{Transfer: &replica.Transfer{To: next.id()}}
				leader.loop.doOrStop(func(s loopState) error { s.member.Call(call); return nil })
				return next.leads()
			})
			awaitExtraSnapshot(t, next.Server)
			files := historyFiles(next.Server, "snapshot")
			if newest := filepath.Base(files[len(files)-1]); !next.filesHave(newest, prefix) {
				t.Fatalf("the new leader's %s lacks the nodes %s*", newest, prefix)
			}
			// The first one, perhaps one from the first leader, and one extra snapshot.
			if len(files) > 3 {
				t.Fatalf("got the snapshots %v, want at most 3", files)
			}
			for _, m := range all {
				m.awaitIntact()
			}
		}
	})
}

func TestNoExtraSnapshotOnAFullDisk(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		m := &restorable{t: t, cfg: standaloneConfig(t)}
		restartAll(m)
		createOn([]*restorable{m}, "a", 1)
		m.stop()
		log, warnings := zktest.Observed(t)
		s, err := New(Options{Config: m.cfg, Log: log})
		require.NoError(m.t, err)
		s.snapshots.freeBytes = func(string) int64 { return snapshotSlack / 2 }
		s.snapshots.measureSpace()
		runServer(t, s)
		awaitExtraSnapshot(t, s)
		warned := warnings.FilterMessageSnippet("not enough disk space for a snapshot").Len()
		if files := historyFiles(s, "snapshot"); len(files) != 1 || warned != 1 {
			t.Errorf("got the snapshots %v and %d warnings, want one of each", files, warned)
		}
	})
}

func TestNoExtraSnapshotOfADisputedTree(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		all := newRestorables(t, "")
		restartAll(all...)
		createOn(all, "base", 1)
		stopAll(all...)
		spoiled, late := all[0], all[2]
		spoiled.start()
		spoiled.spoil("/wrong")
		restartAll(late)
		late.awaitProblem(datadir.TreeDiffers)
		createOn([]*restorable{spoiled, late}, "served", 1)
		late.loop.doOrStop(func(loopState) error {
			assert.True(t, late.snapshots.extra.wanted,
				"the member has begun a snapshot of a tree that differs")
			return nil
		})
	})
}

func TestInterruptedSnapshotLeavesNoFile(t *testing.T) {
	s, _ := startServer(t, zktest.Config(t))
	c := dial(t, s)
	for i := range 3 {
		_, err := c.Create(fmt.Sprint("/n", i), make([]byte, 600_000), 0, open)
		require.NoError(t, err)
	}
	interrupted := make(chan struct{})
	close(interrupted)
	var img *replica.Image
	s.loop.doOrStop(func(l loopState) error { img = l.replica.Image(); return nil })
	s.snapshots.mu.Lock()
	err := s.snapshots.writeExtra(&interruptibleImage{Image: img, interrupted: interrupted})
	s.snapshots.mu.Unlock()
	files := historyFiles(s, "*snapshot")
	if !errors.Is(err, errInterrupted) || len(files) != 1 {
		t.Errorf("got %v and the files %v, want %v and the first snapshot", err, files, errInterrupted)
	}
}
