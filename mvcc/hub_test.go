package mvcc

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/proto"
	"zebu/test/harness/level"
)

// watchModel drives a Store and a Hub at random. It records what each watch must have received.
type watchModel struct {
	t           *testing.T
	g           *rand.Rand
	mem         *Memory
	store       *Store
	hub         *Hub
	zxid        proto.Zxid
	uncommitted []*Batch
	history     []*mvccpb.Event // all events so far, with their previous values
	before      map[string]*mvccpb.KeyValue
	watches     map[[2]int64]*clientWatch
	job         *CatchUp
	view        View
	blocked     map[StreamID]bool
	seen        map[string]int // how often each situation has occurred
}

// clientWatch is a watch as its client sees it.
type clientWatch struct {
	request *pb.WatchCreateRequest
	from    int64 // first revision that it must receive
	got     []*mvccpb.Event
	ended   bool
}

func newWatchModel(t *testing.T, seed uint64) *watchModel {
	m := &watchModel{
		t:       t,
		g:       rand.New(rand.NewPCG(seed, 1)),
		mem:     &Memory{},
		before:  map[string]*mvccpb.KeyValue{},
		watches: map[[2]int64]*clientWatch{},
		blocked: map[StreamID]bool{},
		seen:    map[string]int{},
	}
	var err error
	m.store, err = Open(m.mem, Options{})
	require.NoError(t, err)
	m.hub = NewHub(m.store.Revision())
	return m
}

func (m *watchModel) key() []byte { return []byte{byte('a' + m.g.IntN(6))} }

func (m *watchModel) apply(r Message) {
	m.t.Helper()
	if Check(r, MaxTxnOps) != nil {
		return
	}
	m.zxid++
	result, err := m.store.Apply(m.zxid, encode(m.t, r))
	require.NoError(m.t, err)
	for _, e := range result.Events {
		key := string(e.Kv.Key)
		m.history = append(m.history, &mvccpb.Event{Type: e.Type, Kv: e.Kv, PrevKv: m.before[key]})
		m.before[key] = e.Kv
		if e.Type == mvccpb.DELETE {
			delete(m.before, key)
		}
	}
	lagging := m.hub.Lagging()
	out, err := m.hub.Publish(result.Revision, result.Events, m.store)
	require.NoError(m.t, err)
	if m.hub.Lagging() > lagging && len(m.blocked) == 0 {
		m.seen["lag after a huge revision"]++
	}
	m.receive(out)
}

func (m *watchModel) write() {
	switch m.g.IntN(8) {
	case 0:
		m.apply(&pb.DeleteRangeRequest{Key: m.key(), RangeEnd: m.key()})
	case 1:
		var ops []*pb.RequestOp
		for range m.g.IntN(4) {
			ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: m.key()}}})
		}
		m.apply(&pb.TxnRequest{Success: ops})
	case 2:
		if m.g.IntN(6) == 0 {
			m.apply(&pb.CompactionRequest{Revision: m.store.Revision() - int64(m.g.IntN(40))})
		}
		m.store.CompactStep(2)
	default:
		m.apply(&pb.PutRequest{Key: m.key(), Value: fmt.Append(nil, m.zxid)})
	}
}

func (m *watchModel) persist() {
	if b := m.store.TakeBatch(); b != nil {
		m.uncommitted = append(m.uncommitted, b)
	}
	for len(m.uncommitted) > 0 && m.g.IntN(3) == 0 {
		m.mem.Commit(m.uncommitted[0])
		m.store.BatchCommitted(m.uncommitted[0])
		m.uncommitted = m.uncommitted[1:]
	}
}

func (m *watchModel) create(stream StreamID) {
	r := &pb.WatchCreateRequest{Key: m.key(), PrevKv: m.g.IntN(3) == 0, ProgressNotify: m.g.IntN(2) == 0, WatchId: int64(m.g.IntN(4))}
	switch m.g.IntN(4) {
	case 0:
		r.RangeEnd = []byte{0}
	case 1:
		r.RangeEnd = m.key()
	}
	switch m.g.IntN(4) {
	case 0:
		r.StartRevision = max(0, m.store.Revision()-int64(m.g.IntN(60)))
	case 1:
		r.StartRevision = m.store.Revision() + int64(m.g.IntN(10))
	}
	if m.g.IntN(4) == 0 {
		r.Filters = []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_FilterType(m.g.IntN(2))}
	}
	d := m.hub.Create(stream, r)
	require.True(m.t, d.Created, "%+v", d)
	old := m.watches[[2]int64{int64(stream), r.WatchId}]
	isTaken := r.WatchId != 0 && old != nil && !old.ended
	isEmpty := r.RangeEnd != nil && r.RangeEnd[0] != 0 && r.RangeEnd[0] <= r.Key[0]
	require.Equal(m.t, isTaken || isEmpty, d.Canceled, "refusal of %v", r)
	if d.Canceled {
		m.seen["refused: "+d.Reason]++
		require.EqualValues(m.t, NoWatch, d.Watch, "refused")
		return
	}
	id := [2]int64{int64(stream), d.Watch}
	if w := m.watches[id]; w != nil && !w.ended {
		m.t.Fatalf("watch %v is there twice", id)
	}
	w := &clientWatch{request: r, from: r.StartRevision}
	if w.from == 0 {
		w.from = m.store.Revision() + 1
	}
	m.watches[id] = w
}

