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
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/mvcc"
	"zebu/server/internal/watchbudget"
	"zebu/test/harness/must"
)

func (s *Service) put(t *testing.T, key []byte, size int) int64 {
	return s.apply(t, &pb.PutRequest{Key: key, Value: make([]byte, size)})
}

// requireVersions reads the next n events of a stream, which must be the first versions of a key.
func requireVersions(t *testing.T, w *WatchStream, n int64) {
	ctx, cancel := context.WithTimeout(t.Context(), RequestTimeout)
	defer cancel()
	for version := int64(1); version <= n; {
		for _, r := range must.Get(w.Next(ctx))(t) {
			require.False(t, r.Canceled)
			for _, e := range r.Events {
				require.Equal(t, version, e.Kv.Version)
				require.False(t, isOmitted(e.Kv))
				version++
			}
		}
	}
	w.awaitIdle(t)
}

func TestSharedValuesCountOnce(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		const size = 300_000
		s.put(t, testKey, size)
		var streams []*WatchStream
		for i := range 200 {
			streams = append(streams, s.openWatch(t, testKey, i%2 == 1))
			streams[i].Create(&pb.WatchCreateRequest{Key: testKey, RangeEnd: fmt.Append(nil, "l", i)})
			must.Get(streams[i].Next(t.Context()))(t)
		}
		s.apply(t, &pb.CompactionRequest{Revision: s.put(t, testKey, size)})
		for _, w := range streams {
			assert.InDelta(t, 2*size, s.WatchMemory(), size/5)
			for range 2 {
				require.Len(t, must.Get(w.Next(t.Context()))(t)[0].Events, 1)
			}
			w.awaitIdle(t)
		}
		assert.Zero(t, s.WatchMemory())
	})
}

func TestSmallValuesCountWithTheirEncoding(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		s.openWatch(t, testKey, false)
		s.openWatch(t, testKey, false)
		s.put(t, testKey, watchbudget.LargeValue-1)
		assert.EqualValues(t, eventBytes+2*watchbudget.LargeValue, s.WatchMemory())
	})
}

func TestStreamsWithTheMostUnsharedDataStopQueueingFirst(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		const size, puts = 100_000, 20
		var heavy, sharing []*WatchStream
		for i := range 30 {
			heavy = append(heavy, s.openWatch(t, fmt.Append(nil, i), false))
			sharing = append(sharing, s.openWatch(t, testKey, false))
		}
		light := s.openWatch(t, []byte("light"), false)
		for range puts {
			for i := range heavy {
				s.put(t, fmt.Append(nil, i), size)
			}
			s.put(t, testKey, size)
			s.put(t, []byte("light"), size/puts)
			time.Sleep(time.Duration(burstTime) * time.Millisecond)
		}
		synctest.Wait()
		assert.Less(t, s.WatchMemory(), s.memory.mark(fullMark))
		assert.Len(t, light.waiting, puts)
		for i := range heavy {
			assert.Len(t, sharing[i].waiting, puts)
			assert.InDelta(t, 5, len(heavy[i].waiting), 1)
		}
		for _, w := range append(heavy, light, sharing[0]) {
			requireVersions(t, w, puts)
		}
	})
}

func TestSlowStreamGetsLittleHistoryWhileMemoryIsShort(t *testing.T) {
	for _, puts := range []int64{30, 50} { // the hub keeps 4 MiB in memory
		withMemory(t, func(t *testing.T, s *Service) {
			const size = 100_000
			for range puts {
				s.put(t, testKey, size)
			}
			before := s.memory.mark(fullMark) - allowanceShare*minAllowance
			defer s.occupy(before)()
			w := s.OpenWatches()
			w.Create(&pb.WatchCreateRequest{Key: testKey, StartRevision: 2, PrevKv: true})
			for range 5 {
				synctest.Wait()
				assert.InDelta(t, 2*size, s.WatchMemory()-before, 1.1*size)
				must.Get(w.Next(t.Context()))(t)
			}
		})
	}
}

func TestHistoryLeavesRoomForNewEvents(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		defer s.occupy(s.memory.mark(fullMark) - previousSize/2)()
		current := s.openWatch(t, testKey, false)
		revision := s.put(t, testKey, previousSize)
		assert.False(t, isOmitted(current.waiting[0].Events[0].Kv))
		resuming := s.OpenWatches()
		resuming.Create(&pb.WatchCreateRequest{Key: testKey, StartRevision: revision})
		synctest.Wait()
		assert.True(t, isOmitted(resuming.waiting[1].Events[0].Kv))
		own, excess, _ := current.Holdings()
		assert.InDelta(t, previousSize, own, 1000)
		assert.InDelta(t, previousSize/2, excess, 1000)
	})
}

