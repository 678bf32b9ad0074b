package keyspace

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/mvcc"
	"zebu/replica"
	"zebu/server/internal/env"
	"zebu/storage/replicastore"
	"zebu/test/harness/must"
	"zebu/test/harness/need"
)

// A backup or a learner continues with the log after the moment of its copy, however far the
// committer is behind.
func TestCopiesHaveExactlyTheChangesSoFar(t *testing.T) {
	withService(t, func(t *testing.T, s *Service) {
		for _, isTransfer := range []bool{true, false} {
			release := s.hold(t)
			want := s.put(t, testKey, 1)
			time.AfterFunc(time.Second, func() {
				s.put(t, testKey, batchBytes)
				release()
			})
			var view mvcc.View
			if isTransfer {
				s.state.Lock()
				transfer := s.TransferAll()
				s.state.Unlock()
				require.False(t, transfer.IsDone())
				view = transfer.Take()
				assert.True(t, transfer.IsDone())
			} else {
				view = must.Get(s.View(t.Context(), anyState))(t)
			}
			assert.Equal(t, want, must.Get(mvcc.ReadMeta(view))(t).Revision)
			view.Close()
		}
	})
}

// receive returns a key space as it comes with a leader's snapshot.
func (s *Service) receive(t *testing.T) *replicastore.OpenKeys {
	p := must.Get(s.keys.Create(100, nil))(t)
	s.Receive(p)
	return p
}

func (s *Service) replace(t *testing.T) (old *replicastore.OpenKeys) {
	p := s.receive(t)
	s.state.Lock()
	defer s.state.Unlock()
	old = s.current
	s.Replace(p)
	return old
}

func TestReplacedKeySpaceDoesNotAffectTheNewOne(t *testing.T) {
	withService(t, func(t *testing.T, s *Service) {
		release := s.hold(t)
		defer release()
		s.put(t, testKey, batchBytes) // waits in the queue
		old := s.replace(t)
		release()
		time.Sleep(time.Second)
		assert.EqualValues(t, 1, s.storedRevision(t))
		assert.NoDirExists(t, old.Dir)
		assert.Empty(t, s.Failed())
	})
}

// Keys that differed may be the only copy of some writes. Received ones may belong to a snapshot
// that is already on disk.
func TestKeySpacesThatMayBeNeededAreKept(t *testing.T) {
	withService(t, func(t *testing.T, s *Service) {
		require.NoError(t, s.SetKeyState(replica.KeysWrong, false)())
		require.True(t, s.Differs())
		old := s.replace(t)
		assert.Nil(t, s.SetKeyState(replica.KeysEqual, false), "the old keys still differ")
		assert.False(t, s.Differs())
		received := s.receive(t)
		time.Sleep(time.Second)
		require.NoError(t, s.closeReceived())
		assert.DirExists(t, old.Dir)
		assert.DirExists(t, received.Dir)
		assert.NoError(t, s.Sync())
	})
}

func TestKeysStillDifferAfterARestart(t *testing.T) {
	cfg := conf.Default()
	cfg.Quorum.Standalone = false
	keys := replicastore.BadgerKeys(t.TempDir(), mvcc.Options{}, zap.NewNop())
	for _, differs := range []bool{true, false} {
		recovered := &replicastore.Recovered{}
		recovered.Disk.KeysDiffer = differs
		assert.Equal(t, differs, New(env.New(cfg, nil), nil, keys, recovered).Differs())
	}
}

