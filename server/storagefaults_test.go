package server

import (
	"bytes"
	"context"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/test/harness/memnet"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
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
			isSnapshot := strings.HasPrefix(filenames.Original(filepath.Base(name)),
				filenames.Snapshot)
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

// The write that is in progress fails while the loop waits for it.
func TestLogFailureIsReportedDuringARestoreOrShutdown(t *testing.T) {
	for _, during := range []string{"restore", "shutdown"} {
		memnet.Run(t, during, func(t *testing.T) {
			var disk zktest.Gate
			var broken atomic.Bool
			fsys := vfs.NewFaulty(unsynced, func(op vfs.Op, name string) *vfs.Fault {
				if op != vfs.OpWrite || !isLog(name) || !broken.Swap(false) {
					return nil
				}
				disk.Pass()
				return &vfs.Fault{Err: syscall.EIO}
			})
			s := must.Get(New(Options{Config: standaloneConfig(t), FS: fsys}))(t)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			ended := make(chan error, 1)
			go func() { ended <- s.Run(ctx) }()
			c := newClient(t, s)
			snap, _ := snapshotOf(t, s)
			time.AfterFunc(time.Second, disk.Close(t))
			broken.Store(true)
			// The loop must find them all at once, because it would write a small batch itself.
			c.Send(repeated(4*inlineTxns, proto.OpSetData, zktest.Set("/", nil))...)
			s.loop.do(func(loopState) { time.Sleep(2 * memnet.Latency) })
			memnet.Sleep(memnet.Latency)
			if during == "restore" {
				assert.ErrorIs(t, errorOnly(s.RestoreSnapshot(bytes.NewReader(snap))), syscall.EIO)
			} else {
				stop()
			}
			c.Closed()
			assert.ErrorIs(t, <-ended, syscall.EIO)
			assert.Error(t, errorOnly(s.RestoreSnapshot(bytes.NewReader(snap))), "once stopped")
		})
	}
}

// Clients have seen the zxid of the snapshot, and refuse a server with a lower one.
func TestRestoreNeedsTheZxidOfTheSnapshot(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		source := startHanging(t, standaloneConfig(t))
		z := mustCreate(newClient(t, source.Server), "/n")
		img := must.Get(source.image())(t)
		for _, tails := range []storage.SnapshotTails{{}, {Digest: true}, {LastZxid: true}} {
			var snap bytes.Buffer
			require.NoError(t, storage.WriteSnapshotStream(&snap, img, tails))
			s := startHanging(t, standaloneConfig(t))
			at, err := s.RestoreSnapshot(&snap)
			hasZxid := tails != storage.SnapshotTails{}
			assert.Equal(t, hasZxid, err == nil, "%+v: %v", tails, err)
			assert.Equal(t, hasZxid, at > z, "%+v: restored at %v", tails, at)
			assert.Equal(t, hasZxid, s.exists("/n"), "%+v", tails)
		}
	})
}

// Its checksums are right, so only the digest shows that the tree is not that of its history.
func TestRestoreRejectsASnapshotWithAWrongDigest(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		s := startHanging(t, standaloneConfig(t))
		c := newClient(t, s.Server)
		img := must.Get(s.image())(t)
		mustCreate(c, "/kept")
		var snap bytes.Buffer
		tails := storage.SnapshotTails{Digest: true, LastZxid: true}
		require.NoError(t, storage.WriteSnapshotStream(&snap, otherRoot{img}, tails))
		require.Error(t, errorOnly(s.RestoreSnapshot(&snap)))
		c.Must(2, proto.OpSetData, zktest.Set("/kept", nil))
	})
}

// otherRoot is an image in which the version of the root has changed.
type otherRoot struct{ *replica.Image }

func (o otherRoot) Nodes(yield func(string, []byte, int64, *proto.StatPersisted) bool) {
	o.Image.Nodes(func(path string, data []byte, acl int64, st *proto.StatPersisted) bool {
		changed := *st
		if len(path) <= 1 {
			changed.Version++
		}
		return yield(path, data, acl, &changed)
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