// Keys cannot be read again later, so only a pause bounds the memory of a huge deletion. Other
// history must not wait with it.
func TestHugeRevisionWaitsWhileMemoryIsExceeded(t *testing.T) {
	for _, prevKV := range []bool{false, true} {
		withMemory(t, func(t *testing.T, s *Service) {
			const keys = 600
			frozen := s.openWatch(t, testKey, false)
			for range 2 {
				s.put(t, testKey, previousSize)
			}
			for i := range keys {
				s.put(t, fmt.Append(nil, "p", i), 10)
			}
			deleted := s.apply(t, &pb.DeleteRangeRequest{Key: []byte("p"), RangeEnd: []byte("q")})
			require.NoError(t, s.Sync()) // a later commit would also start a round
			defer s.occupy(s.memory.mark(lastMark) + previousSize)()
			huge := s.OpenWatches()
			huge.Create(&pb.WatchCreateRequest{
				Key:           []byte("p"),
				RangeEnd:      []byte("q"),
				StartRevision: deleted - 1,
				PrevKv:        prevKV,
			})
			synctest.Wait()
			require.Len(t, huge.waiting, 2, "the creation and the last put")
			_, _, lacks := huge.Holdings()
			assert.True(t, lacks, "unread watches must give up their memory")
			_, _, lacks = frozen.Holdings()
			assert.False(t, lacks)

			other := s.OpenWatches()
			other.Create(&pb.WatchCreateRequest{Key: testKey, StartRevision: 1})
			requireVersions(t, other, 2)
			require.Len(t, huge.waiting, 2)
			frozen.Close()
			synctest.Wait()
			assert.Len(t, huge.waiting[2].Events, keys)
		})
	}
}

// A watch that lagged here would be cancelled by the compaction.
func TestBurstOfAHealthyStreamIsQueuedWhileMemoryIsShort(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		const size = 300_000
		defer s.occupy(s.memory.mark(2))()
		w := s.openWatch(t, testKey, true)
		s.put(t, testKey, size)
		s.put(t, testKey, size)
		s.apply(t, &pb.CompactionRequest{Revision: s.put(t, testKey, 1)})
		requireVersions(t, w, 3)
	})
}

// A slow client must not lag as soon as a few frozen ones have filled their queues.
func TestSlowStreamQueuesAnEighthOfWhatIsLeft(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		defer s.occupy(s.memory.mark(3))()
		w, size := s.openWatch(t, testKey, false), int(s.memory.mark(1)/40)
		for range 20 {
			s.put(t, testKey, size)
			time.Sleep(time.Duration(burstTime) * time.Millisecond)
		}
		assert.InDelta(t, 9, len(w.waiting), 1)
		requireVersions(t, w, 20)
	})
}

// Slow clients keep their loans for long, and others wait for theirs meanwhile.
func TestHugeLoansDoNotDelaySmallOnes(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		m := &s.memory
		defer m.giveBack(must.Get(m.borrow(t.Context(), m.mark(lastMark)))(t))
		ctx, cancel := context.WithCancel(t.Context())
		defer synctest.Wait()
		defer cancel()
		go func() { _, _ = m.borrow(ctx, m.mark(lastMark)) }()
		synctest.Wait()

		w := s.openWatch(t, testKey, true)
		s.put(t, testKey, 100_000)
		s.apply(t, &pb.CompactionRequest{Revision: s.put(t, testKey, 100_000)})
		requireVersions(t, w, 2)

		var loans []loan
		for range 3 { // a fourth would leave nothing
			loans = append(loans, must.Get(m.borrow(t.Context(), m.mark(reserveSize)/4))(t))
		}
		fourth := make(chan loan, 1)
		go func() { fourth <- must.Get(m.borrow(ctx, m.mark(reserveSize)/4))(t) }()
		synctest.Wait()
		require.Empty(t, fourth)
		m.giveBack(must.Get(m.borrow(t.Context(), m.mark(reserveSize)/8))(t))
		for _, l := range loans {
			m.giveBack(l)
		}
		m.giveBack(<-fourth)
	})
}