func TestServerStopsInsteadOfSkippingLostEvents(t *testing.T) {
	withService(t, func(t *testing.T, s *Service) {
		first := s.put(t, testKey, 1)
		s.put(t, testKey, 1)
		require.NoError(t, s.Sync())
		r := s.state.Lock()
		r.EtcdHub().Reset(r.Etcd().Revision()) // forgets the recent events
		r.Etcd().Advance(100)
		batch := r.Etcd().ForceTakeBatch()
		lost, _ := mvcc.PartialBatchKeys(mvcc.Meta{Revision: first - 1})
		lost = append(lost, "_\x00\x00\x00\x00\x00\x00\x00\x00"...)
		batch.Ops = append([]mvcc.Op{{Key: lost, Delete: true}}, batch.Ops...)
		s.CommitThen([]*mvcc.Batch{batch}, nil)
		s.state.Unlock()
		require.NoError(t, s.Sync())

		w := s.OpenWatches()
		w.Create(&pb.WatchCreateRequest{Key: testKey, StartRevision: first})
		synctest.Wait()
		require.Len(t, must.Get(w.Next(t.Context()))(t), 1)
		w.awaitIdle(t)
		require.Len(t, s.Failed(), 1)
		assert.ErrorIs(t, <-s.Failed(), mvcc.ErrDamaged)
	})
}

// The client must learn that it has to go elsewhere, or it would wait for events forever.
func TestMemberWithoutKeysServesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startWithoutKeys(t)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		w := s.OpenWatches()
		w.Create(&pb.WatchCreateRequest{Key: testKey})
		_, err := w.Next(ctx)
		assert.ErrorIs(t, err, errNoKeySpace)
		_, err = s.View(ctx, anyState)
		assert.ErrorIs(t, err, mvcc.ErrNoLeader)
		assert.ErrorIs(t, s.Defragment(ctx), mvcc.ErrNoLeader)
		assert.False(t, s.Read(func(*mvcc.Store) {}))
		assert.Nil(t, s.TransferAll())
		assert.NoError(t, s.Sync())
	})
}

// The logs may be purged after Sync, so it must not succeed for a corrupt storage. Badger is never
// closed then, so its goroutines outlive the test, and must not use its clock or its log.
func TestCorruptionStopsTheServer(t *testing.T) {
	need.Unix(t, "the removal of open files")
	for _, isReplaced := range []bool{false, true} {
		s := newServiceWithLog(t, zap.NewNop())
		s.Start()
		if isReplaced {
			s.replace(t)
		}
		view := backendOf(s.current).View()
		view.ReportLoss(mvcc.ErrDamaged)
		view.Close()
		requireFailure := func(want error) {
			select {
			case err := <-s.Failed():
				require.ErrorIs(t, err, want)
			case <-time.After(30 * time.Second):
				require.Fail(t, "the server continues", "after %v", want)
			}
		}
		requireFailure(mvcc.ErrDamaged)
		require.ErrorIs(t, s.Sync(), replicastore.ErrSyncFailed)
		requireFailure(replicastore.ErrSyncFailed)
	}
}

func TestLastChangesAreStoredWithoutARequest(t *testing.T) {
	withService(t, func(t *testing.T, s *Service) {
		burst := func() int64 {
			s.put(t, testKey, 1)
			synctest.Wait()
			return s.put(t, testKey, 1) // while the committer pauses
		}
		for range 2 {
			last := burst()
			time.Sleep(time.Second)
			require.Equal(t, last, s.storedRevision(t), "after a pause")
		}
		last := burst()
		s.env.Stop()
		s.env.Wait()
		require.NoError(t, s.Close())
		s.current = must.Get(s.keys.OpenCurrent())(t)
		require.Equal(t, last, s.current.Store.Revision(), "after a shutdown")
	})
}

func TestIdleStreamGetsProgressAndItsEnd(t *testing.T) {
	withService(t, func(t *testing.T, s *Service) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*s.env.Config.Etcd.ProgressInterval)
		defer cancel()
		w := s.OpenWatches()
		w.Create(&pb.WatchCreateRequest{Key: testKey, ProgressNotify: true})
		must.Get(w.Next(ctx))(t)
		revision := s.put(t, []byte("other"), 1)
		require.Equal(t, revision, must.Get(w.Next(ctx))(t)[0].Revision)
		began := time.Now()
		time.AfterFunc(time.Second, func() { s.EndStreams(mvcc.ErrNoLeader) })
		_, err := w.Next(ctx)
		assert.ErrorIs(t, err, mvcc.ErrNoLeader)
		assert.Equal(t, time.Second, time.Since(began))
	})
}
