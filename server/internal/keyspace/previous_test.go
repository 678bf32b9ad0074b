package keyspace

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/dev/must"
	"zebu/internal/optional"
	"zebu/mvcc"
)

const previousSize = 1 << 20

// withLittleMemory runs a test with room for three previous values, which frozen streams have
// taken. The stream that it gets watches testKey.
func withLittleMemory(t *testing.T, test func(*testing.T, *Service, *WatchStream)) {
	withService(t, func(t *testing.T, s *Service) {
		synctest.Wait()
		s.env.Memory = 64 << 20
		watch := func(key []byte) *WatchStream {
			s.apply(t, &pb.PutRequest{Key: key, Value: make([]byte, previousSize)})
			w := s.OpenWatches()
			w.Create(&pb.WatchCreateRequest{Key: key, PrevKv: true, WatchId: 7})
			must.Get(w.Next(t.Context()))(t)
			return w
		}
		streams := []*WatchStream{watch(testKey)}
		for i := range 6 {
			key := fmt.Append(nil, "frozen", i)
			streams = append(streams, watch(key))
			s.apply(t, &pb.DeleteRangeRequest{Key: key})
		}
		require.Less(t, s.roomForPrevious(), int64(previousSize))
		require.GreaterOrEqual(t, s.roomForPrevious(), int64(0))
		test(t, s, streams[0])
		for _, w := range streams {
			w.Close()
		}
		assert.Zero(t, s.unsentPrevious.Load(), "after the streams have closed")
	})
}

func TestFrozenStreamsDoNotDelayPreviousValues(t *testing.T) {
	withLittleMemory(t, func(t *testing.T, s *Service, w *WatchStream) {
		began, reserved := time.Now(), 0
		ctx := optional.WithWatchBudget(t.Context(), optional.WatchBudget{
			Reserve: func(_ context.Context, bytes int) error { reserved += bytes; return nil },
		})
		sizes := []int{previousSize, 1, 2, previousSize, 3}
		for _, size := range sizes[1:] {
			s.apply(t, &pb.PutRequest{Key: testKey, Value: make([]byte, size)})
		}
		var got []int
		for len(got) < len(sizes)-1 {
			for _, r := range must.Get(w.Next(ctx))(t) {
				got = append(got, len(r.Events[0].PrevKv.Value))
			}
		}
		assert.Equal(t, sizes[:len(sizes)-1], got)
		assert.GreaterOrEqual(t, reserved, 2*previousSize)
		assert.Zero(t, time.Since(began))
	})
}

func TestWatchIsCancelledIfDroppedValuesAreCompacted(t *testing.T) {
	for _, reusesID := range []bool{false, true} {
		withLittleMemory(t, func(t *testing.T, s *Service, w *WatchStream) {
			s.apply(t, &pb.PutRequest{Key: testKey})
			revision := s.apply(t, &pb.PutRequest{Key: testKey})
			s.apply(t, &pb.CompactionRequest{Revision: revision})
			create := &pb.WatchCreateRequest{Key: testKey, WatchId: 7}
			if reusesID {
				w.Cancel(7)
				w.Create(create)
			}
			require.Equal(t, []mvcc.WatchResponse{{
				Stream:          w.id,
				Watch:           7,
				Canceled:        true,
				CompactRevision: revision,
				Reason:          reasonCompacted,
			}}, must.Get(w.Next(t.Context()))(t))
			if !reusesID {
				w.Create(create)
			}
			s.apply(t, &pb.PutRequest{Key: testKey})
			var got []mvcc.WatchResponse
			for len(got) < 2 {
				got = append(got, must.Get(w.Next(t.Context()))(t)...)
			}
			require.True(t, got[0].Created && !got[0].Canceled, "%+v", got[0])
			require.Equal(t, revision+1, got[1].Events[0].Kv.ModRevision)
		})
	}
}

func TestWatchIsCancelledAtARevisionThatIsTooLargeForJSON(t *testing.T) {
	withLittleMemory(t, func(t *testing.T, s *Service, w *WatchStream) {
		ctx := optional.WithWatchBudget(t.Context(), optional.WatchBudget{MaxJSON: previousSize})
		w.Create(&pb.WatchCreateRequest{Key: testKey, WatchId: 8, PrevKv: true, Fragment: true})
		w.Create(&pb.WatchCreateRequest{Key: testKey, WatchId: 9})
		revision := s.apply(t, &pb.PutRequest{Key: testKey})
		s.apply(t, &pb.PutRequest{Key: testKey})
		events, resumesAt := map[int64]int{}, map[int64]int64{}
		for events[8]+events[9] < 4 || len(resumesAt) == 0 {
			for _, r := range must.Get(w.Next(ctx))(t) {
				events[r.Watch] += len(r.Events)
				if r.Canceled {
					resumesAt[r.Watch] = r.CompactRevision
				}
			}
		}
		assert.Equal(t, map[int64]int{7: 0, 8: 2, 9: 2}, events)
		assert.Equal(t, map[int64]int64{7: revision + 1}, resumesAt)
	})
}

func TestStreamsShareEventsWithoutPreviousValues(t *testing.T) {
	withLittleMemory(t, func(t *testing.T, s *Service, w *WatchStream) {
		other := s.OpenWatches()
		defer other.Close()
		other.Create(&pb.WatchCreateRequest{Key: testKey, PrevKv: true})
		must.Get(other.Next(t.Context()))(t)
		s.apply(t, &pb.DeleteRangeRequest{Key: testKey})
		require.Same(t, w.waiting[0].Events[0], other.waiting[0].Events[0])
		for _, stream := range []*WatchStream{w, other} {
			require.True(t, lacksPrevious(stream.waiting[0]))
			events := must.Get(stream.Next(t.Context()))(t)[0].Events
			require.Equal(t, previousSize, len(events[0].PrevKv.Value))
		}
	})
}

func TestStreamReadsDroppedValuesAfterAStall(t *testing.T) {
	withLittleMemory(t, func(t *testing.T, s *Service, w *WatchStream) {
		s.apply(t, &pb.PutRequest{Key: testKey})
		synctest.Wait()
		checks := 0
		s.state.Stalled = func() bool {
			checks++
			if checks == 2 { // the clock stops while the service's tasks wait for the lock
				s.state.Unlock()
			}
			return true
		}
		s.state.Lock()
		got := must.Get(w.Next(t.Context()))(t)
		assert.Len(t, got[0].Events[0].PrevKv.Value, previousSize)
	})
}
