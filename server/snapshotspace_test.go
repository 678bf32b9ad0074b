package server

import (
	"math"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/server/internal/env"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/test/harness/level"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

func TestLogBudget(t *testing.T) {
	const mib = 1 << 20
	for name, c := range map[string]struct {
		free       freeSpace
		size, want int64
	}{
		"an eighth":            {freeSpace{800 * mib, 800 * mib, 0}, 0, 100 * mib},
		"beside the snapshots": {freeSpace{840 * mib, 840 * mib, 0}, 10 * mib, 100 * mib},
		"a large tree":         {freeSpace{800 * mib, 800 * mib, 0}, 300 * mib, 600 * mib},
		"no room for one":      {freeSpace{500 * mib, 800 * mib, 0}, 300 * mib, math.MaxInt64},
		"a full disk":          {freeSpace{mib, mib, 0}, 1000, minLogBudget},
		"unknown":              {freeSpace{-1, -1, 0}, 1000, math.MaxInt64},
	} {
		assert.Equal(t, c.want, c.free.logBudget(c.size, &conf.Snapshot{Retain: 3}), name)
	}
}

// With purging, a snapshot is worth writing even if it is larger than the logs.
func TestLogBudgetOfLargeTreeFitsDisk(t *testing.T) {
	const mib = 1 << 20
	free := freeSpace{snapshots: 90 * mib, logs: 40 * mib, keys: 80 * mib}
	purging := &conf.Snapshot{Retain: 3, PurgeInterval: time.Hour}
	if got := free.logBudget(32*mib, purging); got != 5*mib {
		t.Errorf("got a budget of %d, want an eighth of %d", got, free.logs)
	}
	if got := free.logLimit(); got != 40*mib {
		t.Errorf("writes wait after %d bytes, want a third of all free space", got)
	}
	free.logs = 0
	if got := free.logBudget(32*mib, purging); got != 4*mib {
		t.Errorf("with only the keys' space: got a budget of %d, want an eighth of the tree", got)
	}
}

// One znode is written again and again, on a small disk.
func TestLogsDoNotFillTheDisk(t *testing.T) {
	level.NeedAll(t)
	const disk, value = 16 << 20, 100_000
	for _, purges := range []bool{true, false} {
		cfg := zktest.Config(t)
		cfg.Log.PreAlloc, cfg.Snapshot.PurgeInterval = 0, 0
		cfg.Etcd = conf.Etcd{} // Badger's files are larger than this disk
		writes := disk * 9 / 10 / value
		if purges {
			cfg.Snapshot.PurgeInterval, writes = time.Hour, 2*disk/value
		}
		core, logs := observer.New(zap.WarnLevel)
		s, err := New(Options{Config: cfg, Log: zap.New(core)})
		require.NoError(t, err)
		free := func(string) int64 {
			used, _ := s.store.Sizes()
			return max(0, disk-used)
		}
		s.snapshots.freeBytes = free
		s.snapshots.measureSpace()
		stop := runServer(t, s)
		c := dial(t, s)
		for range writes {
			if _, err := c.Set("/", make([]byte, value), -1); err != nil || free("") == 0 {
				t.Fatalf("purges %t: %d bytes are free: %v, want some", purges, free(""), err)
			}
			// Wait for a snapshot that this write has started, however slow the machine is.
			s.loop.ask(t.Context(), func(loopState) bool { return true })
			s.snapshots.mu.Lock()
			s.snapshots.measureSpace()
			s.snapshots.mu.Unlock()
		}
		require.NoError(t, stop())
		_, err = os.Stat(filepath.Join(datadir.VersionDir(cfg.DataDir), "log.1"))
		warned := logs.FilterMessageSnippet("filling the disk").Len() > 0
		if os.IsNotExist(err) != purges || warned == purges {
			t.Errorf("purges %t: warned: %t; the first log: %v; want a purge or else a warning",
				purges, warned, err)
		}
		err = storage.PurgeFiles(datadir.StorageOptions(cfg, nil), storage.MinRetain)
		assert.NoError(t, err, "purges %t", purges)
		assert.GreaterOrEqual(t, free(""), int64(disk/2), "purges %t", purges)
	}
}

func TestEtcdMemberPurgesLargeLogsEarly(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			isMember  bool
			interval  time.Duration
			largeLogs int64
			purges    bool
		}{
			"large logs":        {true, etcdPurgeInterval, 1000, true},
			"small logs":        {true, etcdPurgeInterval, defaultLargeLogs, false},
			"a longer interval": {true, time.Hour, 1000, false},
			"purging is off":    {true, 0, 1000, false},
			"zebu server":       {false, etcdPurgeInterval, 1000, false},
		} {
			cfg := standaloneConfig(t)
			cfg.Log.PreAlloc, cfg.Snapshot.PurgeInterval, cfg.Snapshot.Count = 0, 0, 2
			cfg.Etcd = conf.Etcd{}
			snapshots := func() int {
				dir := datadir.VersionDir(cfg.DataDir)
				names, _ := filepath.Glob(filepath.Join(dir, "snapshot.*"))
				return len(names)
			}
			s, err := New(Options{Config: cfg})
			require.NoError(t, err)
			s.snapshots.freeBytes = func(string) int64 { return 1 << 40 }
			stop := runServer(t, s)
			client := dial(t, s)
			wait.Until(t, "more snapshots than a purge keeps", func() bool {
				_, err := client.Set("/", make([]byte, 1000), -1)
				return err == nil && snapshots() > storage.MinRetain+1
			})
			require.NoError(t, stop())

			// This server runs only at the end, because it purges at its start.
			cfg.Snapshot.PurgeInterval = c.interval
			s, err = New(Options{Config: cfg})
			require.NoError(t, err)
			s.env.Config.Etcd.Member, s.snapshots.largeLogs = c.isMember, c.largeLogs
			s.snapshots.freeBytes = func(string) int64 { return 1 << 40 }
			want, done := snapshots(), make(chan struct{})
			if c.purges {
				want = storage.MinRetain
			}
			s.snapshots.mu.Lock()
			s.snapshots.inBackground(func() error { return nil }, func() { close(done) })
			<-done
			assert.Equal(t, want, snapshots(), name)
			require.NoError(t, runServer(t, s)())
		}
	})
}

