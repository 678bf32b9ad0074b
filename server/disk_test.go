package server

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// startFaulty starts a server whose disk operations fail as fault determines. failed waits for the
// end of Run and returns its error.
func startFaulty(t *testing.T, cfg *conf.Config, fault func(op vfs.Op, name string) *vfs.Fault) (s *Server, failed func() error) {
	t.Helper()
	return startFailing(t, cfg, vfs.NewFaulty(vfs.OS, fault))
}

// startFailing is startFaulty with any file system.
func startFailing(t *testing.T, cfg *conf.Config, fsys vfs.FS) (s *Server, failed func() error) {
	t.Helper()
	// After a failed sync Badger stays open, and writes a debug line each minute.
	log := zaptest.NewLogger(t, zaptest.Level(zap.InfoLevel))
	s, err := New(Options{Config: cfg, Log: log, FS: fsys})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	failed = sync.OnceValue(func() error { return <-done })
	t.Cleanup(func() {
		cancel()
		_ = failed()
	})
	return s, failed
}

func isLog(name string) bool { return strings.HasPrefix(filepath.Base(name), "log.") }

func TestLogFailureStopsServerWithoutDataLoss(t *testing.T) {
	for name, tt := range map[string]struct {
		op    vfs.Op
		fault vfs.Fault
		hint  string
	}{
		"fsync fails":        {vfs.OpSync, vfs.Fault{Err: syscall.EIO}, "check the disk of dataLogDir"},
		"disk is full":       {vfs.OpWrite, vfs.Fault{Err: syscall.ENOSPC}, "lost: restart the server"},
		"short write":        {vfs.OpWrite, vfs.Fault{Err: syscall.ENOSPC, Short: 77}, "lost: restart the server"},
		"short, and garbage": {vfs.OpWrite, vfs.Fault{Err: syscall.EIO, Short: 500}, "check the disk of dataLogDir"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := zktest.Config(t)
			var broken atomic.Bool
			s, failed := startFaulty(t, cfg, func(op vfs.Op, file string) *vfs.Fault {
				if broken.Load() && op == tt.op && isLog(file) {
					return &tt.fault
				}
				return nil
			})
			acked := writeUntilFailure(t, s, func() { broken.Store(true) })
			err := failed()
			if !errors.Is(err, tt.fault.Err) || !strings.Contains(err.Error(), tt.hint) {
				t.Errorf("Run: %v, want one that says %q", err, tt.hint)
			}

			s, _ = startServer(t, cfg)
			r := newClient(t, s)
			for path := range acked {
				code, _ := r.Call(1, proto.OpGetData, zktest.Read(path, false))
				require.Equal(t, proto.OK, code, "%s was acknowledged", path)
			}
			r.Must(1, proto.OpCreate, zktest.Create("/goes-on", 0))
		})
	}
}

// writeUntilFailure creates nodes over several connections and makes the disk fail meanwhile. It
// returns the acknowledged nodes after all connections have ended.
func writeUntilFailure(t *testing.T, s *Server, failDisk func()) map[string]bool {
	t.Helper()
	var mu sync.Mutex
	acked := map[string]bool{}
	var writers sync.WaitGroup
	for id := range 4 {
		r := newClient(t, s)
		writers.Go(func() {
			for i := int32(0); ; i += 20 {
				var b []byte
				for j := i; j < i+20; j++ {
					f := zktest.Request(j, proto.OpCreate, zktest.Create(fmt.Sprintf("/c%d-%d", id, j), 0))
					b = append(proto.AppendInt32(b, int32(len(f))), f...)
				}
				if _, err := r.Conn.Write(b); err != nil {
					return
				}
				for j := i; j < i+20; j++ {
					hdr, _, ok := r.Next()
					if !ok {
						return
					}
					if hdr.Xid != j || hdr.Err != proto.OK {
						t.Errorf("got %+v, want a reply to %d", hdr, j)
						return
					}
					mu.Lock()
					acked[fmt.Sprintf("/c%d-%d", id, j)] = true
					n := len(acked)
					mu.Unlock()
					if n == 500 {
						failDisk()
					}
				}
			}
		})
	}
	writers.Wait()
	return acked
}

