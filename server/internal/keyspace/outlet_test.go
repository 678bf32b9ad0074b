package keyspace

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
	"zebu/server/internal/watchbudget"
	"zebu/test/harness/must"
)

const previousSize = 1 << 20

// openWatch opens a stream with a watch of a key, whose id is 7.
func (s *Service) openWatch(t *testing.T, key []byte, prevKV bool) *WatchStream {
	w := s.OpenWatches()
	w.Create(&pb.WatchCreateRequest{Key: key, PrevKv: prevKV, WatchId: 7})
	must.Get(w.Next(t.Context()))(t)
	return w
}

// withMemory runs a test in which the marks of the memory for watches are multiples of 4 MiB.
func withMemory(t *testing.T, test func(*testing.T, *Service)) {
	withService(t, func(t *testing.T, s *Service) {
		synctest.Wait()
		s.env.Memory = 64 << 20
		test(t, s)
		for _, w := range slices.Collect(maps.Values(s.streams)) {
			w.Close()
		}
		assert.Zero(t, s.WatchMemory(), "after the streams have closed")
		assert.Empty(t, s.memory.values)
		assert.Zero(t, s.memory.wanted)
	})
}

// occupy takes memory until so much is used, as frozen streams do.
func (s *Service) occupy(used int64) (release func()) {
	bytes := used - s.WatchMemory()
	s.memory.queued.Add(bytes)
	return sync.OnceFunc(func() {
		s.memory.mu.Lock()
		defer s.memory.mu.Unlock()
		s.memory.queued.Add(-bytes)
		s.memory.grant()
	})
}

// withLittleMemory runs a test without room for a large value. The stream that it gets watches
// testKey, which has such a value.
func withLittleMemory(t *testing.T, test func(*testing.T, *Service, *WatchStream)) {
	withMemory(t, func(t *testing.T, s *Service) {
		s.apply(t, &pb.PutRequest{Key: testKey, Value: make([]byte, previousSize)})
		defer s.occupy(s.memory.mark(lastMark) - previousSize/2)()
		test(t, s, s.openWatch(t, testKey, true))
	})
}

func TestFrozenStreamsDoNotDelayLargeValues(t *testing.T) {
	withLittleMemory(t, func(t *testing.T, s *Service, w *WatchStream) {
		began, previous := time.Now(), make([]byte, previousSize)
		for i, size := range []int{1, 2, previousSize, previousSize, 3} {
			value := bytes.Repeat([]byte{byte(i)}, size)
			revision := s.apply(t, &pb.PutRequest{Key: testKey, Value: value})
			assert.False(t, s.memory.isExceeded())
			e := must.Get(w.Next(t.Context()))(t)[0].Events[0]
			assert.True(t, bytes.Equal(value, e.Kv.Value), "value %d", i)
			assert.True(t, bytes.Equal(previous, e.PrevKv.Value), "previous value %d", i)
			assert.Equal(t, []int64{revision, int64(i + 2), int64(i + 1)},
				[]int64{e.Kv.ModRevision, e.Kv.Version, e.PrevKv.Version})
			previous = value
			w.awaitIdle(t)
		}
		assert.Zero(t, time.Since(began))
	})
}

// awaitIdle calls Next as a gateway does that has sent everything, and expects no response.
func (w *WatchStream) awaitIdle(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := w.Next(ctx)
	require.ErrorIs(t, err, context.Canceled)
}

func TestOmittedValueSurvivesOnlyACompactionAtItsRevision(t *testing.T) {
	for later := range int64(2) {
		withLittleMemory(t, func(t *testing.T, s *Service, _ *WatchStream) {
			w := s.openWatch(t, testKey, false)
			revision := s.apply(t, &pb.PutRequest{Key: testKey, Value: make([]byte, previousSize)})
			s.apply(t, &pb.PutRequest{Key: testKey})
			s.apply(t, &pb.CompactionRequest{Revision: revision + later})
			got := must.Get(w.Next(t.Context()))(t)[0]
			if later == 0 {
				require.Len(t, got.Events[0].Kv.Value, previousSize)
			} else {
				require.Equal(t, revision+later, got.CompactRevision)
				require.Empty(t, got.Reason)
			}
		})
	}
}

func TestWatchIsCancelledIfOmittedValuesAreCompacted(t *testing.T) {
	for _, reusesID := range []bool{false, true} {
		withLittleMemory(t, func(t *testing.T, s *Service, w *WatchStream) {
			revision := s.apply(t, &pb.PutRequest{Key: testKey})
			s.apply(t, &pb.PutRequest{Key: testKey})
			s.apply(t, &pb.CompactionRequest{Revision: revision})
			create := &pb.WatchCreateRequest{Key: testKey, WatchId: 7}
			w.Create(&pb.WatchCreateRequest{Key: []byte("other"), WatchId: 8})
			w.Cancel(8) // it does not end the first watch
			if reusesID {
				w.Cancel(7)
				w.Create(create)
			}
			require.Equal(t, []mvcc.WatchResponse{{
				Stream:          w.id,
				Watch:           7,
				Canceled:        true,
				CompactRevision: revision,
				Reason:          mvcc.ReasonCompacted,
			}}, must.Get(w.Next(t.Context()))(t))
			if !reusesID {
				w.Create(create)
			}
			s.apply(t, &pb.PutRequest{Key: testKey})
			var got []mvcc.WatchResponse
			for len(got) < 2 {
				got = append(got, must.Get(w.Next(t.Context()))(t)...)
				got = slices.DeleteFunc(got, func(r mvcc.WatchResponse) bool { return r.Watch == 8 })
			}
			require.True(t, got[0].Created && !got[0].Canceled, "%+v", got[0])
			require.Equal(t, revision+2, got[1].Events[0].Kv.ModRevision)
		})
	}
}