// expected returns what a watch must have received once it has all revisions up to upto.
func (m *watchModel) expected(w *clientWatch, upto int64) (list []*mvccpb.Event) {
	keys := makeInterval(w.request.Key, w.request.RangeEnd)
	for _, e := range m.history {
		rev := e.Kv.ModRevision
		filter := pb.WatchCreateRequest_NOPUT
		if e.Type == mvccpb.DELETE {
			filter = pb.WatchCreateRequest_NODELETE
		}
		filtered := len(w.request.Filters) > 0 && w.request.Filters[0] == filter
		if rev < w.from || rev > upto || !keys.contains(string(e.Kv.Key)) || filtered {
			continue
		}
		list = append(list, e)
	}
	return list
}

func (m *watchModel) receive(out []WatchResponse) {
	m.t.Helper()
	for _, d := range out {
		if m.blocked[d.Stream] && len(d.Events) > 0 {
			m.t.Fatalf("a blocked stream was sent %+v", d)
		}
		if d.Watch == NoWatch {
			m.seen["progress of a stream"]++
			for id, w := range m.watches {
				if StreamID(id[0]) == d.Stream && !w.ended {
					m.checkProgress(w, d.Revision)
				}
			}
			continue
		}
		w := m.watches[[2]int64{int64(d.Stream), d.Watch}]
		switch {
		case w == nil || w.ended:
			m.t.Fatalf("for no watch: %+v", d)
		case d.Canceled && d.Reason == ReasonCompacted:
			m.seen["canceled without previous values"]++
			require.True(m.t, w.request.PrevKv)
			missed := m.expected(w, m.store.Compacted())
			require.Greater(m.t, len(missed), len(w.got), "no compacted event is outstanding")
			require.GreaterOrEqual(m.t, d.CompactRevision, missed[len(w.got)].Kv.ModRevision)
			w.ended = true
		case d.Canceled:
			m.seen["canceled by compaction"]++
			if d.CompactRevision != m.store.Compacted() || d.Revision != 0 || d.Reason != "" {
				m.t.Fatalf("canceled: %+v, want only the compaction at %d", d, m.store.Compacted())
			}
			w.ended = true
		case len(d.Events) == 0:
			m.seen["progress"]++
			m.checkProgress(w, d.Revision)
		default:
			m.checkResponse(w, d)
		}
	}
}

func (m *watchModel) checkResponse(w *clientWatch, d WatchResponse) {
	m.t.Helper()
	if n := len(w.got); n > 0 && w.got[n-1].Kv.ModRevision >= d.Events[0].Kv.ModRevision {
		m.t.Fatalf("revision %d again, or torn: %+v", w.got[n-1].Kv.ModRevision, d)
	}
	for _, e := range d.Events {
		require.GreaterOrEqual(m.t, d.Revision, e.Kv.ModRevision, "header before its event")
		if w.request.PrevKv && e.PrevKv == nil && e.Kv.ModRevision-1 < m.store.Compacted() {
			m.seen["previous value compacted"]++
			e = m.history[m.find(e)]
		}
		w.got = append(w.got, e)
	}
}

func (m *watchModel) find(e *mvccpb.Event) int {
	for i, h := range m.history {
		if h.Kv.ModRevision == e.Kv.ModRevision && bytes.Equal(h.Kv.Key, e.Kv.Key) && h.Type == e.Type {
			return i
		}
	}
	m.t.Fatalf("never happened: %v", e)
	return -1
}

