package mvcc

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/test/harness/must"
)

func TestOnlyReturnedValuesAreRead(t *testing.T) {
	const up, down = pb.RangeRequest_ASCEND, pb.RangeRequest_DESCEND
	const create, mod = pb.RangeRequest_CREATE, pb.RangeRequest_MOD
	storage := &faultyStorage{Memory: storeWithValues(t, Options{}, 100, 10).mem}
	s := must.Get(Open(storage, Options{}))(t)
	for name, r := range map[string]pb.RangeRequest{
		"holder":           {Limit: 1, SortTarget: create, SortOrder: up},
		"previous waiter":  {Limit: 1, SortTarget: create, SortOrder: down, MaxCreateRevision: 50},
		"last changed":     {Limit: 5, SortTarget: mod, SortOrder: down},
		"equal versions":   {Limit: 1, SortTarget: pb.RangeRequest_VERSION, SortOrder: up},
		"last key":         {Limit: 1, SortOrder: down},
		"changed since":    {MinModRevision: 99},
		"earlier revision": {Limit: 1, SortTarget: create, SortOrder: down, Revision: 60},
	} {
		r.Key, r.RangeEnd, storage.left = []byte("k"), []byte("l"), math.MaxInt
		got := must.Get(s.Range(&r))(t)
		assert.NotEmpty(t, got.Kvs, name)
		assert.Equal(t, len(got.Kvs), math.MaxInt-storage.left, "reads for %s", name)
	}
}

// sortAll answers a request as etcd does: it reads all keys, and then filters, sorts and cuts them.
func sortAll(t *testing.T, s *Store, r *pb.RangeRequest) *pb.RangeResponse {
	all := &pb.RangeRequest{Key: r.Key, RangeEnd: r.RangeEnd, Revision: r.Revision}
	resp := must.Get(s.Range(all))(t)
	kvs := slices.DeleteFunc(resp.Kvs, func(kv *mvccpb.KeyValue) bool { return !matches(r, kv) })
	return (&Read{request: r, revision: s.Revision(), count: resp.Count}).response(kvs)
}

// Transactions give many keys the same revision. An earlier revision has replaced and deleted keys.
// Each answer is first interrupted, as by a lack of memory.
func TestRanksGiveTheOrderOfAFullSort(t *testing.T) {
	s, g := newTestStore(t, Options{}), rand.New(rand.NewPCG(1, 4))
	for i := range 40 {
		txn := &pb.TxnRequest{}
		for _, key := range g.Perm(80)[:1+g.IntN(2)*g.IntN(20)] {
			txn.Success = append(txn.Success, opsOf(put(fmt.Sprint(key), fmt.Sprint(i), 0))...)
		}
		s.do(txn, nil)
		s.do(&pb.DeleteRangeRequest{Key: fmt.Append(nil, g.IntN(80))}, nil)
		if i == 30 {
			s.store()
		}
	}
	someRevision := func(oneIn int) int64 {
		if g.IntN(oneIn) > 0 {
			return 0
		}
		return 1 + g.Int64N(s.Revision())
	}
	for range 1000 {
		r := &pb.RangeRequest{
			Key:               []byte{0},
			RangeEnd:          []byte{0},
			Revision:          someRevision(2),
			Limit:             []int64{0, 1, 1, 2, 20, 100}[g.IntN(6)],
			SortTarget:        pb.RangeRequest_SortTarget(g.IntN(4)),
			SortOrder:         pb.RangeRequest_SortOrder(1 + g.IntN(2)),
			KeysOnly:          g.IntN(4) == 0,
			MinModRevision:    someRevision(5),
			MaxModRevision:    someRevision(5),
			MinCreateRevision: someRevision(5),
			MaxCreateRevision: someRevision(5),
		}
		read, failAt := must.Get(s.StartRange(r))(t), &faultyStorage{left: 1 + g.IntN(3)}
		got, err := read.Answer(failAt.grow)
		if err != nil {
			require.ErrorIs(t, err, errDisk)
			got = must.Get(read.Answer(unlimited))(t)
		}
		read.Close()
		require.Equal(t, sortAll(t, s.Store, r).String(), got.String(), "%v", r)
	}
}

func TestRankedResponseAsksForItsMemory(t *testing.T) {
	s := storeWithValues(t, Options{}, 100, 1000)
	last := pb.RangeRequest{Limit: 2, SortOrder: pb.RangeRequest_DESCEND}
	result, values, err := s.StartApply(s.Applied()+1, encode(t, writeAndGet(last)))
	require.NoError(t, err)
	defer values.Close()
	assert.EqualValues(t, 100*24+2*returnedKeyBytes, values.memory)
	reserved := 0
	require.NoError(t, values.Fill(func(size int) error { reserved += size; return nil }))
	assert.InDelta(t, result.Response.(*pb.TxnResponse).Size(), reserved, 100, "bytes")
}

// A filtered range takes memory and time for all its keys, even if it rejects them.
func TestTransactionCountsRejectedKeys(t *testing.T) {
	s := storeWithValues(t, Options{MaxResponse: 20_000}, 100, 0)
	txn := writeAndGet(slices.Repeat([]pb.RangeRequest{{MinModRevision: 1000}}, 100)...)
	_, values, err := s.StartApply(s.Applied()+1, encode(t, txn))
	require.NoError(t, err)
	defer values.Close()
	assert.Len(t, values.reads, 20_000/(100*24)+1)
	require.ErrorIs(t, values.Fill(unlimited), errTooManyKeys)
}

// As in etcd, a sort target without an order sorts only the keys up to one beyond the limit.
func TestSortTargetWithoutAnOrderSortsOnlyTheFirstKeys(t *testing.T) {
	s := newShuffledStore(t, Options{})
	r := pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z"), Limit: 1}
	r.SortTarget = pb.RangeRequest_MOD
	assert.Equal(t, "a", string(must.Get(s.Range(&r))(t).Kvs[0].Key))
}

func TestRankedAnswerCanBeStopped(t *testing.T) {
	s := newShuffledStore(t, Options{})
	// The current revision has all ranks in the index. An earlier one reads replaced versions.
	for _, revision := range []int64{0, 20} {
		r := pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("z"), Limit: 1, Revision: revision}
		r.SortTarget, r.SortOrder = pb.RangeRequest_MOD, pb.RangeRequest_DESCEND
		read := must.Get(s.StartRange(&r))(t)
		_, err := read.Answer(func(size int) error {
			if (size == 0) == (revision != 0) {
				return errDisk
			}
			return nil
		})
		read.Close()
		assert.ErrorIs(t, err, errDisk, "revision %d", revision)
	}
}
