package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/storage/backend"
	"zebu/storage/datadir"
	"zebu/storage/replicastore"
	"zebu/test/harness/level"
	"zebu/test/harness/memnet"
	"zebu/test/harness/wait"
	"zebu/test/harness/zktest"
)

func etcdConfig(t *testing.T) *conf.Config {
	c := standaloneConfig(t)
	c.Etcd.Addr = conf.Address("127.0.0.1", 0)
	return c
}

func (s *Server) mustPut(t *testing.T, key, value string) int64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), zktest.Timeout)
	defer cancel()
	request := &pb.PutRequest{Key: []byte(key), Value: []byte(value)}
	res, err := propose(ctx, s, mvcc.NewRecord(request))
	err = errors.Join(err, res.Err)
	require.NoError(t, err)
	return res.Revision
}

// etcdDump returns the state of the key space in one line.
func (s *Server) etcdDump(t *testing.T) (text string) {
	t.Helper()
	s.Read(func(store *mvcc.Store) {
		resp, err := store.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
		require.NoError(t, err)
		for _, kv := range resp.Kvs {
			text += fmt.Sprintf("%s=%s@%d ", kv.Key, kv.Value, kv.ModRevision)
		}
		text += fmt.Sprintf("revision %d, %d leases", resp.Header.Revision, store.NumLeases())
	})
	return text
}

func TestEtcdRestart(t *testing.T) {
	cfg := etcdConfig(t)
	cfg.Snapshot.Count = 20
	want := ""
	for round := range 4 {
		s, stop := startServer(t, cfg)
		if got := s.etcdDump(t); want != "" && got != want {
			t.Errorf("round %d: %s, expected %s", round, got, want)
		}
		c := newClient(t, s)
		for i := range 15 { // the log contains znodes and keys alternately
			s.mustPut(t, fmt.Sprintf("k%d", i), fmt.Sprint(round))
			c.Must(int32(i+1), proto.OpCreate, zktest.Create(fmt.Sprintf("/%d-%d", round, i), 0))
		}
		res, err := propose(t.Context(), s, mvcc.NewRecord(&pb.LeaseGrantRequest{TTL: 1000}))
		require.NoError(t, err)
		require.NoError(t, res.Err)
		want = s.etcdDump(t)
		require.NoError(t, stop())
	}
}

// TestEtcdLost removes the key space or replaces it with an older one. A standalone server must
// then refuse to start.
func TestEtcdLost(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(root string) error{
		"gone":        func(root string) error { return os.RemoveAll(filepath.Join(root, "0")) },
		"all gone":    os.RemoveAll,
		"not current": func(root string) error { return os.Remove(filepath.Join(root, "CURRENT")) },
		"older": func(root string) error {
			if err := os.RemoveAll(filepath.Join(root, "0")); err != nil {
				return err
			}
			return os.CopyFS(filepath.Join(root, "0"), os.DirFS(filepath.Join(root, "older")))
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := etcdConfig(t)
			s, stop := startServer(t, cfg)
			root := s.keys.Root()
			require.NoError(t, stop())
			older := filepath.Join(t.TempDir(), "older")
			require.NoError(t, os.CopyFS(older, os.DirFS(filepath.Join(root, "0"))))
			s, stop = startServer(t, cfg)
			s.mustPut(t, "k", "v")
			require.NoError(t, s.keys.Sync())
			require.NoError(t, stop())
			require.NoError(t, os.CopyFS(filepath.Join(root, "older"), os.DirFS(older)))
			require.NoError(t, damage(root))
			_, err := New(Options{Config: cfg, Log: zaptest.NewLogger(t)})
			assert.ErrorAs(t, err, new(*replicastore.KeysError), "start")
			if o, err := datadir.OpenOffline(cfg, zaptest.NewLogger(t)); err != nil {
				t.Error(err)
			} else if lost := o.Etcd.Err != nil; lost != (name != "older") || o.Etcd.Dir == "" || o.Close() != nil {
				t.Errorf("offline: %+v, "+
					"want a directory that closes, and an error unless it is older", o.Etcd)
			}
			require.NoError(t, errors.Join(os.RemoveAll(root), os.Remove(root+"Begun")))
			startServer(t, cfg) // as the error message suggests
		})
	}
}