// checkProgress checks that a watch has received everything up to a revision, and nothing else.
func (m *watchModel) checkProgress(w *clientWatch, rev int64) {
	m.t.Helper()
	want := m.expected(w, rev)
	if len(want) != len(w.got) {
		m.t.Fatalf("watch %v from %d: received %d events up to %d, not %d", w.request, w.from, len(w.got), rev, len(want))
	}
	for i, e := range want {
		if !w.request.PrevKv {
			e = &mvccpb.Event{Type: e.Type, Kv: e.Kv}
		}
		got := w.got[i]
		if !w.request.PrevKv {
			got = &mvccpb.Event{Type: got.Type, Kv: got.Kv}
		}
		if e.String() != got.String() {
			m.t.Fatalf("watch %v: event %d is %v, not %v", w.request, i, got, e)
		}
	}
}

// catchUp does one of the three steps of a round.
func (m *watchModel) catchUp() {
	m.t.Helper()
	switch {
	case m.job == nil:
		out, job, err := m.hub.StartCatchUp(m.store)
		require.NoError(m.t, err)
		m.receive(out)
		m.job = job
		if job != nil {
			m.view = m.store.storage.View()
		}
	case m.view != nil:
		require.NoError(m.t, m.job.Read(m.view))
		m.view = nil
	default:
		out, err := m.hub.FinishCatchUp(m.job, m.store)
		require.NoError(m.t, err)
		m.seen["round from history"]++
		if m.hub.unfinished != nil {
			m.seen["unfinished round"]++
		}
		m.receive(out)
		m.job = nil
	}
}

func (m *watchModel) step() {
	stream := StreamID(m.g.IntN(4))
	switch n := m.g.IntN(100); {
	case n < 50:
		m.write()
	case n < 60:
		m.persist()
	case n < 68:
		m.create(stream)
	case n < 72:
		id := int64(m.g.IntN(8))
		for _, d := range m.hub.Cancel(stream, id) {
			w := m.watches[[2]int64{int64(d.Stream), d.Watch}]
			if w == nil || w.ended || !d.Canceled || d.CompactRevision != 0 {
				m.t.Fatalf("canceled: %+v, want an open watch, canceled without a compaction", d)
			}
			w.ended = true
		}
	case n < 76:
		if m.hub.streams[stream] == nil {
			break
		}
		m.blocked[stream] = !m.blocked[stream]
		if m.blocked[stream] {
			m.hub.Block(stream)
		} else {
			m.hub.Unblock(stream)
		}
	case n < 77:
		m.hub.CloseStream(stream)
		delete(m.blocked, stream)
		for id, w := range m.watches {
			if id[0] == int64(stream) {
				w.ended = true
			}
		}
	case n < 80:
		m.receive(m.hub.Progress(stream))
	case n < 82:
		m.receive(m.hub.ProgressTick())
	case n < 83:
		m.hub.Reset(m.store.Revision())
	default:
		m.catchUp()
	}
}

// TestWatchModel does random operations, lets all watches catch up, and checks what each has
// received.
func TestWatchModel(t *testing.T) {
	seen, stride := map[string]int{}, uint64(1)
	if level.Short() {
		stride = 11
	}
	for seed := uint64(0); seed < 120; seed += stride {
		m := newWatchModel(t, seed)
		m.seen = seen
		if seed >= 60 {
			m.hub.limits = hubLimits{
				recentBytes:   int(seed%4) * 4 * eventBytes,
				previousBytes: int(seed%3) * eventBytes,
				finishBytes:   2 * eventBytes,
			}
		}
		for range 1500 {
			m.step()
		}
		for s := range StreamID(4) {
			m.hub.Unblock(s)
			m.blocked[s] = false
		}
		for i := 0; m.hub.Lagging() > 0 || m.job != nil; i++ {
			m.persist()
			m.catchUp()
			if i > 5000 {
				t.Fatalf("seed %d: %d watches still lag", seed, m.hub.Lagging())
			}
		}
		for _, w := range m.watches {
			if !w.ended {
				m.checkProgress(w, m.store.Revision())
			}
		}
		n := m.hub.Watches()
		require.LessOrEqual(t, n, len(m.watches), "watches")
	}
	t.Log(seen)
	if level.Short() {
		return // too few seeds for the rare situations
	}
	for _, what := range []string{
		"progress", "progress of a stream", "canceled by compaction", "previous value compacted", "round from history",
		"refused: " + reasonDuplicate, "refused: " + reasonEmpty,
		"lag after a huge revision", "unfinished round", "canceled without previous values",
	} {
		assert.NotZero(t, seen[what], "never occurred: %s", what)
	}
}

