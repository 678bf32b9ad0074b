package mvcc

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

func hugeKey(i int) string {
	return fmt.Sprintf("/registry/events/default/a-pod-with-a-name-of-the-usual-length.%016x", i)
}

// hugeDeletions are the requests that delete all keys of storeWithKeys.
var hugeDeletions = []struct {
	name    string
	lease   int64
	request Message
}{
	{"range", 0, &pb.DeleteRangeRequest{Key: []byte("/"), RangeEnd: []byte("0")}},
	{"lease", 7, &pb.LeaseRevokeRequest{ID: 7}},
}

func mustApply(t testing.TB, s *Store, m Message) Result {
	t.Helper()
	record, err := NewRecord(m).Encode()
	require.NoError(t, err)
	res, err := s.Apply(s.Applied()+1, record)
	require.NoError(t, err)
	require.NoError(t, res.Err)
	return res
}

// storeWithKeys returns a Store whose n keys are stored nowhere, so their values cannot be read.
func storeWithKeys(t testing.TB, n int, lease int64) *Store {
	s, err := Open(&Memory{}, Options{})
	require.NoError(t, err)
	mustApply(t, s, &pb.LeaseGrantRequest{ID: 7, TTL: 60})
	for i := range n {
		mustApply(t, s, put(hugeKey(i), "value", lease))
		s.BatchCommitted(s.TakeBatch())
	}
	return s
}

// A server does nothing else while it deletes keys, and allocations would take most of that time.
func TestHugeDeletionAllocatesInBulk(t *testing.T) {
	const keys = 20_000
	for _, d := range hugeDeletions {
		stores := []*Store{storeWithKeys(t, keys, d.lease), storeWithKeys(t, keys, d.lease)}
		allocations := testing.AllocsPerRun(1, func() {
			if n := len(mustApply(t, stores[0], d.request).Events); n != keys {
				t.Errorf("%s: %d events, want %d", d.name, n, keys)
			}
			stores = stores[1:]
		})
		if allocations > keys/4 {
			t.Errorf("%s: %v allocations for %d keys, want at most one for 4 keys",
				d.name, allocations, keys)
		}
	}
}

// viewCounter is a storage that counts its views.
type viewCounter struct {
	Storage
	views int
}

func (c *viewCounter) View() View {
	c.views++
	return c.Storage.View()
}

// Some of the previous values are stored, some are pending, and some belong to other revisions.
func TestPreviousValuesOfHugeDeletion(t *testing.T) {
	const keys = 1000
	s := newTestStore(t, Options{})
	want := make([]string, keys)
	for round, step := range []int{1, 3, 7} {
		s.store()
		for i := keys - 1; i >= 0; i -= step {
			want[i] = fmt.Sprint(round, "-", i)
			s.do(put(hugeKey(i), want[i], 0), nil)
		}
	}
	hub := NewHub(s.Revision())
	hub.Create(1, &pb.WatchCreateRequest{Key: []byte("/"), RangeEnd: []byte("0"), PrevKv: true})
	counter := &viewCounter{Storage: s.storage}
	s.storage = counter
	all := &pb.DeleteRangeRequest{Key: []byte("/"), RangeEnd: []byte("0"), PrevKv: true}
	res := mustApply(t, s.Store, all)
	out, err := hub.Publish(res.Revision, res.Events, s.Store)
	require.NoError(t, err)
	answered := res.Response.(*pb.DeleteRangeResponse).PrevKvs
	for i := range keys {
		for _, kv := range []*mvccpb.KeyValue{answered[i], out[0].Events[i].PrevKv} {
			if string(kv.Key) != hugeKey(i) || string(kv.Value) != want[i] {
				t.Fatalf("key %d was %v, want %s", i, kv, want[i])
			}
		}
	}
	assert.LessOrEqual(t, counter.views, 2, "views were opened")
}

// Only the member with the watch needs the previous values. If it read them all while writes wait,
// it would stall while the other members go on.
func TestWatchOfHugeDeletionReadsInSteps(t *testing.T) {
	t.Run("many values", func(t *testing.T) { checkWatchReadsInSteps(t, 70_000, 10) })
	// This revision is small enough to be among the recent ones.
	t.Run("large values", func(t *testing.T) { checkWatchReadsInSteps(t, 100, 200_000) })
}