// TestEtcdWaitsInTheLog starts a member that has lost its snapshots. Its last etcd transactions may
// not be committed, and are only in the log. Therefore the server must not write a snapshot that
// replaces this log.
func TestEtcdWaitsInTheLog(t *testing.T) {
	cfg := etcdConfig(t)
	s, stop := startServer(t, cfg)
	s.mustPut(t, "seen", "v")
	require.NoError(t, s.keys.Sync())
	older := filepath.Join(t.TempDir(), "older")
	require.NoError(t, os.CopyFS(older, os.DirFS(s.keys.Root())))
	s.mustPut(t, "not seen", "v")
	s.mustPut(t, "nor this", "v")
	require.NoError(t, stop())
	require.NoError(t, os.RemoveAll(s.keys.Root()))
	require.NoError(t, os.CopyFS(s.keys.Root(), os.DirFS(older))) // as after a power failure
	snapshots := func() []string {
		list, err := filepath.Glob(filepath.Join(cfg.DataDir, "version-2", "snapshot.*"))
		require.NoError(t, err)
		return list
	}
	for _, path := range snapshots() {
		require.NoError(t, os.Remove(path))
	}
	cfg.Snapshot.TrustEmpty = true
	cfg.Quorum.ServerID = 1
	for id := range proto.ServerID(3) {
		cfg.Quorum.Config.Members = append(cfg.Quorum.Config.Members, quorum.Member{ID: id + 1, Addrs: []quorum.PeerAddr{{Host: "127.0.0.1"}}})
	}
	s, err := New(Options{Config: cfg, Log: zaptest.NewLogger(t)})
	require.NoError(t, err)
	waiting, list := s.loop.replica.EtcdWaiting(), snapshots()
	assert.Equal(t, 2, waiting)
	assert.Empty(t, list)
	assert.NoError(t, s.Close())
}

// TestEtcdStopWaitsForView stops a server while there is an open view of its key space. The server
// must wait until the view is closed.
func TestEtcdStopWaitsForView(t *testing.T) {
	s, stop := startServer(t, etcdConfig(t))
	s.mustPut(t, "k", "v")
	v, err := s.Snapshot(t.Context())
	require.NoError(t, err)
	ended := make(chan error, 1)
	go func() { ended <- stop() }()
	<-s.Stopped()
	v.Close()
	assert.NoError(t, <-ended)
}

// TestEtcdStopWithoutDirectory stops a server whose key space has been moved away. Badger cannot
// write its last table, and tries again forever. The server must stop nevertheless.
func TestEtcdStopWithoutDirectory(t *testing.T) {
	t.Parallel()
	cfg := etcdConfig(t)
	s, err := New(Options{Config: cfg, Log: zap.NewNop()})
	require.NoError(t, err)
	dir := datadir.EtcdDir(cfg)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	s.mustPut(t, "k", "v")
	want := s.etcdDump(t)
	v, err := s.Snapshot(t.Context()) // waits until Badger has the key
	require.NoError(t, err)
	v.Close()

	require.NoError(t, os.Rename(dir, dir+".moved"))
	cancel()
	select {
	case err = <-ended:
	case <-time.After(zktest.Timeout):
		t.Fatal("the server does not stop")
	}
	assert.ErrorContains(t, err, syscall.ENOENT.Error())

	// Badger's next attempt succeeds. The directory is locked until then.
	require.NoError(t, os.Rename(dir+".moved", dir))
	wait.Until(t, "the end of the lock", func() bool {
		b, err := backend.Open(dir, nil)
		return err == nil && b.Close() == nil
	})
	s, _ = startServer(t, cfg)
	assert.Equal(t, want, s.etcdDump(t))
}

// TestEtcdDataNeedsEtcdPort starts a server without the etcd API although its log contains etcd
// transactions.
func TestEtcdDataNeedsEtcdPort(t *testing.T) {
	cfg := etcdConfig(t)
	s, stop := startServer(t, cfg)
	s.mustPut(t, "k", "v")
	require.NoError(t, stop())
	cfg.Etcd = conf.Etcd{}
	_, err := New(Options{Config: cfg, Log: zaptest.NewLogger(t)})
	assert.ErrorContains(t, err, "etcd.clientPort", "start")
}

// TestEtcdWatch watches a key from an old revision while it changes. The watch stream falls behind
// and must catch up.
func TestEtcdWatch(t *testing.T) {
	t.Parallel()
	cfg := etcdConfig(t)
	cfg.Log.ForceSync = false
	s, _ := startServer(t, cfg)
	const n = 3 * 1024 // three times as many as a stream keeps
	for i := range n / 3 {
		s.mustPut(t, "k", fmt.Sprint(i))
	}
	w := s.OpenWatches()
	defer w.Close()
	w.Create(&pb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2})
	for i := n / 3; i < n; i++ {
		s.mustPut(t, "k", fmt.Sprint(i))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	next := int64(2)
	for next < n+2 {
		out, err := w.Next(ctx)
		require.NoError(t, err, "after revision %d", next-1)
		for _, d := range out {
			for _, e := range d.Events {
				if e.Kv.ModRevision != next {
					t.Fatalf("revision %d, expected %d", e.Kv.ModRevision, next)
				}
				next++
			}
		}
	}
}

