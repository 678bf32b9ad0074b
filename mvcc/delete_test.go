package mvcc

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func TestDeferredValuesOutliveACompaction(t *testing.T) {
	s := newTestStore(t, Options{})
	s.do(put("a1", "stored", 0), nil)
	s.do(put("b1", "other", 0), nil)
	s.store()
	s.do(put("a2", "pending", 0), nil)
	txn := &pb.TxnRequest{}
	for _, prefix := range []byte("axb") {
		r := &pb.DeleteRangeRequest{Key: []byte{prefix}, RangeEnd: []byte{prefix + 1}, PrevKv: true}
		op := &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: op})
	}
	result, deferred, err := s.StartApply(s.Applied()+1, encode(t, txn))
	require.NoError(t, err)
	defer deferred.Close()
	values := func() (all [3][]string) {
		for i, r := range result.Response.(*pb.TxnResponse).Responses {
			for _, kv := range r.GetResponseDeleteRange().PrevKvs {
				all[i] = append(all[i], string(kv.Value))
			}
		}
		return all
	}
	s.do(&pb.CompactionRequest{Revision: result.Revision}, nil)
	for s.CompactStep(10) {
	}
	s.store()

	assert.Zero(t, values(), "before they are read")
	require.NoError(t, deferred.Fill(unlimited))
	assert.Equal(t, [3][]string{{"stored", "pending"}, nil, {"other"}}, values())
}

func TestWatchGetsAHugeDeletionBeforeItIsStored(t *testing.T) {
	const keys = 30
	s := newTestStore(t, Options{})
	for i := range keys {
		s.do(put(fmt.Sprintf("k%02d", i), fmt.Sprint(i), 0), nil)
	}
	s.store()
	h := NewHub(s.Revision())
	h.limits.previousBytes, h.limits.recentBytes = eventBytes, eventBytes
	h.Create(1, &pb.WatchCreateRequest{Key: []byte("k"), RangeEnd: []byte("l"), PrevKv: true})
	s.do(&pb.DeleteRangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}, nil)
	out, err := h.Publish(s.Revision(), s.pendingEvents(s.Revision()), s.Store)
	require.NoError(t, err)
	require.Empty(t, out, "responses of Publish")

	_, round, err := h.StartCatchUp(s.Store)
	require.NoError(t, err)
	require.NotNil(t, round, "round")
	require.NoError(t, round.Read(s.mem.View()))
	out, err = h.FinishCatchUp(round, s.Store)
	require.NoError(t, err)
	require.Len(t, out, 1)
	require.Len(t, out[0].Events, keys)
	for i, e := range out[0].Events {
		assert.Equal(t, fmt.Sprint(i), string(e.PrevKv.Value))
	}
	assert.Zero(t, h.Lagging(), "lagging watches")
}
