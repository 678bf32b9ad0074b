package mvcc

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/test/harness/must"
)

// Before 3.5.16, etcd removes a deletion at the revision of a compaction. So imported data can have
// no change at that revision. A watch may still start there.
func TestWatchFromCompactionWithoutChange(t *testing.T) {
	const compacted = 3
	for later := range 2 {
		s := newTestStore(t, Options{})
		s.do(put("a", "", 0), nil)
		s.do(&pb.DeleteRangeRequest{Key: []byte("a")}, nil)
		s.do(&pb.CompactionRequest{Revision: compacted}, nil)
		for s.CompactStep(10) {
		}
		for range later {
			s.do(put("a", "", 0), nil)
		}
		s.store()
		s.mem.records.Delete(string(appendChangeKey(nil, Revision{Main: compacted}, true)))
		s.open()

		h := NewHub(s.Revision())
		h.Create(1, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: compacted})
		_, round, err := h.StartCatchUp(s.Store)
		require.NoError(t, err)
		require.NotNil(t, round)
		require.NoError(t, round.Read(s.mem.View()), "%d later changes", later)
		out, err := h.FinishCatchUp(round, s.Store)
		require.NoError(t, err, "%d later changes", later)
		require.Len(t, out, later, "%d later changes", later)
		assert.Zero(t, h.Lagging(), "%d later changes", later)
	}
}

// A watch must not get a part of a transaction whose other changes the storage has lost.
func TestCatchUpWithLostChanges(t *testing.T) {
	const last = 2 + maxRoundRevisions - 1 // the last revision of the first round
	for name, lost := range map[string][]Revision{
		"start of a transaction":  {{3, 0}},
		"inside a transaction":    {{3, 1}},
		"end of a transaction":    {{3, 1}, {3, 2}},
		"end of a round":          {{last, 2}},
		"from the end of a round": {{last, 2}, {last + 1, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestStore(t, Options{})
			txn := &pb.TxnRequest{Success: []*pb.RequestOp{putOp("a"), putOp("b"), putOp("c")}}
			for s.Revision() <= last {
				s.do(txn, nil)
			}
			s.store()
			for _, r := range lost {
				s.mem.records.Delete(string(appendChangeKey(nil, r, false)))
			}

			h := NewHub(s.Revision())
			h.Create(1, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 2})
			_, round, err := h.StartCatchUp(s.Store)
			require.NoError(t, err)
			require.NotNil(t, round)
			require.EqualValues(t, last, round.to)
			assert.ErrorIs(t, round.Read(s.mem.View()), ErrDamaged, "Read")
		})
	}
}

// Without a round, the server waits for the next write. So there must be one while watches that did
// not fit into the last round could catch up.
func TestCatchUpOfMoreWatchesThanARound(t *testing.T) {
	const watches = 3*maxRoundWatches + 1
	s := newTestStore(t, Options{})
	hub := NewHub(s.Revision())
	res := mustApply(t, s.Store, put("k", "value", 0))
	_, err := hub.Publish(res.Revision, res.Events, s.Store)
	require.NoError(t, err)
	s.store()
	for range watches {
		hub.Create(1, &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: res.Revision})
	}
	hub.Create(2, &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: res.Revision})
	hub.Block(2) // it must not hide the others
	responses := 0
	for {
		out, round, err := hub.StartCatchUp(s.Store)
		require.NoError(t, err)
		responses += len(out)
		if round == nil {
			break
		}
		require.NoError(t, round.Read(s.mem.View()))
		out, err = hub.FinishCatchUp(round, s.Store)
		require.NoError(t, err)
		responses += len(out)
	}
	if responses != watches || hub.Lagging() != 1 {
		t.Errorf("got %d responses, and %d watches lag; want %d and 1",
			responses, hub.Lagging(), watches)
	}
}

// A watch that does not read keeps what it has got, so a round must fit into the free memory.
func TestWatchesDivideTheMemoryOfARound(t *testing.T) {
	const puts, size, watches = 20, 50_000, 4
	for _, source := range []string{"recent", "pending", "stored"} {
		for room, want := range map[int64]int{0: 2, watches * 9 * size / 2: 5, 1 << 30: puts} {
			for _, prevKV := range []bool{false, true} {
				s := newTestStore(t, Options{})
				hub := NewHub(s.Revision())
				for range puts + watches {
					res := mustApply(t, s.Store, put("k", strings.Repeat("v", size), 0))
					must.Get(hub.Publish(res.Revision, res.Events, s.Store))(t)
				}
				if source != "recent" {
					hub = NewHub(s.Revision())
				}
				if source == "stored" {
					s.store()
				}
				for id := range StreamID(watches) { // the ranges differ, so each has its own backlog
					hub.Create(id, &pb.WatchCreateRequest{
						Key:           []byte("k"),
						RangeEnd:      []byte{'l', byte(id)},
						StartRevision: s.Revision() - puts + 1,
						PrevKv:        prevKV,
					})
				}
				hub.LimitPrevious(room)
				out := catchUpAll(t, hub, s)
				assert.Len(t, out[0].Events, want, "%s, room %d, prev_kv %t", source, room, prevKV)
				assert.Len(t, out, watches*puts/want)
			}
		}
	}
}