func checkWatchReadsInSteps(t *testing.T, keys, valueSize int) {
	value := func(i int) string { return fmt.Sprintf("%0*d", valueSize, i) }
	limit := 1 + maxFinishBytes/(eventBytes+valueSize)
	s := newTestStore(t, Options{})
	for i := range keys {
		s.do(put(hugeKey(i), value(i), 0), nil)
	}
	s.store()
	hub := NewHub(s.Revision())
	from, to := []byte("/"), []byte("0")
	hub.Create(1, &pb.WatchCreateRequest{Key: from, RangeEnd: to, PrevKv: true})
	hub.Create(2, &pb.WatchCreateRequest{Key: from, RangeEnd: to, PrevKv: true})
	counter := &countingStorage{Memory: s.mem}
	s.storage = counter
	var received []WatchResponse
	afterStep := func(out []WatchResponse, err error) {
		t.Helper()
		require.NoError(t, err)
		if read := counter.gets + counter.scanned; read > limit {
			t.Fatalf("one step has read %d values, want at most %d", read, limit)
		}
		counter.gets, counter.scanned = 0, 0
		received = append(received, out...)
	}

	res := mustApply(t, s.Store, &pb.DeleteRangeRequest{Key: from, RangeEnd: to})
	afterStep(hub.Publish(res.Revision, res.Events, s.Store))
	s.store()
	for hub.Lagging() > 0 {
		out, round, err := hub.StartCatchUp(s.Store)
		afterStep(out, err)
		require.NoError(t, round.Read(s.mem.View()))
		afterStep(hub.FinishCatchUp(round, s.Store))
		checkRoundContinuesWithoutWork(t, hub, s.Store)
	}

	if len(received) != 2 {
		t.Fatalf("got %d responses, want one for each of 2 watches", len(received))
	}
	events := received[0].Events
	if len(events) != keys || received[0].Bytes != bytesOf(events) {
		t.Fatalf("got %d events of %d bytes, want %d of %d",
			len(events), received[0].Bytes, keys, bytesOf(events))
	}
	for i, e := range events {
		hasValue := e.PrevKv != nil && string(e.PrevKv.Value) == value(i)
		if string(e.Kv.Key) != hugeKey(i) || !hasValue {
			t.Fatalf("event %d is %.300v, want the deletion of %s with its value", i, e, hugeKey(i))
		}
	}
	if &events[0] != &received[1].Events[0] {
		t.Error("each watch has its own events, want them shared")
	}
}

// A round can have thousands of steps, so they must not match the recent revisions again.
func checkRoundContinuesWithoutWork(t *testing.T, hub *Hub, s *Store) {
	t.Helper()
	if hub.unfinished == nil {
		return
	}
	allocations := testing.AllocsPerRun(1, func() { _, hub.unfinished, _ = hub.StartCatchUp(s) })
	if allocations > 0 {
		t.Fatalf("got %v allocations to continue a round, want none", allocations)
	}
}

// A watch that lags can be ended by a compaction, so only those that need many values may lag.
func TestSmallWatchesOfHugeDeletionStaySynced(t *testing.T) {
	s := newTestStore(t, Options{})
	for i := range 10 {
		s.do(put(hugeKey(i), "value", 0), nil)
	}
	hub := NewHub(s.Revision())
	hub.limits.previousBytes = 3 * eventBytes
	from, to := []byte("/"), []byte("0")
	puts := []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NODELETE}
	hub.Create(1, &pb.WatchCreateRequest{Key: []byte(hugeKey(0)), PrevKv: true})
	hub.Create(2, &pb.WatchCreateRequest{Key: from, RangeEnd: to, PrevKv: true, Filters: puts})
	hub.Create(3, &pb.WatchCreateRequest{Key: from, RangeEnd: to})
	res := mustApply(t, s.Store, &pb.DeleteRangeRequest{Key: from, RangeEnd: to})
	out, err := hub.Publish(res.Revision, res.Events, s.Store)
	if err != nil || len(out) != 2 || hub.Lagging() != 0 {
		t.Errorf("got %d responses, %d lagging watches, %v; want 2, 0 and no error",
			len(out), hub.Lagging(), err)
	}
}