// TestWatchLongHistory uses more history than is kept in memory, and more than one round reads.
func TestWatchLongHistory(t *testing.T) {
	m := newWatchModel(t, 0)
	for i := range 3*maxRoundRevisions + 10 {
		m.apply(&pb.PutRequest{Key: []byte("k"), Value: fmt.Append(nil, i)})
	}
	b := m.store.TakeBatch()
	m.mem.Commit(b)
	m.store.BatchCommitted(b)
	d := m.hub.Create(1, &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: 2})
	require.Zero(t, d.Watch)
	require.Equal(t, m.store.Revision(), d.Revision)
	w := &clientWatch{request: &pb.WatchCreateRequest{Key: []byte("k")}, from: 2}
	m.watches[[2]int64{1, 0}] = w
	rounds := 0
	for ; m.hub.Lagging() > 0; rounds++ {
		m.catchUp()
	}
	m.checkProgress(w, m.store.Revision())
	assert.GreaterOrEqual(t, rounds, 6)
	assert.Len(t, w.got, 3*maxRoundRevisions+10)
}

// TestWatchesShareEvents checks that watches of the same keys share one slice of events, which is
// then encoded only once.
func TestWatchesShareEvents(t *testing.T) {
	h := NewHub(1)
	for s := range StreamID(3) {
		h.Create(s, &pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("b")})
	}
	out, err := h.Publish(2, []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: []byte("a1"), ModRevision: 2}}}, nil)
	require.NoError(t, err)
	require.Len(t, out, 3)
	require.Same(t, &out[0].Events[0], &out[1].Events[0])
	require.Same(t, &out[0].Events[0], &out[2].Events[0])
}

type failingPrevious struct{}

var errDisk = errors.New("disk")

func (failingPrevious) PrevKV([]byte, int64) (*mvccpb.KeyValue, error) { return nil, errDisk }

func TestWatchStorageFails(t *testing.T) {
	h := NewHub(1)
	h.Create(1, &pb.WatchCreateRequest{Key: []byte("a"), PrevKv: true})
	_, err := h.Publish(2, []*mvccpb.Event{{Type: mvccpb.DELETE, Kv: &mvccpb.KeyValue{Key: []byte("a"), ModRevision: 2}}}, failingPrevious{})
	require.ErrorIs(t, err, errDisk)
}

func TestIntervals(t *testing.T) {
	g := rand.New(rand.NewPCG(5, 6))
	var tree intervals
	want := map[interval]*watcherGroup{}
	random := func() interval {
		b := func() []byte { return []byte{byte('a' + g.IntN(8)), byte('a' + g.IntN(3))} }
		if g.IntN(5) == 0 {
			return makeInterval(b(), []byte{0})
		}
		return makeInterval(b(), b())
	}
	for range 20000 {
		r := random()
		if got := tree.find(r); got != want[r] {
			t.Fatalf("find %v: got %v, want %v", r, got, want[r])
		}
		if want[r] != nil {
			tree.remove(r)
			delete(want, r)
		} else {
			want[r] = &watcherGroup{keys: r}
			tree.insert(want[r])
		}
		key := string([]byte{byte('a' + g.IntN(8)), byte('a' + g.IntN(3))})
		hit := map[*watcherGroup]bool{}
		tree.stab(key, func(group *watcherGroup) { hit[group] = true })
		for r, group := range want {
			if r.contains(key) != hit[group] {
				t.Fatalf("%q in %v: %v, want %v", key, r, hit[group], !hit[group])
			}
		}
	}
}

// TestWatchMemory limits the memory for 100,000 watches of as many keys on 1,000 streams.
func TestWatchMemory(t *testing.T) {
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	h := NewHub(1)
	for i := range 100_000 {
		r := &pb.WatchCreateRequest{Key: fmt.Appendf(nil, "/registry/pods/namespace/%06d", i)}
		if i%2 == 0 {
			r.RangeEnd = append(bytes.Clone(r.Key), 0xff)
		}
		d := h.Create(StreamID(i%1000), r)
		require.False(t, d.Canceled)
	}
	runtime.GC()
	runtime.ReadMemStats(&after)
	used := (after.HeapAlloc - before.HeapAlloc) >> 20
	t.Logf("%d MiB", used)
	if used > 100 {
		t.Errorf("%d MiB, want at most 100", used)
	}
	out, err := h.Publish(2, []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: []byte("/registry/pods/namespace/000002"), ModRevision: 2}}}, nil)
	require.NoError(t, err)
	assert.Len(t, out, 1)
}

func BenchmarkPublish(b *testing.B) {
	h := NewHub(1)
	for i := range 100_000 {
		h.Create(StreamID(i%1000), &pb.WatchCreateRequest{Key: fmt.Appendf(nil, "/registry/pods/%06d", i), RangeEnd: fmt.Appendf(nil, "/registry/pods/%06d/", i)})
	}
	rev := int64(1)
	for b.Loop() {
		rev++
		key := fmt.Appendf(nil, "/registry/pods/%06d", rev%100_000)
		if out, err := h.Publish(rev, []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: key, ModRevision: rev}}}, nil); err != nil || len(out) != 1 {
			b.Fatalf("got %v, %v; want one delivery", out, err)
		}
	}
}