func TestWatchIsCancelledAtARevisionThatIsTooLargeForJSON(t *testing.T) {
	withLittleMemory(t, func(t *testing.T, s *Service, w *WatchStream) {
		ctx := t.Context()
		w.UseJSON(watchbudget.JSON{MaxSize: previousSize})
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
			require.True(t, isOmitted(stream.waiting[0].Events[0].PrevKv))
			events := must.Get(stream.Next(t.Context()))(t)[0].Events
			require.Equal(t, previousSize, len(events[0].PrevKv.Value))
		}
	})
}

func TestStreamReadsOmittedValuesAfterAStall(t *testing.T) {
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

func TestOnlyLargeValuesAreOmitted(t *testing.T) {
	record := make([]byte, 1+watchbudget.LargeValue)
	large := &mvccpb.Event{Kv: &mvccpb.KeyValue{Key: record[:1], Value: record[1:]}}
	small := &mvccpb.Event{Kv: &mvccpb.KeyValue{Value: []byte{0}}}
	events := []*mvccpb.Event{large, small}
	got := withoutLargeValues(events)
	assert.Same(t, large, events[0], "other watches share the events")
	assert.True(t, isOmitted(got[0].Kv))
	assert.NotSame(t, &record[0], &got[0].Kv.Key[0], "the key keeps the value in memory")
	assert.False(t, isOmitted(got[1].Kv))
}

// deferRevision queues a revision of small and large values without the latter.
func deferRevision(t *testing.T, s *Service, sizes ...int) *WatchStream {
	s.put(t, []byte{'r', 0}, 2000)
	w := s.OpenWatches()
	w.Create(&pb.WatchCreateRequest{Key: []byte("r"), RangeEnd: []byte("s"), PrevKv: true})
	must.Get(w.Next(t.Context()))(t)
	txn := &pb.TxnRequest{}
	for i, size := range sizes {
		put := &pb.PutRequest{Key: []byte{'r', byte(i)}, Value: make([]byte, size)}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	s.apply(t, txn)
	return w
}

func TestDeferredRevisionArrivesWhole(t *testing.T) {
	withLittleMemory(t, func(t *testing.T, s *Service, _ *WatchStream) {
		sizes := []int{1, stepBytes, 2, stepBytes, stepBytes, 2000, 3}
		w := deferRevision(t, s, sizes...)
		w.Progress()
		responses := must.Get(w.Next(t.Context()))(t)
		var got []int
		for _, e := range responses[0].Events {
			got = append(got, len(e.Kv.Value))
		}
		assert.Equal(t, sizes, got)
		must.Get(w.Next(t.Context()))(t)
		assert.Empty(t, responses[0].Events, "the stream keeps values that it no longer counts")
	})
}

// In none of these cases may the client get an event with a missing or a wrong value.
func TestDeferredRevisionThatCannotBeReadIsNotSent(t *testing.T) {
	for name, fault := range map[string]func(*testing.T, *Service, *mvccpb.Event){
		"compaction": func(t *testing.T, s *Service, _ *mvccpb.Event) {
			s.apply(t, &pb.CompactionRequest{Revision: s.put(t, []byte("other"), 0)})
		},
		"another key space": func(_ *testing.T, _ *Service, e *mvccpb.Event) { e.Kv.ModRevision++ },
		"another history":   func(_ *testing.T, _ *Service, e *mvccpb.Event) { e.PrevKv.ModRevision-- },
		"a lost key":        func(_ *testing.T, _ *Service, e *mvccpb.Event) { e.Kv.Key = []byte("x") },
		"keys differ":       func(_ *testing.T, s *Service, _ *mvccpb.Event) { s.differs.Store(true) },
		"shutdown": func(_ *testing.T, s *Service, _ *mvccpb.Event) {
			s.state.Lock()
			defer s.state.Unlock()
			s.closing = true
		},
	} {
		withLittleMemory(t, func(t *testing.T, s *Service, _ *WatchStream) {
			w := deferRevision(t, s, 2000, 1, previousSize, 1)
			fault(t, s, w.waiting[0].Events[0])
			responses, err := w.Next(t.Context())
			if name == "compaction" {
				assert.True(t, responses[0].Canceled)
			} else {
				assert.Error(t, err, name)
			}
		})
	}
}

// The client may reuse an id while the stream still sends the responses of the old watch.
func TestCancellationDoesNotEndALaterWatchWithTheSameID(t *testing.T) {
	withLittleMemory(t, func(t *testing.T, s *Service, w *WatchStream) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		w.Progress()
		s.apply(t, &pb.CompactionRequest{Revision: s.put(t, testKey, 0)})
		require.Len(t, must.Get(w.Next(ctx))(t), 1)
		w.Cancel(7)
		w.Create(&pb.WatchCreateRequest{Key: testKey, WatchId: 7})
		require.True(t, must.Get(w.Next(ctx))(t)[0].Canceled)
		require.True(t, must.Get(w.Next(ctx))(t)[0].Created)
		s.put(t, testKey, 0)
		require.Len(t, must.Get(w.Next(ctx))(t)[0].Events, 1)
	})
}