func TestFailedSnapshotKeepsPrevious(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		cfg := standaloneConfig(t)
		cfg.Log.ForceSync = false
		cfg.Snapshot.Count = 40
		var full atomic.Bool
		var failures atomic.Int64
		s, _ := startFaulty(t, cfg, func(op vfs.Op, file string) *vfs.Fault {
			if full.Load() && op == vfs.OpWrite && !isLog(file) {
				failures.Add(1)
				return &vfs.Fault{Err: syscall.ENOSPC, Short: 100}
			}
			return nil
		})
		r := newClient(t, s)
		before := s.LastSnapshot().Zxid
		full.Store(true)
		i := int32(0)
		create := func() {
			r.Must(i, proto.OpCreate, zktest.Create(fmt.Sprintf("/n%d", i), 0))
			i++
		}
		wait.Until(t, "two snapshots fail", func() bool { create(); return failures.Load() >= 2 })
		if got := s.LastSnapshot().Zxid; got != before {
			t.Errorf("last snapshot %v, want the one before, %v", got, before)
		}
		assert.NotZero(t, s.env.Metrics.SnapshotErrorCount.Count(), "no failure counted")
		_, err := s.TakeSnapshot()
		assert.ErrorIs(t, err, syscall.ENOSPC, "TakeSnapshot on a full disk")
		full.Store(false)
		wait.Until(t, "a snapshot is written", func() bool {
			create()
			return s.LastSnapshot().Zxid > before
		})
		full.Store(true)
		wait.Until(t, "another fails", func() bool { create(); return failures.Load() >= 4 })
		r.Must(i, proto.OpCloseSession, nil)
		checkRestart(t, s, cfg, int(i))
	})
}

// checkRestart starts a second server with a copy of the data directory and checks that the nodes
// /n0 to /n<count-1> exist.
func checkRestart(t *testing.T, s *Server, cfg *conf.Config, count int) {
	t.Helper()
	copied := *cfg
	copied.DataDir = t.TempDir()
	copied.DataLogDir = copied.DataDir
	s.snapshots.mu.Lock() // wait until the file of a failed snapshot has been removed
	copyDir(t, filepath.Join(cfg.DataDir, "version-2"), filepath.Join(copied.DataDir, "version-2"))
	s.snapshots.mu.Unlock()
	again, err := New(Options{Config: &copied, Log: zaptest.NewLogger(t)})
	require.NoError(t, err)
	defer again.Close()
	for i := range count {
		if path := fmt.Sprintf("/n%d", i); !again.exists(path) {
			t.Fatalf("%s is missing", path)
		}
	}
	assert.Zero(t, again.loop.replica.Counts().DigestMismatches, "digests do not agree")
	s.state.RLock()
	defer s.state.RUnlock()
	want, _ := s.loop.replica.Tree().Digest()
	if got, _ := again.loop.replica.Tree().Digest(); got != want {
		t.Errorf("digest %#x after a restart, %#x before", got, want)
	}
}

func TestFailedPurgeOnlyWarns(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.Log.ForceSync = false
	cfg.Snapshot.Retain, cfg.Snapshot.PurgeInterval = 3, time.Millisecond
	core, logs := observer.New(zap.WarnLevel)
	s, err := New(Options{
		Config: cfg,
		Log:    zap.New(core),
		FS: vfs.NewFaulty(vfs.OS, func(op vfs.Op, file string) *vfs.Fault {
			if op == vfs.OpRemove && strings.Contains(file, "snapshot") {
				return &vfs.Fault{Err: syscall.EACCES}
			}
			return nil
		}),
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx) }()
	r := newClient(t, s)
	for i := range int32(6) {
		r.Must(i, proto.OpCreate, zktest.Create(fmt.Sprintf("/n%d", i), 0))
		_, err := s.TakeSnapshot()
		require.NoError(t, err)
	}
	wait.Until(t, "a warning", func() bool { return logs.FilterMessageSnippet("purge").Len() > 0 })
	r.Must(9, proto.OpCreate, zktest.Create("/goes-on", 0))
	cancel()
	assert.NoError(t, <-done)
}