// Watches that resume at different revisions get parts of the same events.
func TestSmallRoundsOfOneHistoryLoseNothing(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		const puts = 1200 // more than the hub keeps
		for range puts {
			s.put(t, testKey, 1)
		}
		require.NoError(t, s.Sync())
		defer s.occupy(s.memory.mark(lastMark) + 1)()
		var streams []*WatchStream
		s.withHub(func(h *mvcc.Hub, _ *mvcc.Store) []mvcc.WatchResponse { // all in one round
			for from := range int64(3) {
				w := s.OpenWatches()
				h.Create(w.id, &pb.WatchCreateRequest{Key: testKey, StartRevision: from%2 + 1})
				streams = append(streams, w)
			}
			return nil
		})
		s.catchUp <- struct{}{}
		for _, w := range streams {
			requireVersions(t, w, puts)
		}
		synctest.Wait() // the round that queued the last events holds them too
		assert.Zero(t, s.memory.extra.Load())
	})
}

// Each slow watcher would otherwise hold one more revision, however many they are.
func TestRevisionsShareTheReserveWhileMemoryIsExceeded(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		txn := &pb.TxnRequest{}
		for i := range 128 {
			put := &pb.PutRequest{Key: fmt.Append(nil, "p", i), Value: make([]byte, 1000)}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		request := &pb.WatchCreateRequest{Key: []byte("p"), RangeEnd: []byte("q"), StartRevision: s.apply(t, txn)}
		require.NoError(t, s.Sync())
		before := s.memory.mark(lastMark) + 1
		defer s.occupy(before)()
		var streams []*WatchStream
		for range 40 {
			w := s.OpenWatches()
			w.Create(request)
			synctest.Wait()
			streams = append(streams, w)
		}
		assert.Less(t, s.WatchMemory()-before, s.memory.mark(reserveSize))
		for _, w := range streams { // each that is read makes room for the next
			synctest.Wait()
			require.Len(t, w.waiting, 2, "the creation and the revision")
			w.Close()
		}
	})
}

// Nothing makes the keys of a new deletion wait, so the gateway must close those who do not read
// them. They must not take the reserve from the history of others either.
func TestNewDeletionWhileMemoryIsExceeded(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		for i := range 400 {
			s.put(t, fmt.Append(nil, "p", i), 1)
		}
		defer s.occupy(s.memory.mark(lastMark) + 1)()
		before, w := s.memory.eventsForRound(), s.OpenWatches()
		w.Create(&pb.WatchCreateRequest{Key: []byte("p"), RangeEnd: []byte("q")})
		s.put(t, []byte("p"), 1)
		_, _, lacks := w.Holdings()
		assert.False(t, lacks, "after a small event")
		s.apply(t, &pb.DeleteRangeRequest{Key: []byte("p"), RangeEnd: []byte("q")})
		_, _, lacks = w.Holdings()
		assert.True(t, lacks)
		assert.Equal(t, before, s.memory.eventsForRound())
	})
}

func TestDeferredPutThatItsRevisionDeletes(t *testing.T) {
	withLittleMemory(t, func(t *testing.T, s *Service, _ *WatchStream) {
		key := []byte("short-lived")
		nested := func(op *pb.RequestOp) *pb.RequestOp {
			txn := &pb.TxnRequest{Success: []*pb.RequestOp{op}}
			return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: txn}}
		}
		put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: key, Value: make([]byte, previousSize)}}
		remove := &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: key}}
		w := s.openWatch(t, key, false)
		s.apply(t, &pb.TxnRequest{Success: []*pb.RequestOp{
			nested(&pb.RequestOp{Request: put}), nested(&pb.RequestOp{Request: remove}),
		}})
		s.put(t, key, 1)
		require.True(t, isOmitted(w.waiting[0].Events[0].Kv))
		events := must.Get(w.Next(t.Context()))(t)[0].Events
		require.Len(t, events, 2)
		assert.Len(t, events[0].Kv.Value, previousSize)
	})
}

