package mvcc

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// Two watches catch up with small and large revisions, from memory and from the storage.
func TestCatchUpCutsBetweenRevisions(t *testing.T) {
	for _, c := range []struct {
		name           string
		prevKV, recent bool
	}{{"stored", false, false}, {"prev_kv", true, false}, {"recent", true, true}} {
		t.Run(c.name, func(t *testing.T) {
			s := newTestStore(t, Options{})
			h := NewHub(s.Revision())
			h.limits.recentBytes *= 16
			sizes := []int{10, 10, 800_000, 800_000, 800_000, 10, 2_500_000, 900_000, 10, 10}
			for _, size := range sizes {
				txn := &pb.TxnRequest{Success: []*pb.RequestOp{putOp("a"), putOp("b")}}
				for _, op := range txn.Success {
					op.GetRequestPut().Value = []byte(strings.Repeat("v", size))
				}
				s.do(txn, nil)
				_, err := h.Publish(s.Revision(), s.pendingEvents(s.Revision()), s.Store)
				require.NoError(t, err)
			}
			if !c.recent {
				s.store()
				h = NewHub(s.Revision())
			}
			for id := range StreamID(2) {
				h.Create(id, &pb.WatchCreateRequest{
					Key:           []byte("a"),
					RangeEnd:      []byte("c"),
					StartRevision: 2,
					PrevKv:        c.prevKV,
				})
			}
			all := catchUpAll(t, h, s)
			next := int64(2)
			for i := 0; i < len(all); i += 2 {
				r := all[i]
				assert.Same(t, &r.Events[0], &all[i+1].Events[0], "shared events are adjacent")
				assert.Equal(t, bytesOf(r.Events), r.Bytes)
				require.Zero(t, len(r.Events)%2, "a revision is cut")
				if len(r.Events) > 2 {
					assert.LessOrEqual(t, r.Bytes, maxMessageBytes, "from revision %d", next)
				}
				require.Equal(t, next, r.Events[0].Kv.ModRevision)
				next += int64(len(r.Events) / 2)
			}
			assert.Equal(t, s.Revision()+1, next)
			assert.Less(t, len(all)/2, len(sizes), "small revisions share a response")
		})
	}
}

func catchUpAll(t *testing.T, h *Hub, s *testStore) (all []WatchResponse) {
	for h.Lagging() > 0 {
		out, round, err := h.StartCatchUp(s.Store)
		require.NoError(t, err)
		all = append(all, out...)
		if round != nil {
			require.NoError(t, round.Read(s.mem.View()))
			out, err = h.FinishCatchUp(round, s.Store)
			require.NoError(t, err)
			all = append(all, out...)
		}
	}
	return all
}