// Otherwise thousands of watches would catch up more slowly than their clients write.
func TestWatchesOfDifferentKeysLeaveEachOtherTheMemoryOfARound(t *testing.T) {
	const puts, size = 20, 50_000
	for _, tt := range []struct {
		room          int64
		keys, watches int
		want          int // the events of the first round
	}{
		{2 * puts * size, puts, 40, puts},
		{2 * puts * size, 1, 40, puts},
		{0, puts, 40, puts},
		{0, 1, 40, puts},
		{0, 1, 4, 6}, // each adds minRoundBytes
		{9 * size / 2, 1, 2, 5},
	} {
		for _, prevKV := range []bool{false, true} {
			s := newTestStore(t, Options{})
			for i := range 2 * puts {
				s.do(put(fmt.Sprint("k", i%tt.keys), strings.Repeat("v", size), 0), nil)
			}
			s.store()
			hub := NewHub(s.Revision())
			for i := range tt.watches {
				hub.Create(1, &pb.WatchCreateRequest{
					Key:           fmt.Append(nil, "k", i),
					StartRevision: s.Revision() - puts + 1,
					PrevKv:        prevKV,
				})
			}
			hub.LimitPrevious(tt.room)
			assert.Len(t, slices.Concat(revisionsOf(oneRound(t, hub, s))...), tt.want, "%+v", tt)
		}
	}
}

func TestWatchesTakeTurnsInSmallRounds(t *testing.T) {
	s := newTestStore(t, Options{})
	for range 3 {
		s.do(put("k", strings.Repeat("v", minRoundBytes), 0), nil)
	}
	s.store()
	hub := NewHub(s.Revision())
	hub.LimitPrevious(0)
	for id := range StreamID(maxRoundWatches + 1) {
		end := fmt.Append(nil, "l", id)
		hub.Create(id, &pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: end, StartRevision: 2})
	}
	require.Len(t, oneRound(t, hub, s), maxRoundWatches)
	assert.EqualValues(t, maxRoundWatches, oneRound(t, hub, s)[0].Stream)
}

// oneRound returns the responses of one round of catching up.
func oneRound(t *testing.T, hub *Hub, s *testStore) (out []WatchResponse) {
	for first := true; first || hub.unfinished != nil; first = false {
		_, round, err := hub.StartCatchUp(s.Store)
		require.NoError(t, err)
		require.NoError(t, round.Read(s.mem.View()))
		out = must.Get(hub.FinishCatchUp(round, s.Store))(t)
	}
	return out
}

func TestSmallRoundLimitsPreviousValues(t *testing.T) {
	r := newPreviousRig(t, 0)
	first := r.Revision() + 1
	for i := range 4 {
		r.delete(i, i+1)
	}
	r.hub = NewHub(r.Revision())
	r.hub.LimitPrevious(0)
	r.watch(1, rigKey(0), rigKey(24), first)
	r.catchUp()
	assert.Equal(t, rigKeys(0, 4), r.events[1])
	assert.Equal(t, 1, r.largest)
}

// A round would make it wait for the watches that are further behind.
func TestOneRecentRevisionNeedsNoRound(t *testing.T) {
	s := newTestStore(t, Options{})
	hub := NewHub(s.Revision())
	res := mustApply(t, s.Store, put("k", strings.Repeat("v", 2*minRoundBytes), 0))
	must.Get(hub.Publish(res.Revision, res.Events, s.Store))(t)
	hub.LimitPrevious(0)
	hub.Create(1, &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: res.Revision})
	out, _, err := hub.StartCatchUp(s.Store)
	require.NoError(t, err)
	assert.Len(t, out, 1)
}

func TestResponseKeepsOnlyItsOwnEventsInMemory(t *testing.T) {
	s := newTestStore(t, Options{})
	hub := NewHub(s.Revision())
	for id := range StreamID(2) {
		res := mustApply(t, s.Store, put("k", "v", 0))
		must.Get(hub.Publish(res.Revision, res.Events, s.Store))(t)
		hub.Create(id, &pb.WatchCreateRequest{Key: []byte("k"), StartRevision: res.Revision})
	}
	out, _, err := hub.StartCatchUp(s.Store)
	require.NoError(t, err)
	require.Len(t, out, 2, "short backlogs need no round")
	assert.NotSame(t, &out[0].Events[1], &out[1].Events[0])
}

// The watches of one round share its events, whether these come from memory or from the storage.
func TestWatchesShareTheEventsOfARound(t *testing.T) {
	for _, isRecent := range []bool{true, false} {
		s := newTestStore(t, Options{})
		hub, txn := NewHub(s.Revision()), &pb.TxnRequest{}
		for i := range 100 {
			put := &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: fmt.Append(nil, "k", i)}}
			txn.Success = append(txn.Success, &pb.RequestOp{Request: put})
		}
		res := mustApply(t, s.Store, txn)
		must.Get(hub.Publish(res.Revision, res.Events, s.Store))(t)
		if !isRecent {
			hub = NewHub(s.Revision())
		}
		for id := range StreamID(4) {
			end := fmt.Append(nil, "l", id)
			hub.Create(id, &pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: end, StartRevision: res.Revision})
		}
		hub.LimitEvents(300)
		out, round, err := hub.StartCatchUp(s.Store)
		require.NoError(t, err)
		if !isRecent {
			view := s.storage.View()
			require.NoError(t, round.Read(view))
			view.Close()
			out = must.Get(hub.FinishCatchUp(round, s.Store))(t)
			assert.Empty(t, hub.StreamsOverLimit(), "the next round has room for the others")
			hub.LimitEvents(0)
			assert.Len(t, hub.StreamsOverLimit(), 2)
		}
		assert.Len(t, out, 2, "recent: %t", isRecent)
	}
}

