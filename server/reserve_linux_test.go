package server

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/test/harness/level"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// quotaFS limits the files of a directory and the reserve, while the disk shows ample space.
type quotaFS struct {
	vfs.FS
	dir     string
	limit   int64
	reserve atomic.Pointer[os.File]
}

func (q *quotaFS) require(more int64) error {
	used := vfs.DiskUsage(q.dir)
	if info, err := q.reserve.Load().Stat(); err == nil {
		used += info.Sys().(*syscall.Stat_t).Blocks * 512
	}
	if more > 0 && used+more > q.limit {
		return &fs.PathError{Op: "write", Path: q.dir, Err: syscall.EDQUOT}
	}
	return nil
}

func (q *quotaFS) allocate(f *os.File, n int64) error {
	q.reserve.Store(nil) // n includes what it has
	defer q.reserve.Store(f)
	if err := q.require(n); err != nil {
		return err
	}
	return vfs.Allocate(f, n)
}

func (q *quotaFS) Create(name string) (vfs.File, error) {
	f, err := q.FS.Create(name)
	return &quotaFile{f, q}, err
}

type quotaFile struct {
	vfs.File
	fs *quotaFS
}

func (f *quotaFile) growTo(end int64) error {
	size, _ := f.Size()
	return f.fs.require(end - size)
}

func (f *quotaFile) Write(b []byte) (int, error) {
	if err := f.fs.require(int64(len(b))); err != nil {
		return 0, err
	}
	return f.File.Write(b)
}

func (f *quotaFile) WriteAt(b []byte, off int64) (int, error) {
	if err := f.growTo(off + int64(len(b))); err != nil {
		return 0, err
	}
	return f.File.WriteAt(b, off)
}

func (f *quotaFile) Preallocate(size int64) error {
	if err := f.growTo(size); err != nil {
		return err
	}
	return f.File.Preallocate(size)
}

// spaceConfig returns the configuration of a server without the etcd API that purges.
func spaceConfig(t *testing.T) *conf.Config {
	t.Helper()
	cfg := zktest.Config(t)
	cfg.Etcd, cfg.Log.ForceSync, cfg.Snapshot.PurgeInterval = conf.Etcd{}, false, time.Hour
	var probe vfs.Reserve
	defer probe.Release()
	if err := probe.Resize(cfg.DataDir, 1<<20); err != nil || vfs.FreeBytes(cfg.DataDir) < 256<<20 {
		t.Skipf("the test needs a disk with ample space that can be reserved: %v", err)
	}
	return cfg
}

// runUntilFailure runs s. stop ends it, unless it has failed, and returns the error of Run.
func runUntilFailure(t *testing.T, s *Server) (stop func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	stop = sync.OnceValue(func() error { cancel(); return <-done })
	t.Cleanup(func() { _ = stop() })
	return stop
}

// rewriteUnderQuota starts a server, writes twice the quota to one znode, and stops the server. It
// returns the error of Run.
func rewriteUnderQuota(t *testing.T, cfg *conf.Config, limit int64) error {
	t.Helper()
	const value = 500_000
	disk := &quotaFS{FS: vfs.OS, dir: cfg.DataDir, limit: limit}
	s, err := New(Options{Config: cfg, FS: disk})
	require.NoError(t, err)
	s.env.DataDisk.Reserve.Allocate = disk.allocate
	stop := runUntilFailure(t, s)
	c := dial(t, s)
	for range 2 * limit / value {
		if _, err := c.Set("/", make([]byte, value), -1); err != nil {
			break
		}
		// Do what a second would do, and wait for a snapshot that this write has started.
		s.loop.ask(t.Context(), func(loopState) bool { return true })
		s.snapshots.growReserve()
		s.snapshots.mu.Lock()
		s.snapshots.makeSpace(true)
		s.snapshots.mu.Unlock()
	}
	return stop()
}

func TestStartAfterStopAtQuotaMakesSpace(t *testing.T) {
	level.NeedAll(t)
	cfg := spaceConfig(t)
	cfg.Log.PreAlloc = 0 // so nothing shows the quota before a batch fails
	err := rewriteUnderQuota(t, cfg, 40<<20)
	require.ErrorIs(t, err, syscall.EDQUOT)
	assert.ErrorContains(t, err, "lost: restart the server")
	assert.NoError(t, rewriteUnderQuota(t, cfg, 40<<20))
}

// The logs can go only after three snapshots of a tree that has grown since the start.
func TestReserveHoldsTheSnapshotsThatAPurgeNeeds(t *testing.T) {
	level.NeedAll(t)
	memnet.Test(t, func(t *testing.T) {
		cfg := spaceConfig(t)
		cfg.Log.PreAlloc = 0
		s, stop := startServer(t, cfg)
		c := dial(t, s)
		const step = 6_000_000
		for tree := int64(step); tree <= 2*step; tree += step {
			for range 12 {
				_, err := c.Create("/n", make([]byte, step/12), zk.FlagSequence,
					zk.WorldACL(zk.PermAll))
				require.NoError(t, err)
			}
			wait.Until(t, "a larger reserve", func() bool {
				size := s.env.DataDisk.Reserve.Size()
				return size > startSpace+4*(tree-snapshotSlack)+snapshotSlack
			})
		}
		for range storage.MinRetain {
			_, err := c.Set("/", nil, -1)
			require.NoError(t, err)
			_, err = s.TakeSnapshot()
			require.NoError(t, err)
		}
		assert.InDelta(t, startSpace+2*step+snapshotSlack, s.snapshots.fullReserve(s.env.DataDisk),
			1e5)
		require.NoError(t, stop())
	})
}