func TestBackupPreventsEarlyPurges(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Etcd, cfg.Snapshot.PurgeInterval = conf.Etcd{}, etcdPurgeInterval
	s, err := New(Options{Config: cfg})
	require.NoError(t, err)
	stop := runServer(t, s)
	dial(t, s)
	before := s.env.Now()
	_, err = s.backupPosition(nil)
	require.NoError(t, err)
	require.NoError(t, stop())

	s.env.Config.Etcd.Member = true
	interval := env.Millis(etcdPurgeInterval)
	assert.False(t, s.snapshots.purgesEarly(before+interval-1), "within an interval of the backup")
	assert.True(t, s.snapshots.purgesEarly(s.env.Now()+interval), "after that interval")
}

// Another program has filled the disk completely, and then frees a little.
func TestMakesSpaceWhenASnapshotFitsAgain(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		cfg := standaloneConfig(t)
		cfg.Log.PreAlloc, cfg.Snapshot.PurgeInterval = 0, time.Hour
		cfg.Etcd = conf.Etcd{}
		s, err := New(Options{Config: cfg})
		require.NoError(t, err)
		var free atomic.Int64
		s.snapshots.freeBytes = func(string) int64 { return free.Load() }
		s.snapshots.resizeReserve(s.env.DataDisk, 0)
		s.snapshots.measureSpace()
		runServer(t, s)
		c := dial(t, s)
		for range 20 {
			_, err := c.Set("/", make([]byte, 500_000), -1)
			require.NoError(t, err)
		}
		free.Store(5 << 20)
		wait.Until(t, "a snapshot that is due or written", func() bool {
			last, _ := s.store.LastSnapshot()
			return s.snapshots.wanted.Load() || last.Zxid > 0
		})
	})
}