func TestConversionsToJSONTakeTurns(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		ctx := t.Context()
		var streams []*WatchStream
		for range 7 {
			streams = append(streams, s.openWatch(t, testKey, false))
		}
		s.put(t, testKey, previousSize)
		release := s.occupy(s.memory.mark(fullMark))
		served, cancels := make(chan int, len(streams)), map[int]context.CancelFunc{}
		for i, w := range streams {
			w.UseJSON(watchbudget.JSON{MaxSize: 2 * previousSize, Copies: 3})
			own, cancel := context.WithCancel(ctx)
			cancels[i] = cancel
			go func() {
				if list, _ := w.Next(own); len(list) > 0 {
					served <- i
				}
			}()
			synctest.Wait()
		}
		expect := func(want ...int) {
			t.Helper()
			synctest.Wait()
			var got []int
			for len(served) > 0 {
				got = append(got, <-served)
			}
			require.ElementsMatch(t, want, got)
		}
		expect(0, 1) // full queues must not stop them all
		_, _, lacks := streams[2].Holdings()
		assert.True(t, lacks)
		own, excess, lacks := streams[0].Holdings()
		assert.False(t, lacks)
		assert.InDelta(t, 3*previousSize+previousSize/7, own, 1000)
		assert.InDelta(t, 7*3*previousSize, excess, 10_000)
		cancels[2]()
		expect()
		streams[0].awaitIdle(t)
		expect(3)
		streams[4].Close()
		streams[1].Close()
		expect(5)
		release()
		expect(6)
	})
}

func TestClosedStreamHoldsNothing(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		w := s.openWatch(t, testKey, false)
		for range 2 {
			s.put(t, testKey, previousSize)
		}
		response := must.Get(w.Next(t.Context()))(t)[0]
		w.Close()
		s.withHub(func(h *mvcc.Hub, _ *mvcc.Store) []mvcc.WatchResponse {
			s.streams[w.id] = w // as if Close had not finished
			return []mvcc.WatchResponse{response}
		})
		assert.Zero(t, s.WatchMemory())
		_, err := w.Next(t.Context())
		assert.ErrorIs(t, err, context.Canceled)
		assert.Zero(t, s.WatchMemory())
	})
}

func TestLoanThatIsGrantedAsItsStreamEndsIsNotLost(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for range 64 { // a select takes either case
			s.memory.giveBack(must.Get(s.memory.borrow(ctx, 1))(t))
		}
	})
}

func TestManySmallEventsCountUntilEachIsRead(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		const puts, size = 2 * maxKept, 500
		w := s.openWatch(t, testKey, false)
		for range puts {
			s.put(t, testKey, size)
		}
		each := s.WatchMemory() / puts
		defer s.occupy(s.memory.mark(lastMark))()
		read := len(must.Get(w.Next(t.Context()))(t))
		require.Less(t, read, puts)
		must.Get(w.Next(t.Context()))(t)
		own, _, _ := w.Holdings()
		assert.Equal(t, int64(puts-read)*each, own)
	})
}

func TestSmallResponsesAreNeverDeferred(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		defer s.occupy(s.memory.mark(lastMark))()
		w := s.openWatch(t, testKey, false)
		s.apply(t, &pb.CompactionRequest{Revision: s.put(t, testKey, 30_000)})
		assert.Len(t, must.Get(w.Next(t.Context()))(t)[0].Events[0].Kv.Value, 30_000)
	})
}

// The hub returns such a mixture when it cancels some watches and serves others.
func TestResponsesWithoutEventsGetNoneOfOthers(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		w := s.openWatch(t, testKey, false)
		events := []*mvccpb.Event{{Kv: &mvccpb.KeyValue{}}, {Kv: &mvccpb.KeyValue{}}}
		var out []mvcc.WatchResponse
		for _, n := range []int{2, 1, 0, 0, 2} {
			out = append(out, mvcc.WatchResponse{Stream: w.id, Events: events[:n]})
		}
		s.withHub(func(*mvcc.Hub, *mvcc.Store) []mvcc.WatchResponse { return out })
		assert.Equal(t, out, must.Get(w.Next(t.Context()))(t))
	})
}

func TestLoansAreGrantedAsSoonAsTheyFit(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		m, frozen := &s.memory, s.openWatch(t, testKey, false)
		s.put(t, testKey, 2*previousSize)
		must.Get(m.borrow(t.Context(), m.mark(shortMark)))(t)
		defer m.giveBack(loan{bytes: m.mark(shortMark) + 2*previousSize})
		m.fromReserve = m.mark(reserveSize)
		defer m.giveBack(loan{m.mark(reserveSize), true})
		defer s.occupy(m.mark(fullMark) + m.fromReserve - previousSize)()
		borrow := func(ctx context.Context, bytes int64) chan error {
			result := make(chan error, 1)
			go func() {
				_, err := m.borrow(ctx, bytes)
				result <- err
			}()
			synctest.Wait()
			return result
		}
		ctx, cancel := context.WithCancel(t.Context())
		borrow(ctx, 2*previousSize)
		second, third := borrow(t.Context(), previousSize), borrow(t.Context(), previousSize)
		require.Empty(t, second, "it has passed an earlier one")
		small := s.openWatch(t, []byte("small"), false)
		s.put(t, []byte("small"), 2*watchbudget.SmallResponse) // it needs no loan
		requireVersions(t, small, 1)
		cancel()
		require.NoError(t, <-second)
		require.Empty(t, third)
		frozen.Close()
		require.NoError(t, <-third)
	})
}

