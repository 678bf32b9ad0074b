package mvcc

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func unlimited(int) error { return nil }

var errOverLimit = errors.New("over the limit")

// growUpTo returns a function for Fill that allows a number of bytes.
func growUpTo(left int) func(int) error {
	return func(size int) error {
		left -= size
		if left < 0 {
			return errOverLimit
		}
		return nil
	}
}

// storeWithValues returns a Store with the keys k000, k001 and so on. Their values are in another
// order.
func storeWithValues(t *testing.T, o Options, keys, size int) *testStore {
	s := newTestStore(t, o)
	for i := range keys {
		value := fmt.Sprintf("%03d", i*7%keys) + strings.Repeat("v", size)
		s.do(put(fmt.Sprintf("k%03d", i), value, 0), nil)
	}
	s.store()
	return s
}

// writeAndGet returns a transaction with a put, followed by ranges of all keys that begin with k.
func writeAndGet(ranges ...pb.RangeRequest) *pb.TxnRequest {
	write := &pb.RequestOp_RequestPut{RequestPut: put("a", "b", 0)}
	txn := &pb.TxnRequest{Success: []*pb.RequestOp{{Request: write}}}
	for _, r := range ranges {
		r.Key, r.RangeEnd = []byte("k"), []byte("l")
		get := &pb.RequestOp_RequestRange{RequestRange: &r}
		txn.Success = append(txn.Success, &pb.RequestOp{Request: get})
	}
	return txn
}

func TestSmallResponseOfLargeRangeFits(t *testing.T) {
	const limit, up, down = 20_000, pb.RangeRequest_ASCEND, pb.RangeRequest_DESCEND
	for name, r := range map[string]pb.RangeRequest{
		"first":            {Limit: 2},
		"last":             {Limit: 2, SortOrder: down},
		"first created":    {Limit: 1, SortOrder: up, SortTarget: pb.RangeRequest_CREATE},
		"greatest value":   {Limit: 3, SortOrder: down, SortTarget: pb.RangeRequest_VALUE},
		"keys by value":    {Limit: 3, KeysOnly: true, SortOrder: up, SortTarget: pb.RangeRequest_VALUE},
		"filtered":         {MinModRevision: 99},
		"filtered and cut": {MinModRevision: 9, Limit: 2},
		"keys":             {KeysOnly: true},
		"count":            {CountOnly: true},
	} {
		t.Run(name, func(t *testing.T) {
			txn := writeAndGet(r, r)
			want := storeWithValues(t, Options{}, 100, 1000).do(txn, nil)
			s := storeWithValues(t, Options{MaxResponse: limit}, 100, 1000)
			result, values, err := s.StartApply(s.Applied()+1, encode(t, txn))
			require.NoError(t, err)
			defer values.Close()
			require.NoError(t, values.Fill(growUpTo(limit)))
			assert.Equal(t, want, result.Response)
		})
	}
}

func TestLargeResponseFailsBeforeItIsRead(t *testing.T) {
	s := storeWithValues(t, Options{}, 100, 1000)
	result, values, err := s.StartApply(s.Applied()+1, encode(t, writeAndGet(pb.RangeRequest{})))
	require.NoError(t, err)
	defer values.Close()
	allocations := testing.AllocsPerRun(1, func() { err = values.Fill(growUpTo(99_000)) })
	require.ErrorIs(t, err, errOverLimit)
	assert.Less(t, allocations, 5.0)

	reserved := 0
	require.NoError(t, values.Fill(func(size int) error { reserved += size; return nil }))
	response := result.Response.(*pb.TxnResponse)
	assert.Len(t, response.Responses[1].GetResponseRange().Kvs, 100, "at the second attempt")
	assert.InDelta(t, response.Size(), reserved, 1000, "bytes")
}

func TestTransactionSelectsLimitedKeys(t *testing.T) {
	s := storeWithValues(t, Options{MaxResponse: 20_000}, 100, 0)
	txn := writeAndGet(slices.Repeat([]pb.RangeRequest{{KeysOnly: true}}, 100)...)
	result, values, err := s.StartApply(s.Applied()+1, encode(t, txn))
	require.NoError(t, err)
	defer values.Close()
	assert.Len(t, result.Events, 1, "the write takes effect")
	assert.Len(t, values.reads, 2)
	require.ErrorIs(t, values.Fill(unlimited), errTooManyKeys)

	read, err := s.StartReadTxn(&pb.TxnRequest{Success: txn.Success[1:]})
	require.NoError(t, err)
	assert.Len(t, read.list.reads, 2)
	_, err = read.Finish()
	require.ErrorIs(t, err, errTooManyKeys)
}