// TestEtcdWatchProgress checks that a watch without events gets progress notifications repeatedly.
func TestEtcdWatchProgress(t *testing.T) {
	memnet.Test(t, func(t *testing.T) {
		c := etcdConfig(t)
		c.Etcd.ProgressInterval = 20 * time.Millisecond
		s, _ := startServer(t, c)
		w := s.OpenWatches()
		defer w.Close()
		w.Create(&pb.WatchCreateRequest{Key: []byte("k"), ProgressNotify: true})
		revision := s.mustPut(t, "other", "")
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		for received := 0; received < 3; {
			out, err := w.Next(ctx)
			require.NoError(t, err)
			for _, d := range out {
				if !d.Created && len(d.Events) == 0 && d.Revision == revision {
					received++
				}
			}
		}
	})
}

// TestEtcdConcurrentRenew renews many leases at the same time. The log contains the remaining time
// of each.
func TestEtcdConcurrentRenew(t *testing.T) {
	cfg := etcdConfig(t)
	s, stop := startServer(t, cfg)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	const n = 50
	check := &pb.LeaseCheckpointRequest{}
	for i := range int64(n) {
		res, err := propose(ctx, s, mvcc.NewRecord(&pb.LeaseGrantRequest{ID: i + 1, TTL: 1000}))
		err = errors.Join(err, res.Err)
		require.NoError(t, err)
		check.Checkpoints = append(check.Checkpoints, &pb.LeaseCheckpoint{ID: i + 1, Remaining_TTL: 500})
	}
	_, err := propose(ctx, s, mvcc.NewRecord(check))
	require.NoError(t, err)
	var renewals sync.WaitGroup
	for i := range mvcc.LeaseID(n) {
		renewals.Go(func() {
			ttl, err := s.Renew(ctx, i+1)
			assert.EqualValues(t, 1000, ttl, "lease %d", i+1)
			assert.NoError(t, err, "lease %d", i+1)
		})
	}
	renewals.Wait()
	s.Read(func(store *mvcc.Store) {
		for _, l := range store.Leases() {
			assert.Zero(t, l.Remaining, "%+v", l)
		}
	})
	require.NoError(t, stop())
	s, stop = startServer(t, cfg)
	assert.Equal(t, "revision 1, 50 leases", s.etcdDump(t))
	assert.NoError(t, stop())
}

// TestEtcdWatchLargeValues writes large values while the client does not receive any events.
func TestEtcdWatchLargeValues(t *testing.T) {
	level.NeedAll(t)
	s, _ := startServer(t, etcdConfig(t))
	w := s.OpenWatches()
	defer w.Close()
	w.Create(&pb.WatchCreateRequest{Key: []byte("k")})
	const n = 40
	for range n {
		s.mustPut(t, "k", strings.Repeat("v", 1<<20))
	}
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for next := int64(2); next < n+2; {
		out, err := w.Next(ctx)
		require.NoError(t, err, "after revision %d", next-1)
		if next == 2 && len(out) > 6 {
			t.Errorf("%d responses of a megabyte have waited", len(out))
		}
		for _, d := range out {
			for _, e := range d.Events {
				if e.Kv.ModRevision != next {
					t.Fatalf("revision %d, expected %d", e.Kv.ModRevision, next)
				}
				next++
			}
		}
	}
}

// TestEtcdLeaseCounts checks that leases are counted as in etcd's metrics.
func TestEtcdLeaseCounts(t *testing.T) {
	s, _ := startServer(t, etcdConfig(t))
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	apply := func(r mvcc.Message) error {
		res, err := propose(ctx, s, mvcc.NewRecord(r))
		return errors.Join(err, res.Err)
	}
	for id := range int64(3) {
		require.NoError(t, apply(&pb.LeaseGrantRequest{ID: id + 1, TTL: 1000}))
	}
	assert.Error(t, apply(&pb.LeaseGrantRequest{ID: 1, TTL: 1000}), "a lease is granted twice")
	for range 5 {
		_, err := s.Renew(ctx, 1)
		require.NoError(t, err)
	}
	ttl, err := s.Renew(ctx, 7)
	assert.Zero(t, ttl, "a lease that is not there")
	assert.NoError(t, err, "a lease that is not there")
	require.NoError(t, apply(&pb.LeaseRevokeRequest{ID: 2}))
	st := s.Status()
	assert.Equal(t, 2, st.Leases)
	assert.EqualValues(t, 3, st.LeasesGranted)
	assert.EqualValues(t, 1, st.LeasesRevoked)
	assert.EqualValues(t, 5, st.LeasesRenewed)
}

func TestLeaseOutlastsAnElection(t *testing.T) {
	for timeout, want := range map[time.Duration]int64{0: 2, time.Second: 2, 5 * time.Second: 8} {
		if got := minLeaseTTL(timeout); got != want {
			t.Errorf("election timeout %v: got the least TTL %d, want %d", timeout, got, want)
		}
	}
}