// If a watch had to lag for its previous values, a compaction would cancel it.
func TestSmallRoundsLeaveRoomForPreviousValues(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		var streams []*WatchStream
		txn := &pb.TxnRequest{}
		for i := range 3 {
			put := &pb.PutRequest{Key: fmt.Append(nil, i), Value: make([]byte, 600_000)}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
			streams = append(streams, s.openWatch(t, put.Key, true))
		}
		for i := range 5 {
			if i == 1 {
				release := s.occupy(s.memory.mark(2))
				require.NoError(t, s.catchUpAll())
				release()
			}
			s.apply(t, txn)
			for _, w := range streams {
				require.Zero(t, s.lagging, "after write %d", i)
				must.Get(w.Next(t.Context()))(t)
			}
			for _, w := range streams {
				w.awaitIdle(t)
			}
			synctest.Wait()
		}
	})
}

// history opens a stream that watches the keys with a prefix from a revision on.
func (s *Service) history(prefix byte, from int64) *WatchStream {
	w := s.OpenWatches()
	w.Create(&pb.WatchCreateRequest{
		Key:           []byte{prefix},
		RangeEnd:      []byte{prefix + 1},
		StartRevision: from,
		PrevKv:        true,
	})
	return w
}

// deleteMany puts keys with a prefix, and returns a request that deletes them.
func (s *Service) deleteMany(t *testing.T, prefix byte, keys, size int) *pb.DeleteRangeRequest {
	for i := range keys {
		s.put(t, fmt.Append([]byte{prefix}, i), size)
	}
	return &pb.DeleteRangeRequest{Key: []byte{prefix}, RangeEnd: []byte{prefix + 1}}
}

// The copy of one stream, the loan of another and the next round would not fit together.
func TestOnlyNewHugeRevisionsAreQueuedWhole(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		deletion := s.deleteMany(t, 'p', 5, previousSize)
		live := s.history('p', 0)
		revision := s.apply(t, deletion)
		synctest.Wait()
		events := must.Get(live.Next(t.Context()))(t)
		for len(events[0].Events) == 0 {
			events = must.Get(live.Next(t.Context()))(t)
		}
		huge := &mvcc.WatchResponse{Events: events[0].Events, Bytes: events[0].Bytes}
		live.Close()
		queued := s.memory.hold(huge, lastMark)
		assert.Zero(t, queued.omitted)
		s.memory.release(queued)
		s.history('p', revision)
		synctest.Wait()
		assert.Less(t, s.WatchMemory(), int64(previousSize))
	})
}

// Previous values below the size that can be omitted are bounded only by making the watch lag.
func TestPreviousValuesWaitWhileMemoryIsExceeded(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		deletion := s.deleteMany(t, 'p', 600, 1000)
		early, w := s.openWatch(t, testKey, false), s.history('p', 0)
		s.put(t, testKey, previousSize)
		defer s.occupy(s.memory.mark(lastMark) + previousSize/2)()
		s.put(t, []byte("other"), 1) // the limit applies from the next write on
		s.apply(t, deletion)
		require.NoError(t, s.Sync())
		synctest.Wait()
		require.Len(t, w.waiting, 1, "only the creation")
		_, _, lacks := early.Holdings()
		assert.False(t, lacks, "its event has found room")
		early.Close() // its one event ends the excess
		synctest.Wait()
		assert.Len(t, w.waiting, 2)
	})
}

func TestSmallLoanPassesAsTheOnlyOneThatWaits(t *testing.T) {
	withMemory(t, func(t *testing.T, s *Service) {
		m := &s.memory
		defer m.giveBack(must.Get(m.borrow(t.Context(), m.mark(lastMark)))(t))
		m.giveBack(must.Get(m.borrow(t.Context(), previousSize))(t))
	})
}
