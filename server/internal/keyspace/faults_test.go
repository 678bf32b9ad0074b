package keyspace

import (
	"context"
	"io"
	"math"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/replica"
	"zebu/storage/backend"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/sizes"
)

var testKey = []byte("k")

// withService runs a test in virtual time. A view that is left open makes it fail.
func withService(t *testing.T, test func(*testing.T, *Service)) {
	if vfs.FreeBytes(t.TempDir()) < backend.AmpleSpace || math.MaxInt == math.MaxInt32 {
		t.Skip("the test needs a disk with ample space, and a 64-bit int")
	}
	synctest.Test(t, func(t *testing.T) { test(t, startService(t)) })
}

// apply executes a request as the loop does, and returns the revision.
func (s *Service) apply(t *testing.T, request mvcc.Message) int64 {
	r := s.state.Lock()
	defer s.state.Unlock()
	store, hub := r.Etcd(), r.EtcdHub()
	record := must.Get(mvcc.NewRecord(request).Encode())(t)
	res := must.Get(store.Apply(store.Applied()+1, record))(t)
	if len(res.Events) > 0 {
		s.queueResponses(hub, must.Get(hub.Publish(res.Revision, res.Events, store))(t), lastMark)
	}
	s.QueueChanges(r)
	return res.Revision
}

func (s *Service) storedRevision(t *testing.T) int64 {
	v := backendOf(s.current).View()
	defer v.Close()
	return must.Get(mvcc.ReadMeta(v))(t).Revision
}

// fillDisk queues a put whose batch claims more space than any disk has, until free is called.
func (s *Service) fillDisk(t *testing.T) (free func()) {
	release := s.hold(t)
	defer release()
	s.apply(t, &pb.PutRequest{Key: testKey})
	batch := s.state.Lock().Etcd().TakeBatch()
	defer s.state.Unlock()
	s.CommitThen([]*mvcc.Batch{batch}, nil)
	size := batch.Bytes
	batch.Bytes = math.MaxInt / 2
	// The committer itself restores the size, between two attempts.
	return func() { s.queue.push(commitJob{noSpace: func(error) { batch.Bytes = size }}) }
}

func anyState(*replica.Replica) error { return nil }

func TestChangesWaitForSpaceEachTime(t *testing.T) {
	withService(t, func(t *testing.T, s *Service) {
		for range 2 {
			free := s.fillDisk(t)
			revision := s.apply(t, &pb.PutRequest{Key: testKey})
			for range 4 {
				require.ErrorIs(t, s.Sync(), syscall.ENOSPC)
			}
			require.True(t, s.RefusesPuts())
			free()
			time.Sleep(3 * spaceInterval)
			require.Equal(t, revision, s.storedRevision(t))
			require.NoError(t, s.Sync())
			require.False(t, s.RefusesPuts())
			require.Zero(t, s.queue.backlog.Load())
		}
	})
}

// A later batch would hide that one is missing, so nothing may be written, even at shutdown.
func TestNothingIsStoredAfterALostBatch(t *testing.T) {
	for _, overflows := range []bool{true, false} {
		withService(t, func(t *testing.T, s *Service) {
			s.fillDisk(t)
			s.apply(t, &pb.PutRequest{Key: testKey})
			s.state.Lock()
			transfer := s.TransferAll()
			s.state.Unlock()
			if overflows {
				s.queue.backlog.Add(maxBacklog / 2)
				require.ErrorIs(t, <-s.Failed(), syscall.ENOSPC)
			} else {
				s.env.Stop()
			}
			require.Error(t, transfer.Send(io.Discard))
			require.Error(t, s.Sync())
			_, err := s.View(t.Context(), anyState)
			require.ErrorIs(t, err, ErrStopped)
			s.apply(t, &pb.PutRequest{Key: testKey})
			require.NoError(t, s.Close())
			s.current = must.Get(s.keys.OpenCurrent())(t)
			require.EqualValues(t, 1, s.current.Store.Revision())
		})
	}
}

func TestAbandonedViewsAreClosed(t *testing.T) {
	withService(t, func(t *testing.T, s *Service) {
		time.AfterFunc(2*time.Second, s.hold(t))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := s.View(ctx, anyState)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		_, err = s.View(ctx, func(*replica.Replica) error { return io.EOF })
		require.ErrorIs(t, err, io.EOF)
		s.state.Lock()
		unsent, broken := s.TransferAll(), s.TransferAll()
		s.state.Unlock()
		unsent.Close()
		r, w := io.Pipe()
		r.Close()
		require.Error(t, broken.Send(w))
		require.NoError(t, s.Sync())
	})
}

func TestKeysThatDifferAreNotWatched(t *testing.T) {
	withService(t, func(t *testing.T, s *Service) {
		for range 2 {
			old := s.OpenWatches()
			old.Create(&pb.WatchCreateRequest{Key: testKey})
			must.Get(old.Next(t.Context()))(t)
			require.NoError(t, s.SetKeyState(replica.KeysDisputed, false)())
			later := s.OpenWatches()
			later.Create(&pb.WatchCreateRequest{Key: testKey})
			s.apply(t, &pb.PutRequest{Key: testKey})
			for _, w := range []*WatchStream{old, later} {
				_, err := w.Next(t.Context())
				require.ErrorIs(t, err, mvcc.ErrKeysDiffer)
			}
			require.NoError(t, s.SetKeyState(replica.KeysEqual, false)())
			require.Empty(t, s.env.Problems.List())
		}
	})
}

// A client repeatedly falls behind by about the limits of a stream and of a catch-up round. It asks
// for the progress meanwhile, and must get that only after all events.
func TestWatchCatchesUpWithAnyBacklog(t *testing.T) {
	sizes.Run(t, level.Rounds(20), func(t *testing.T, g *sizes.Source) {
		withService(t, func(t *testing.T, s *Service) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			w, seen := s.OpenWatches(), s.apply(t, &pb.PutRequest{Key: testKey})
			w.Create(&pb.WatchCreateRequest{Key: testKey, PrevKv: true})
			must.Get(w.Next(ctx))(t)
			for _, c := range []struct{ puts, size, queued int }{
				{14, maxResponseBytes / 8, 5},
				{g.Near(maxResponses), 1, maxResponses},
				{g.Near(maxResponses + 1000), 1, maxResponses},
				{g.Near(maxResponses + 2000), 1, maxResponses},
			} {
				last := seen
				for range c.puts {
					last = s.apply(t, &pb.PutRequest{Key: testKey, Value: make([]byte, c.size)})
				}
				time.Sleep(time.Duration(g.IntN(2)) * time.Second) // the changes are stored, or not
				synctest.Wait()
				require.Equal(t, min(c.puts, c.queued), len(w.waiting), "queued responses")
				w.Progress()
				for synced := false; !synced; {
					for _, r := range must.Get(w.Next(ctx))(t) {
						for _, e := range r.Events {
							require.Equal(t, seen, e.PrevKv.ModRevision)
							seen = e.Kv.ModRevision
						}
						synced = r.Watch == mvcc.NoWatch
					}
				}
				require.Equal(t, last, seen)
				s.apply(t, &pb.CompactionRequest{Revision: last})
				time.Sleep(time.Second)
				s.Read(func(store *mvcc.Store) { require.False(t, store.Compacting()) })
			}
		})
	})
}
