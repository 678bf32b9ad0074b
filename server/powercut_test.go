package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/datadir"
	"zebu/test/harness/level"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

// machine simulates the disk of a server in a power failure. Logs and snapshots are in memory and
// lose unsynced data. Badger writes the etcd keys to real files. After a power failure, these have
// the contents of their last sync. The file STATE shows when they were synced.
type machine struct {
	disk *lockedFS
	dir  string // version-2 of the server; contains only the etcd keys

	mu sync.Mutex
	// reports whether the power fails before this operation
	cut    func(op vfs.Op, name string) bool
	off    bool
	synced string // contents of the files STATE when dir was last copied
	copied string // a copy of dir
}

func newMachine(t *testing.T, cfg *conf.Config, seed uint64) *machine {
	t.Helper()
	return &machine{
		disk:   &lockedFS{fs: vfs.NewCrashing(rand.New(rand.NewPCG(seed, 0)).IntN)},
		dir:    datadir.VersionDir(cfg.DataDir),
		copied: t.TempDir(),
	}
}

// before is called before each operation on logs or snapshots.
func (m *machine) before(op vfs.Op, name string) *vfs.Fault {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.off {
		return nil
	}
	if err := m.copySynced(); err != nil {
		return &vfs.Fault{Err: err}
	}
	if m.cut != nil && m.cut(op, name) {
		m.off = true
		m.disk.mu.Lock()
		m.disk.fs.CrashAfter(0)
		m.disk.mu.Unlock()
	}
	return nil
}

