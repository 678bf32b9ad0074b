package mvcc

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// previousRig has 24 keys of 1 MiB, and watches with prev_kv, each on its own stream.
type previousRig struct {
	*testStore
	hub       *Hub
	events    map[StreamID][]string // the keys, each of which had its previous value
	cancelled map[StreamID]int64    // the revision at which the client can continue
	largest   int                   // the most previous values that one call has returned
}

func newPreviousRig(t *testing.T, maxResponse int64) *previousRig {
	s := storeWithValues(t, Options{MaxResponse: maxResponse}, 24, 1<<20)
	r := &previousRig{s, NewHub(s.Revision()), map[StreamID][]string{}, map[StreamID]int64{}, 0}
	r.hub.limits.previousBytes = 2 << 20
	return r
}

func rigKey(i int) []byte { return fmt.Appendf(nil, "k%03d", i) }

func rigKeys(from, to int) (keys []string) {
	for i := from; i < to; i++ {
		keys = append(keys, string(rigKey(i)))
	}
	return keys
}

func (r *previousRig) watch(id StreamID, key, end []byte, start int64) {
	r.hub.Create(id, &pb.WatchCreateRequest{Key: key, RangeEnd: end, StartRevision: start, PrevKv: true})
}

func (r *previousRig) delete(from, to int) (revision int64) {
	res := mustApply(r.t, r.Store, &pb.DeleteRangeRequest{Key: rigKey(from), RangeEnd: rigKey(to)})
	r.receive(r.hub.Publish(res.Revision, res.Events, r.Store))
	r.store()
	return res.Revision
}

func (r *previousRig) receive(out []WatchResponse, err error) {
	require.NoError(r.t, err)
	values := map[any]bool{}
	for _, response := range out {
		require.NotContains(r.t, r.cancelled, response.Stream, "a response after the cancellation")
		for _, e := range response.Events {
			require.Greater(r.t, len(e.PrevKv.Value), 1<<20)
			r.events[response.Stream] = append(r.events[response.Stream], string(e.Kv.Key))
			values[e.PrevKv] = true
		}
		if response.Canceled {
			assert.Contains(r.t, response.Reason, "previous values")
			r.cancelled[response.Stream] = response.CompactRevision
		}
	}
	r.largest = max(r.largest, len(values))
}

func (r *previousRig) catchUp() {
	for calls := 0; r.hub.Lagging() > 0; calls++ {
		require.Less(r.t, calls, 1000, "calls to catch up")
		out, round, err := r.hub.StartCatchUp(r.Store)
		r.receive(out, err)
		if round != nil {
			require.NoError(r.t, round.Read(r.mem.View()))
			r.receive(r.hub.FinishCatchUp(round, r.Store))
		}
	}
}

func TestPreviousValuesOfManyRevisionsComeInParts(t *testing.T) {
	r := newPreviousRig(t, 1)
	first := r.Revision() + 1
	for i := range 24 {
		r.delete(i, i+1)
	}
	r.watch(1, rigKey(0), rigKey(24), first)
	r.watch(2, rigKey(2), rigKey(20), first+5)
	r.catchUp()
	assert.Equal(t, map[StreamID][]string{1: rigKeys(0, 24), 2: rigKeys(5, 20)}, r.events)
	assert.Empty(t, r.cancelled)
	assert.LessOrEqual(t, r.largest, 5)
}

func TestPreviousValuesForManyWatchesComeInParts(t *testing.T) {
	r := newPreviousRig(t, 1)
	for i := range 24 {
		r.watch(StreamID(i), rigKey(i), nil, 0)
	}
	r.delete(0, 24)
	r.catchUp()
	for i := range 24 {
		assert.Equal(t, rigKeys(i, i+1), r.events[StreamID(i)])
	}
	assert.LessOrEqual(t, r.largest, 5)
}

func TestWatchIsCancelledAtARevisionThatIsTooLarge(t *testing.T) {
	r := newPreviousRig(t, 8<<20)
	first := r.delete(0, 1)
	large := r.delete(1, 23)
	r.delete(23, 24)
	r.watch(1, rigKey(0), rigKey(24), first)
	r.watch(2, rigKey(5), rigKey(12), first)
	r.watch(3, rigKey(0), rigKey(24), large+1)
	r.catchUp()
	want := map[StreamID][]string{1: rigKeys(0, 1), 2: rigKeys(5, 12), 3: rigKeys(23, 24)}
	assert.Equal(t, want, r.events)
	assert.Equal(t, map[StreamID]int64{1: large + 1}, r.cancelled)
	assert.Equal(t, 2, r.hub.Watches())
}

func TestPreviousValuesAreLimitedAcrossRevisions(t *testing.T) {
	r := newPreviousRig(t, 0)
	r.watch(1, rigKey(0), rigKey(24), 0)
	r.hub.LimitPrevious(3 << 20)
	for i := range 24 {
		r.delete(i, i+1)
	}
	assert.Equal(t, rigKeys(0, 3), r.events[1], "before catching up")
	r.catchUp()
	assert.Equal(t, rigKeys(0, 24), r.events[1])
}

func TestWatchIsCancelledIfItsPreviousValuesAreCompacted(t *testing.T) {
	r := newPreviousRig(t, 0)
	r.watch(1, rigKey(0), rigKey(24), 0)
	revision := r.delete(0, 24)
	r.do(&pb.CompactionRequest{Revision: revision}, nil)
	r.catchUp()
	assert.Empty(t, r.events)
	assert.Equal(t, map[StreamID]int64{1: revision}, r.cancelled)
}