func TestPutAtReturnsOnlyThePutOfItsRevision(t *testing.T) {
	s := newTestStore(t, Options{})
	key, first := []byte("k"), mustApply(t, s.Store, put("k", "v", 0)).Revision
	mustApply(t, s.Store, &pb.DeleteRangeRequest{Key: key})
	mustApply(t, s.Store, put("k", "w", 0))
	mustApply(t, s.Store, put("other", "", 0))
	for rev, want := range map[int64]string{first - 1: "", first: "v", first + 1: "", first + 2: "w", first + 3: ""} {
		got := ""
		if kv := must.Get(s.PutAt(key, rev))(t); kv != nil {
			got = string(kv.Value)
		}
		assert.Equal(t, want, got, "revision %d", rev)
	}
}

// revisionsOf returns the revisions of the events in each response.
func revisionsOf(out []WatchResponse) (list [][]int64) {
	for _, r := range out {
		var revisions []int64
		for _, e := range r.Events {
			revisions = append(revisions, e.Kv.ModRevision)
		}
		list = append(list, revisions)
	}
	return list
}

func TestWatchesContinueAfterASnapshot(t *testing.T) {
	s, h := newTestStore(t, Options{}), NewHub(1)
	h.Create(1, &pb.WatchCreateRequest{Key: []byte("a")})
	seen := mustApply(t, s.Store, put("a", "", 0))
	require.Len(t, must.Get(h.Publish(seen.Revision, seen.Events, s))(t), 1)
	s.do(put("a", "", 0), nil)
	s.do(put("a", "", 0), nil)
	s.store()
	h.Reset(s.Revision())
	assert.Empty(t, h.Progress(1))
	assert.Equal(t, [][]int64{{3, 4}}, revisionsOf(catchUpAll(t, h, s)))
	assert.Equal(t, []WatchResponse{{Stream: 1, Watch: NoWatch, Revision: 4}}, h.Progress(1))
}

// A round ends at a size limit, but never within a revision. A watch that is ahead of the round
// must not be set back.
func TestSmallRoundKeepsRevisionsWhole(t *testing.T) {
	s, value := newTestStore(t, Options{}), strings.Repeat("v", minRoundBytes)
	for range 3 {
		s.do(&pb.TxnRequest{Success: opsOf(put("a", value, 0), put("b", value, 0))}, nil)
	}
	s.store()
	h := NewHub(s.Revision())
	h.LimitPrevious(0)
	h.Create(1, &pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("c"), StartRevision: 2})
	h.Create(2, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 4})
	assert.ElementsMatch(t, [][]int64{{2, 2}, {3, 3}, {4, 4}, {4}}, revisionsOf(catchUpAll(t, h, s)))
}

// The history may have gaps if it is read after a compaction.
func TestWatchIsCancelledByACompactionDuringItsRound(t *testing.T) {
	s := newTestStore(t, Options{})
	for range 3 {
		s.do(put("a", "", 0), nil)
	}
	s.store()
	h := NewHub(s.Revision())
	h.Create(1, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 2, PrevKv: true})
	_, round, err := h.StartCatchUp(s.Store)
	require.NoError(t, err)
	require.NoError(t, round.Read(s.mem.View()))
	s.compactAll(4)
	assert.Empty(t, must.Get(h.FinishCatchUp(round, s.Store))(t))
	want := []WatchResponse{{Stream: 1, Canceled: true, CompactRevision: 4}}
	assert.Equal(t, want, catchUpAll(t, h, s))
}

// A client resumes at the revision of the compaction, so that must work. It gets no previous value
// there, however much of the compaction the member has done.
func TestWatchWithPreviousValuesStartsAtACompaction(t *testing.T) {
	s := newTestStore(t, Options{})
	s.do(put("a", "0", 0), nil)
	before := mustApply(t, s.Store, put("a", "1", 0)).Events[0]
	deletion := *mustApply(t, s.Store, &pb.DeleteRangeRequest{Key: []byte("a")}).Events[0]
	deletion.PrevKv = before.Kv
	s.do(&pb.CompactionRequest{Revision: 3}, nil)
	s.store()
	h := NewHub(s.Revision())
	h.Create(1, &pb.WatchCreateRequest{Key: []byte("a"), StartRevision: 3, PrevKv: true})
	out := catchUpAll(t, h, s)
	require.Len(t, out, 1)
	assert.Equal(t, []*mvccpb.Event{before, &deletion}, out[0].Events)
}