func TestFailedPreallocationPreventsStopAtQuota(t *testing.T) {
	level.NeedAll(t)
	cfg := spaceConfig(t)
	cfg.Log.PreAlloc = 12 << 20
	assert.NoError(t, rewriteUnderQuota(t, cfg, 40<<20))
}

func TestPrintedPurgeLeadsOutOfQuota(t *testing.T) {
	level.NeedAll(t)
	cfg := spaceConfig(t)
	cfg.Log.PreAlloc, cfg.Snapshot.PurgeInterval = 12<<20, 0
	err := rewriteUnderQuota(t, cfg, 48<<20)
	require.ErrorContains(t, err, "run 'zebu datadir purge "+cfg.DataDir+"'")
	before := vfs.DiskUsage(cfg.DataDir)
	require.NoError(t, storage.PurgeFiles(datadir.StorageOptions(cfg, nil), storage.MinRetain))
	assert.Less(t, vfs.DiskUsage(cfg.DataDir), before/2)
}

// startWithOldSnapshots starts a server whose files a purge would shrink. The operations that fails
// selects exceed a quota from then on.
func startWithOldSnapshots(
	t *testing.T, fails func(op vfs.Op, name string) bool,
) (s *Server, r *zktest.Client, failed func() error, isPurged func() bool) {
	t.Helper()
	cfg := spaceConfig(t)
	cfg.Log.PreAlloc = 0
	var isFull atomic.Bool
	s, failed = startFaulty(t, cfg, func(op vfs.Op, name string) *vfs.Fault {
		if isFull.Load() && fails(op, name) {
			return &vfs.Fault{Err: syscall.EDQUOT}
		}
		return nil
	})
	r = newClient(t, s)
	var oldest string
	for i := range int32(2 * storage.MinRetain) {
		r.Must(i, proto.OpCreate, zktest.Create("/n", proto.PersistentSequential))
		info, err := s.TakeSnapshot()
		require.NoError(t, err)
		if i == storage.MinRetain-1 { // later than the purge of the start
			oldest = filepath.Join(s.env.DataDisk.Dir, "snapshot."+info.Zxid.String()[2:])
		}
	}
	require.FileExists(t, oldest)
	isFull.Store(true)
	return s, r, failed, func() bool { _, err := os.Stat(oldest); return os.IsNotExist(err) }
}

func TestSnapshotThatExceedsQuotaCausesPurge(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s, _, _, isPurged := startWithOldSnapshots(t, func(op vfs.Op, name string) bool {
			return op == vfs.OpWrite && !isLog(name)
		})
		_, err := s.TakeSnapshot()
		require.ErrorIs(t, err, syscall.EDQUOT)
		wait.Until(t, "a purge", isPurged)
	})
}

func TestLogThatExceedsQuotaCausesPurge(t *testing.T) {
	t.Parallel()
	_, r, failed, isPurged := startWithOldSnapshots(t, func(op vfs.Op, name string) bool {
		return op == vfs.OpWrite && isLog(name)
	})
	r.Send(zktest.Request(9, proto.OpCloseSession, nil))
	require.ErrorIs(t, failed(), syscall.EDQUOT)
	assert.True(t, isPurged())
}

func TestMissingReserveIsReported(t *testing.T) {
	for reason, change := range map[string]func(*Server){
		vfs.ErrCannotReserve.Error(): func(s *Server) {
			s.env.DataDisk.Reserve.Allocate = func(*os.File, int64) error { return nil }
		},
		"the file system reports no capacity": func(s *Server) {
			s.snapshots.freeBytes = func(string) int64 { return -1 }
		},
		"not enough free space": func(s *Server) {
			s.snapshots.freeBytes = func(string) int64 { return 0 }
		},
	} {
		core, logs := observer.New(zap.WarnLevel)
		s, err := New(Options{Config: spaceConfig(t), Log: zap.New(core)})
		require.NoError(t, err)
		change(s)
		s.snapshots.takeReserves()
		s.snapshots.fillReserve(0)
		warnings := logs.FilterMessageSnippet("reserve").All()
		require.Len(t, warnings, 1, reason)
		assert.Equal(t, reason, warnings[0].ContextMap()["error"])
		assert.ErrorContains(t, s.snapshots.stop(syscall.ENOSPC), "no reserved disk space, so you may have to free")
		require.NoError(t, s.Close())
	}
}

// On ext4, blocks that a user frees first refill those that are kept for root.
func TestUnusableReserveIsReported(t *testing.T) {
	s, err := New(Options{Config: spaceConfig(t)})
	require.NoError(t, err)
	defer s.Close()
	s.snapshots.takeReserves()
	s.env.DataDisk.Reserve.Allocate = func(*os.File, int64) error { return syscall.ENOSPC }
	assert.ErrorContains(t, s.snapshots.stop(syscall.ENOSPC), "the reserved space cannot be used")
}

func TestStartOnFullDiskNamesThePurge(t *testing.T) {
	cfg := spaceConfig(t)
	cfg.DataLogDir = t.TempDir()
	full := vfs.NewFaulty(vfs.OS, func(op vfs.Op, _ string) *vfs.Fault {
		if op == vfs.OpWrite {
			return &vfs.Fault{Err: syscall.EDQUOT}
		}
		return nil
	})
	_, err := New(Options{Config: cfg, FS: full})
	assert.ErrorContains(t, err, "'zebu datadir purge "+cfg.DataLogDir+" "+cfg.DataDir+"'")
	assert.ErrorContains(t, err, "blocks for root")
}