// TestWatchLargeHistory catches up with large values. The amount read at once must be limited, and
// nothing may be missing.
func TestWatchLargeHistory(t *testing.T) {
	s := newTestStore(t, Options{})
	value := strings.Repeat("v", 1<<20)
	const n = 3 * maxRoundBytes >> 20
	for range n {
		s.do(put("k", value, 0), nil)
	}
	s.store()
	h := NewHub(s.Revision())
	h.Create(1, &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: 1})
	got := int64(1)
	for h.Lagging() > 0 {
		out, job, err := h.StartCatchUp(s.Store)
		require.NoError(t, err, "%v", out)
		require.NotNil(t, job, "%v", out)
		require.NoError(t, job.Read(s.mem.View()))
		if len(job.history) > maxRoundBytes>>20+1 {
			t.Fatalf("%d MiB at once, want at most %d", len(job.history), maxRoundBytes>>20+1)
		}
		out, err = h.FinishCatchUp(job, s.Store)
		require.NoError(t, err)
		for _, d := range out {
			for _, e := range d.Events {
				got++
				if e.Kv.ModRevision != got {
					t.Fatalf("revision %d after %d, want no gap", e.Kv.ModRevision, got-1)
				}
			}
			if d.Bytes < len(d.Events)<<20 {
				t.Errorf("%d events, but Bytes is %d", len(d.Events), d.Bytes)
			}
		}
	}
	if got != n+1 {
		t.Errorf("it ends at revision %d", got)
	}
}

// TestGapsAreDetected removes a change from the storage. No watch may get a history without it, and
// no server a copy without it.
func TestGapsAreDetected(t *testing.T) {
	s := newTestStore(t, Options{})
	for i := range 20 {
		s.do(put(fmt.Sprint(i), "v", 0), nil)
	}
	s.do(&pb.CompactionRequest{Revision: 5}, nil)
	for s.CompactStep(100) {
	}
	s.store()
	for rev := int64(6); rev <= s.Revision(); rev++ {
		withGap := s.mem.Copy()
		_, ok := withGap.records.Delete(string(appendChangeKey(nil, Revision{Main: rev}, false)))
		require.True(t, ok, "%v", rev)
		for _, whole := range []bool{true, false} {
			view := s.mem.View()
			if !whole {
				view = withGap.View()
			}
			job := &CatchUp{historyRange: s.storedHistory(5, s.Revision()), room: maxRoundBytes}
			_, contents := ReadContents(view, nopContents{})
			for what, err := range map[string]error{"history": job.Read(view), "image": WriteImage(io.Discard, view), "contents": contents} {
				if whole != (err == nil) || (err != nil && !errors.Is(err, ErrDamaged)) {
					t.Errorf("%s without revision %d (%t): %v, "+
						"want ErrDamaged if it is missing, and else nil", what, rev, !whole, err)
				}
			}
		}
	}
}

// nopContents ignores the contents of a state.
type nopContents struct{}

func (nopContents) Change(_, _ []byte) error      { return nil }
func (nopContents) Lease(Lease) error             { return nil }
func (nopContents) Alarm(*pb.AlarmMember) error   { return nil }
func (nopContents) Auth(_ string, _ []byte) error { return nil }

// Clients resume from the revision of a progress notification, and some time out without one.
func TestOnlyIdleSyncedWatchesGetProgress(t *testing.T) {
	h := NewHub(2)
	for _, r := range []*pb.WatchCreateRequest{
		{Key: []byte("idle"), ProgressNotify: true},
		{Key: []byte("busy"), ProgressNotify: true, StartRevision: 3},
		{Key: []byte("lagging"), ProgressNotify: true, StartRevision: 1},
		{Key: []byte("future"), ProgressNotify: true, StartRevision: 4},
		{Key: []byte("not requested")},
	} {
		h.Create(1, r)
	}
	events := []*mvccpb.Event{{Kv: &mvccpb.KeyValue{Key: []byte("busy"), ModRevision: 3}}}
	out, err := h.Publish(3, events, nil)
	require.NoError(t, err)
	require.Len(t, out, 1)
	want := []WatchResponse{{Stream: 1, Watch: 0, Revision: 3}, {Stream: 1, Watch: 1, Revision: 3}}
	assert.Equal(t, want[:1], h.ProgressTick())
	assert.Equal(t, want, h.ProgressTick())
}
