package server

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/conf"
	"zebu/storage/datadir"
	"zebu/test/harness/must"
	"zebu/test/harness/zktest"
)

func TestLargeTreeNeedsOneToTwoTimesItsSizeInLog(t *testing.T) {
	const size = smallTree + 200<<20
	cfg := conf.Default()
	for range 100 {
		trigger := newSnapTrigger(cfg)
		require.False(t, trigger.due(1e6, 199<<20, size), "%+v", trigger)
		require.True(t, trigger.due(1e6, 400<<20, size), "%+v", trigger)
	}
}

func TestSnapshotIsDue(t *testing.T) {
	trigger := snapTrigger{txns: 100, share: .5, bytes: 1 << 30}
	for name, c := range map[string]struct {
		txns         int
		logged, size int64
		due          bool
	}{
		"small tree, few transactions":  {100, 1 << 20, 1000, false},
		"small tree, many transactions": {101, 1000, smallTree, true},
		"large tree, short log":         {1e6, 99 << 20, smallTree + 200<<20, false},
		"large tree, long log":          {101, 100 << 20, smallTree + 200<<20, true},
		"log above its limit":           {1, 1<<30 + 1, 1 << 40, true},
	} {
		got := trigger.due(c.txns, c.logged, c.size)
		assert.Equal(t, c.due, got, name)
	}
}

// A snapshot that replaces a damaged file must be newer than one that is already being written.
func TestSnapshotStaysWantedWhileAnotherIsWritten(t *testing.T) {
	t.Parallel()
	s, _ := startServer(t, zktest.Config(t))
	s.snapshots.mu.Lock() // as while a snapshot is written
	defer s.snapshots.mu.Unlock()
	s.snapshots.wanted.Store(true)
	s.loop.do(func(loopState) { s.loop.maybeSnapshot(0, 0) })
	if !s.snapshots.wanted.Load() {
		t.Error("got no wanted snapshot, want one after the present snapshot")
	}
}

// The loop may have stopped taking writes until the snapshot is written.
func TestFinishedSnapshotWakesTheLoop(t *testing.T) {
	t.Parallel()
	s, _ := startServer(t, zktest.Config(t))
	woken := s.loop.in.Woken()
	for round := range 2 {
		s.snapshots.mu.Lock()       // wait for the snapshot before
		s.loop.do(func(loopState) { // the loop is here, so it cannot take the signal
			select {
			case <-woken:
			default:
			}
			s.snapshots.wanted.Store(true)
			s.snapshots.mu.Unlock()
			s.loop.maybeSnapshot(0, 0)
			select {
			case <-woken:
			case <-time.After(zktest.Timeout):
				t.Errorf("round %d: got no signal for the loop, want one", round)
			}
		})
	}
}

// A member that resyncs often never has enough snapshots for the usual purge.
func TestPurgeRemovesWhatEarlierResyncsReplaced(t *testing.T) {
	cfg := standaloneConfig(t)
	s, _ := startServer(t, cfg)
	c, dir := newClient(t, s), datadir.VersionDir(cfg.DataDir)
	files := func(pattern string) []string {
		return must.Get(filepath.Glob(filepath.Join(dir, pattern)))(t)
	}
	for _, path := range []string{"/a", "/b", "/c"} {
		for _, old := range files("snapshot.*") {
			require.NoError(t, os.Rename(old, filepath.Join(dir, "replaced.tree"+filepath.Ext(old))))
		}
		mustCreate(c, path)
		must.Get(s.TakeSnapshot())(t)
	}
	s.loop.snapshots.purgeOnce()
	assert.Len(t, files("replaced.*"), 1)
}
