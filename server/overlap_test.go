package server

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/datadir"
	"zebu/storage/filenames"
	"zebu/storage/replicastore"
	"zebu/test/harness/level"
	"zebu/test/harness/zktest"
)

// TestWritesDuringASnapshot lets clients write during each sync that a snapshot needs: those that
// record the sync of the etcd keys, and its own. The power fails in that sync, or after the
// snapshot, when a purge has removed the logs that it has made unnecessary.
func TestWritesDuringASnapshot(t *testing.T) {
	t.Parallel()
	t.Run("in all syncs", func(t *testing.T) { writeDuringSnapshot(t, -1) })
	for point, reached := 0, !level.Short(); reached; point++ {
		t.Run(fmt.Sprint("until point ", point), func(t *testing.T) {
			reached = false // if the test fails
			reached = writeDuringSnapshot(t, point)
		})
	}
}

// writeDuringSnapshot cuts the power at a call of [vfs.DuringSyncs], and reports whether the
// snapshot has reached that. Otherwise the power fails afterwards.
func writeDuringSnapshot(t *testing.T, cutAt int) (reached bool) {
	cfg := etcdConfig(t)
	cfg.Log.PreAlloc, cfg.DataLogDir = 0, t.TempDir()
	m := newMachine(t, cfg, uint64(cutAt+1))
	// The snapshot waits in each of its syncs until the test lets it go on.
	var isWriting atomic.Bool
	inSync, goOn := make(chan struct{}), make(chan struct{})
	pause := func(name string) {
		isOwn := strings.HasPrefix(name, cfg.DataDir) &&
			filepath.Base(name) != filenames.HistoryEndCopy
		if isOwn && isWriting.Load() {
			inSync <- struct{}{}
			<-goOn
		}
	}
	s, err := New(Options{Config: cfg, FS: vfs.DuringSyncs(vfs.NewFaulty(m.disk, m.before), pause)})
	require.NoError(t, err)
	s.snapshots.history.Keys.FS = vfs.DuringSyncs(vfs.OS, pause)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	r, acked := newClient(t, s), 0
	write := func() {
		s.writeBoth(t, r, acked)
		acked++
	}
	write()
	isWriting.Store(true)
	written := s.beginSnapshotAmid(t, write)
	for point, isDone := 0, false; !isDone; point++ {
		select {
		case <-inSync:
			write()
			if point == cutAt {
				reached = true
				isWriting.Store(false)
				m.cutNow(t)
			}
			goOn <- struct{}{}
		case <-written:
			isDone = true
		}
	}
	isWriting.Store(false)
	if !reached {
		m.cutNow(t)
	}
	stop()
	<-ended
	m.restart(t)
	m.checkClaims(t, cfg)
	if !reached {
		first := filepath.Join(datadir.VersionDir(cfg.DataLogDir), "log.1")
		require.NoError(t, m.disk.Remove(first))
	}
	m.requireIntact(t, cfg, acked)
	return reached
}

// beginSnapshotAmid starts a snapshot while the committer is held up. So it lacks one write that
// the snapshot has, and syncs the keys without one that the server has applied by then.
func (s *Server) beginSnapshotAmid(t *testing.T, write func()) (written chan struct{}) {
	t.Helper()
	var committer zktest.Gate
	defer committer.Close(t)()
	s.state.Lock()
	s.keys.CommitThen(nil, committer.Pass)
	s.state.Unlock()
	write()
	written = make(chan struct{})
	s.loop.doOrStop(func(loopState) error {
		s.snapshots.wanted.Store(true)
		img := s.snapshots.takeIfDue(s.loop.replica, 0, 0)
		s.loop.log.rollLog()
		s.snapshots.writeInBackground(img, func() { close(written) })
		return nil
	})
	(&busyServer{Server: s}).awaitTakenChanges(t)
	write()
	return written
}

// checkClaims compares the records of the keys' last sync with the keys. A start would not complain
// as long as the logs have the difference.
func (m *machine) checkClaims(t *testing.T, cfg *conf.Config) {
	t.Helper()
	keys, err := replicastore.BadgerKeys(cfg.DataDir, mvcc.Options{}, zap.NewNop()).OpenCurrent()
	require.NoError(t, err)
	defer keys.Close()
	for _, name := range []string{"keysSynced", filepath.Join("etcd", "CURRENT")} {
		var claimed proto.Zxid
		text, err := os.ReadFile(filepath.Join(m.dir, name))
		if err == nil {
			_, err = fmt.Sscanf(string(text), "%s %x", new(string), &claimed)
		}
		if has := keys.Store.Applied(); claimed > has || err != nil {
			t.Errorf("%s: got %v and the error %v, want at most %v", name, claimed, err, has)
		}
	}
}

// requireIntact starts a server, which must have all writes below n without a repair.
func (m *machine) requireIntact(t *testing.T, cfg *conf.Config, n int) {
	t.Helper()
	log, warnings := zktest.Observed(t)
	s, _ := startWith(t, Options{Config: cfg, Log: log, FS: m.disk})
	s.requireWrites(t, n)
	if got := warnings.FilterMessageSnippet("etcd").All(); len(got) > 0 {
		t.Errorf("got the warnings %v, want none about the keys", got)
	}
	found, list := s.env.Metrics.DamageFound.Count(), s.env.Problems.List()
	if found > 0 || len(list) > 0 {
		t.Errorf("got %d reports of damage and the problems %q, want none", found, list)
	}
}

// cutNow lets the power fail.
func (m *machine) cutNow(t *testing.T) {
	t.Helper()
	m.mu.Lock()
	m.cut = func(vfs.Op, string) bool { return true }
	m.mu.Unlock()
	if fault := m.before(vfs.OpSync, ""); fault != nil {
		t.Fatalf("the power cut failed: %v", fault.Err)
	}
}

// writeBoth writes the znode and the key that requireWrites expects for n.
func (s *Server) writeBoth(t *testing.T, r *zktest.Client, n int) {
	t.Helper()
	r.Must(1, proto.OpCreate, zktest.Create(fmt.Sprint("/", n), proto.Persistent))
	(&busyServer{Server: s}).propose(t, &pb.PutRequest{Key: fmt.Append(nil, "k", n)})
}