// The limit is for all watches together. Those of one stream then get their events at once, because
// the first response may block the stream.
func TestManyWatchesOfHugeDeletion(t *testing.T) {
	const watches, keysEach = 10, 4
	s := newTestStore(t, Options{})
	for i := range watches * keysEach {
		s.do(put(hugeKey(i), "value", 0), nil)
	}
	hub := NewHub(s.Revision())
	const bytesEach = keysEach * (eventBytes + 90) // with about the size of a key and its value
	hub.limits = hubLimits{previousBytes: 2 * bytesEach, finishBytes: bytesEach}
	for i := range watches {
		from, to := hugeKey(i*keysEach), hugeKey((i+1)*keysEach)
		hub.Create(1, &pb.WatchCreateRequest{Key: []byte(from), RangeEnd: []byte(to), PrevKv: true})
	}
	res := mustApply(t, s.Store, &pb.DeleteRangeRequest{Key: []byte("/"), RangeEnd: []byte("0")})
	out, err := hub.Publish(res.Revision, res.Events, s.Store)
	if err != nil || len(out) != 2 {
		t.Fatalf("got %d responses at once, %v; want 2", len(out), err)
	}
	s.store()
	for hub.Lagging() == watches-2 {
		_, round, err := hub.StartCatchUp(s.Store)
		if err == nil {
			err = round.Read(s.mem.View())
		}
		if err == nil {
			out, err = hub.FinishCatchUp(round, s.Store)
		}
		require.NoError(t, err)
	}
	assert.Len(t, out, watches-2, "responses together")
}

// Writes wait while StartCatchUp matches recent events with watches.
func TestCatchUpMatchesRecentEventsInSteps(t *testing.T) {
	const keys, watches = 5000, 50
	s := newTestStore(t, Options{})
	for i := range keys {
		s.do(put(hugeKey(i), "", 0), nil)
	}
	hub := NewHub(s.Revision())
	from, to := []byte("/"), []byte("0")
	res := mustApply(t, s.Store, &pb.DeleteRangeRequest{Key: from, RangeEnd: to})
	_, err := hub.Publish(res.Revision, res.Events, s.Store)
	require.NoError(t, err)
	for i := range watches {
		end := fmt.Append(nil, i)
		hub.Create(1, &pb.WatchCreateRequest{Key: from, RangeEnd: end, StartRevision: res.Revision})
	}
	const limit = 1 + maxRoundWork/keys
	for hub.Lagging() > 0 {
		out, round, err := hub.StartCatchUp(s.Store)
		if err != nil || len(out) == 0 || len(out) > limit {
			t.Fatalf("got %d responses at once, %v; want 1 to %d", len(out), err, limit)
		}
		if round == nil && hub.Lagging() > 0 {
			t.Fatalf("got no round, although %d watches can catch up", hub.Lagging())
		}
	}
}

// A snapshot from a new leader can have an older Store, which has other previous values.
func TestCatchUpEndsIfStoreBecomesOlder(t *testing.T) {
	newer, older := newTestStore(t, Options{}), newTestStore(t, Options{})
	older.do(put("k", "first", 0), nil)
	for _, value := range []string{"first", "second", "third"} {
		newer.do(put("k", value, 0), nil)
	}
	newer.store()
	older.store()
	hub := NewHub(newer.Revision())
	watch := &pb.WatchCreateRequest{Key: []byte("k"), PrevKv: true, StartRevision: newer.Revision()}
	hub.Create(1, watch)
	_, round, err := hub.StartCatchUp(newer.Store)
	if err == nil {
		err = round.Read(newer.mem.View())
	}
	require.NoError(t, err)
	hub.Reset(older.Revision())
	if out, err := hub.FinishCatchUp(round, older.Store); err != nil || len(out) > 0 {
		t.Errorf("got %v, %v; want no events until the Store has their previous values", out, err)
	}
}

func BenchmarkHugeDeletion(b *testing.B) {
	const keys = 300_000
	for _, d := range hugeDeletions {
		b.Run(d.name, func(b *testing.B) {
			b.ReportAllocs()
			for range b.N {
				b.StopTimer()
				s := storeWithKeys(b, keys, d.lease)
				b.StartTimer()
				mustApply(b, s, d.request)
				s.BatchCommitted(s.TakeBatch())
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*keys), "ns/key")
		})
	}
}