// copySynced copies the etcd keys if they have been synced since the last copy. The files CURRENT
// and keysSynced are synced separately.
func (m *machine) copySynced() error {
	// They are copied in the reverse order of their writes, so that no copy is too new.
	for _, name := range []string{"keysSynced", filepath.Join("etcd", "CURRENT")} {
		err := copyFile(filepath.Join(m.dir, name), filepath.Join(m.copied, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	files, err := filepath.Glob(filepath.Join(m.dir, "etcd", "*", "STATE"))
	if err != nil {
		return err
	}
	synced := ""
	for _, file := range files {
		b, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		synced += file + string(b)
	}
	if synced != m.synced {
		m.synced = synced
		return copyTree(m.dir, m.copied)
	}
	return nil
}

// restart restores the state of the disk after the power failure.
func (m *machine) restart(t *testing.T) {
	t.Helper()
	m.disk.fs.Crash()
	require.NoError(t, errors.Join(os.RemoveAll(m.dir), copyTree(m.copied, m.dir)))
	m.off, m.cut = false, nil
}

// copyTree replaces a directory with a copy of another one, whose files may change meanwhile.
func copyTree(from, to string) error {
	if err := os.RemoveAll(to); err != nil {
		return err
	}
	return filepath.WalkDir(from, func(path string, entry fs.DirEntry, err error) error {
		target := filepath.Join(to, strings.TrimPrefix(path, from))
		switch {
		case err == nil && entry.IsDir():
			return os.MkdirAll(target, 0o750)
		case err == nil:
			err = copyFile(path, target)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// copyFile copies a file. It leaves that to the kernel, because the simulated disk stands still
// meanwhile, and the race detector would need seconds for Badger's preallocated files.
func copyFile(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.Create(to)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Close())
}

// nth matches the n-th operation want on files whose names begin with prefix.
func nth(n int, want vfs.Op, prefix string) func(vfs.Op, string) bool {
	return func(op vfs.Op, name string) bool {
		if op == want && strings.HasPrefix(filepath.Base(name), prefix) {
			n--
		}
		return n == 0
	}
}

// after matches the first operation after all conditions have been met, one after the other.
func after(conditions ...func(vfs.Op, string) bool) func(vfs.Op, string) bool {
	return func(op vfs.Op, name string) bool {
		if len(conditions) == 0 {
			return true
		}
		if conditions[0](op, name) {
			conditions = conditions[1:]
		}
		return false
	}
}

// TestPowerCuts simulates power failures of a server that writes znodes and etcd keys. After the
// restart, all acknowledged writes must be there. For that, logs, etcd keys and snapshots must be
// synced in the right order.
func TestPowerCuts(t *testing.T) {
	t.Parallel()
	seeds := uint64(6)
	if level.Short() {
		seeds = 1
	} else if !level.Long() {
		seeds = 2
	}
	for name, cut := range map[string]func() func(vfs.Op, string) bool{
		"at the sync of a log":       func() func(vfs.Op, string) bool { return nth(9, vfs.OpSync, "log.") },
		"at the sync of a directory": func() func(vfs.Op, string) bool { return nth(3, vfs.OpSyncDir, "") },
		"before a snapshot":          func() func(vfs.Op, string) bool { return nth(2, vfs.OpRename, "snapshot.") },
		"after a snapshot": func() func(vfs.Op, string) bool {
			return after(nth(2, vfs.OpRename, "snapshot."), nth(1, vfs.OpSyncDir, ""))
		},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range seeds {
				cutPower(t, seed, cut)
			}
		})
	}
}

// cutPower simulates two power failures and restarts the server each time.
func cutPower(t *testing.T, seed uint64, cut func() func(vfs.Op, string) bool) {
	cfg := etcdConfig(t)
	cfg.Snapshot.Count, cfg.Log.PreAlloc = 16, 64<<10
	m := newMachine(t, cfg, seed)
	acked := 0
	for range 2 {
		s, failed := m.start(t, cfg)
		s.requireWrites(t, acked)
		r := newClient(t, s) // before the power can fail
		m.mu.Lock()
		m.cut = cut()
		m.mu.Unlock()
		acked = s.writeUntilPowerLoss(t, r, acked)
		wait.Until(t, "the end of the server", s.env.Stopping)
		require.Error(t, failed(), "the server did not notice that the power was cut")
		m.restart(t)
	}
	s, _ := m.start(t, cfg)
	s.requireWrites(t, acked)
}

func (m *machine) start(t *testing.T, cfg *conf.Config) (s *Server, failed func() error) {
	t.Helper()
	s, err := New(Options{Config: cfg, Log: zap.NewNop(), FS: vfs.NewFaulty(m.disk, m.before)})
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

// writeUntilPowerLoss writes a znode and an etcd key for each number from n on, until a write is
// not acknowledged. It returns the number of that write.
func (s *Server) writeUntilPowerLoss(t *testing.T, r *zktest.Client, n int) int {
	t.Helper()
	for end := n + 200; n < end; n++ {
		r.Send(zktest.Request(1, proto.OpCreate, zktest.Create(fmt.Sprintf("/%d", n), proto.Persistent)))
		if hdr, _, ok := r.Next(); !ok {
			return n
		} else if hdr.Err != proto.OK && hdr.Err != proto.ErrNodeExists {
			t.Fatalf("create /%d: %v, want OK or ErrNodeExists", n, hdr.Err)
		}
		// The simulated disk stands still while it copies the keys. On a busy machine, a put can fail
		// for that alone.
		put := mvcc.NewRecord(&pb.PutRequest{Key: fmt.Appendf(nil, "k%d", n)})
		isAcked := false
		wait.Until(t, "a put, or the end of the server", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), zktest.Timeout)
			defer cancel()
			res, err := propose(ctx, s, put)
			isAcked = errors.Join(err, res.Err) == nil
			return isAcked || s.env.Stopping()
		})
		if !isAcked {
			return n
		}
	}
	t.Fatal("the power was never cut")
	return n
}

// requireWrites checks that all writes below n exist.
func (s *Server) requireWrites(t *testing.T, n int) {
	t.Helper()
	r := newClient(t, s)
	for i := range n {
		path := fmt.Sprintf("/%d", i)
		code, _ := r.Call(1, proto.OpExists, zktest.Read(path, false))
		require.Equal(t, proto.OK, code, "%s was acknowledged, of %d", path, n)
	}
	s.Read(func(store *mvcc.Store) {
		for i := range n {
			resp, err := store.Range(&pb.RangeRequest{Key: fmt.Appendf(nil, "k%d", i)})
			require.NoError(t, err, "key k%d was acknowledged, of %d", i, n)
			require.EqualValues(t, 1, resp.Count, "key k%d was acknowledged, of %d", i, n)
		}
	})
}
