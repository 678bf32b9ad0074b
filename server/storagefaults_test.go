package server

import (
	"bytes"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/internal/dev/memnet"
	"zebu/internal/dev/wait"
	"zebu/internal/files"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/internal/zktest"
)

func TestRestoreWaitsForTheLog(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		cfg := zktest.Config(t)
		g := newGated(t, cfg)
		stop := runServer(t, g.Server)
		c, want := newClient(t, g.Server), g.nodeCount()
		snap, _ := snapshotOf(t, g.Server)
		time.AfterFunc(time.Second, g.logs.Close(t))
		create := zktest.Request(1, proto.OpCreate, zktest.Create("/n", proto.PersistentSequential))
		for range 2 { // one batch is being written, and one is being filled
			c.Send(slices.Repeat([][]byte{create}, 4*inlineTxns)...)
			// The loop must find them all at once, because it would write a small batch itself.
			g.loop.do(func(loopState) { time.Sleep(2 * memnet.Latency) })
			memnet.Sleep(memnet.Latency)
		}
		require.False(t, g.loop.ask(t.Context(), func(loopState) bool { return g.loop.log.idle() }))
		_, err := g.RestoreSnapshot(bytes.NewReader(snap))
		require.NoError(t, err)
		newClient(t, g.Server).Must(1, proto.OpCreate, zktest.Create("/later", proto.Persistent))
		require.Equal(t, want+1, g.nodeCount())
		require.NoError(t, stop())
		s, _ := startServer(t, cfg)
		require.Equal(t, want+1, s.nodeCount())
	})
}

// The tree in memory has been replaced by then, so later writes would not match the files.
func TestRestoreThatCannotBeWrittenStopsTheServer(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		var broken atomic.Bool
		cfg := zktest.Config(t)
		s, failed := startFaulty(t, cfg, func(op vfs.Op, name string) *vfs.Fault {
			isSnapshot := strings.HasPrefix(files.Original(filepath.Base(name)), files.Snapshot)
			if broken.Load() && op == vfs.OpWrite && isSnapshot {
				return &vfs.Fault{Err: syscall.EIO}
			}
			return nil
		})
		c := newClient(t, s)
		snap, _ := snapshotOf(t, s)
		c.Must(1, proto.OpCreate, zktest.Create("/kept", proto.Persistent))
		broken.Store(true)
		_, err := s.RestoreSnapshot(bytes.NewReader(snap))
		require.Error(t, err)
		wait.Until(t, "the shutdown", s.env.Stopping)
		require.ErrorIs(t, failed(), syscall.EIO)
		s, _ = startServer(t, cfg)
		require.True(t, s.exists("/kept"))
	})
}

func TestMemberStopsWhenItsKeysCannotBeStored(t *testing.T) {
	if vfs.FreeBytes(t.TempDir()) < 0 || math.MaxInt == math.MaxInt32 {
		t.Skip("no batch can exceed the free space on this system")
	}
	memnet.Test(t, func(t *testing.T) {
		cfg := hangingConfigs(t, 1)[0]
		s, failed := startFaulty(t, cfg, func(vfs.Op, string) *vfs.Fault { return nil })
		s.mustPut(t, "k", "v")
		s.state.Lock()
		s.keys.CommitThen([]*mvcc.Batch{{Bytes: math.MaxInt / 2}}, nil)
		s.state.Unlock()
		wait.Until(t, "the shutdown", s.env.Stopping)
		require.ErrorIs(t, failed(), syscall.ENOSPC)
	})
}
