package mvcc

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/test/harness/must"
)

// opsOf returns the operations of a transaction for some requests.
func opsOf(requests ...Message) (ops []*pb.RequestOp) {
	for _, m := range requests {
		op := &pb.RequestOp{}
		switch r := m.(type) {
		case *pb.RangeRequest:
			op.Request = &pb.RequestOp_RequestRange{RequestRange: r}
		case *pb.PutRequest:
			op.Request = &pb.RequestOp_RequestPut{RequestPut: r}
		case *pb.DeleteRangeRequest:
			op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}
		case *pb.TxnRequest:
			op.Request = &pb.RequestOp_RequestTxn{RequestTxn: r}
		}
		ops = append(ops, op)
	}
	return ops
}

// compareOf compares a field of a key with n. A value is compared with the digits of n.
func compareOf(key string, t pb.Compare_CompareTarget, r pb.Compare_CompareResult, n int64,
) *pb.Compare {
	c := &pb.Compare{Key: []byte(key), Target: t, Result: r}
	switch t {
	case pb.Compare_VERSION:
		c.TargetUnion = &pb.Compare_Version{Version: n}
	case pb.Compare_CREATE:
		c.TargetUnion = &pb.Compare_CreateRevision{CreateRevision: n}
	case pb.Compare_MOD:
		c.TargetUnion = &pb.Compare_ModRevision{ModRevision: n}
	case pb.Compare_LEASE:
		c.TargetUnion = &pb.Compare_Lease{Lease: n}
	case pb.Compare_VALUE:
		c.TargetUnion = &pb.Compare_Value{Value: fmt.Append(nil, n)}
	}
	return c
}

// newLockStore returns a Store at revision 6, in which "gone" is deleted, and the only key.
func newLockStore(t *testing.T) (*testStore, *mvccpb.KeyValue) {
	s := newTestStore(t, Options{})
	s.do(&pb.LeaseGrantRequest{ID: 7, TTL: 60}, nil)
	s.do(put("gone", "1", 7), nil)
	s.do(&pb.DeleteRangeRequest{Key: []byte("gone")}, nil)
	for _, value := range []string{"1", "2", "5"} {
		s.do(put("lock", value, 7), nil)
	}
	s.store()
	return s, &mvccpb.KeyValue{
		Key:            []byte("lock"),
		Value:          []byte("5"),
		CreateRevision: 4,
		ModRevision:    6,
		Version:        3,
		Lease:          7,
	}
}

// requireBranch checks which branch some compares choose, in a read and in a write.
func (s *testStore) requireBranch(want bool, compares ...*pb.Compare) {
	s.t.Helper()
	r := &pb.TxnRequest{Compare: compares, Success: gets(1), Failure: gets(2)}
	read := must.Get(must.Get(s.StartReadTxn(r))(s.t).Finish())(s.t)
	require.Equal(s.t, want, read.Succeeded, "%v", compares)
	require.Equal(s.t, want, len(read.Responses) == 1, "%v", compares)
	require.Equal(s.t, read, s.do(r, nil), "%v", compares)
}

// Locks, elections and optimistic updates all rely on compares.
func TestEveryCompare(t *testing.T) {
	s, _ := newLockStore(t)
	for target, actual := range map[pb.Compare_CompareTarget]int64{
		pb.Compare_VERSION: 3,
		pb.Compare_CREATE:  4,
		pb.Compare_VALUE:   5,
		pb.Compare_MOD:     6,
		pb.Compare_LEASE:   7,
	} {
		for excess := int64(-1); excess <= 1; excess++ {
			for result, want := range map[pb.Compare_CompareResult]bool{
				pb.Compare_EQUAL:     excess == 0,
				pb.Compare_NOT_EQUAL: excess != 0,
				pb.Compare_GREATER:   excess > 0,
				pb.Compare_LESS:      excess < 0,
			} {
				s.requireBranch(want, compareOf("lock", target, result, actual-excess))
				// A missing key has zeros, and no value.
				want = want && target != pb.Compare_VALUE
				s.requireBranch(want, compareOf("gone", target, result, -excess))
				s.requireBranch(want, compareOf("never", target, result, -excess))
			}
		}
	}
}

func TestAllComparesMustHoldForAllTheirKeys(t *testing.T) {
	s, _ := newLockStore(t)
	for i := range 2 * maxNodeKeys {
		s.do(put(string(numberedKey(i)), "1", 0), nil)
	}
	all := compareOf("0", pb.Compare_VALUE, pb.Compare_EQUAL, 1)
	all.RangeEnd = []byte("h")
	held := compareOf("lock", pb.Compare_LEASE, pb.Compare_EQUAL, 7)
	s.requireBranch(true, all, held)
	for _, i := range []int{0, maxNodeKeys, 2*maxNodeKeys - 1} {
		s.do(put(string(numberedKey(i)), "2", 0), nil)
		s.requireBranch(false, all, held)
		s.requireBranch(false, held, all)
		s.do(&pb.DeleteRangeRequest{Key: numberedKey(i)}, nil)
		s.requireBranch(true, held, all)
	}
}

// Compares see the state before the transaction, and ranges see its earlier operations. A member
// without the client must get the same state and events.
func TestNestedTransaction(t *testing.T) {
	s, lock := newLockStore(t)
	get := &pb.RangeRequest{Key: []byte("lock")}
	unchanged := []*pb.Compare{compareOf("lock", pb.Compare_MOD, pb.Compare_EQUAL, 6)}
	free := []*pb.Compare{compareOf("lock", pb.Compare_CREATE, pb.Compare_EQUAL, 0)}
	r := &pb.TxnRequest{Success: opsOf(
		get,
		&pb.DeleteRangeRequest{Key: get.Key, PrevKv: true},
		&pb.TxnRequest{Compare: unchanged, Success: opsOf(get), Failure: opsOf(put("x", "", 9))},
		&pb.TxnRequest{Compare: free, Failure: opsOf(put("z", "", 7))},
		&pb.RangeRequest{Key: get.Key, Revision: 6},
	)}
	result := mustApply(t, s.Store, r)
	require.NoError(t, result.Err)
	at := func(rev int64) *pb.ResponseHeader { return &pb.ResponseHeader{Revision: rev} }
	response, kvs := result.Response.(*pb.TxnResponse), []*mvccpb.KeyValue{lock}
	got := response.Responses
	require.Len(t, got, 5)
	assert.Equal(t, at(7), response.Header)
	assert.Equal(t, &pb.RangeResponse{Header: at(6), Kvs: kvs, Count: 1}, got[0].GetResponseRange())
	assert.Equal(t, &pb.DeleteRangeResponse{Header: at(7), Deleted: 1, PrevKvs: kvs},
		got[1].GetResponseDeleteRange())
	first, second := got[2].GetResponseTxn(), got[3].GetResponseTxn()
	assert.Equal(t, []bool{true, false}, []bool{first.Succeeded, second.Succeeded})
	assert.Empty(t, first.Responses[0].GetResponseRange().Kvs)
	assert.Equal(t, &pb.PutResponse{Header: at(7)}, second.Responses[0].GetResponsePut())
	assert.Equal(t, &pb.RangeResponse{Header: at(7), Kvs: kvs, Count: 1}, got[4].GetResponseRange())
	assert.Equal(t, []string{"z"}, s.LeaseKeys(7))

	member, _ := newLockStore(t)
	replayed := must.Get(member.Replay(s.Applied(), encode(t, r)))(t)
	assert.Equal(t, result.Events, replayed.Events)
	assert.Equal(t, s.Digest(), member.Digest())
}

func TestRefusedWriteChangesNothing(t *testing.T) {
	s, _ := newLockStore(t)
	s.do(&pb.CompactionRequest{Revision: 5}, nil)
	before := s.Digest()
	for r, want := range map[Message]error{
		put("lock", "", 9): ErrLeaseNotFound,
		&pb.PutRequest{Key: []byte("gone"), IgnoreValue: true}:  ErrKeyNotFound,
		&pb.PutRequest{Key: []byte("never"), IgnoreLease: true}: ErrKeyNotFound,
		&pb.RangeRequest{Key: []byte("lock"), Revision: 4}:      ErrCompacted,
		&pb.RangeRequest{Key: []byte("lock"), Revision: 7}:      ErrFutureRev,
	} {
		alone := &pb.TxnRequest{Success: opsOf(r)}
		if ReadOnly(alone) {
			_, err := s.StartReadTxn(alone)
			assert.Equal(t, want, err, "%v", r)
		} else {
			s.do(r, want)
		}
		s.do(&pb.TxnRequest{Success: opsOf(put("new", "", 0), r)}, want)
		nested := &pb.TxnRequest{Success: opsOf(put("new", "", 0), &pb.TxnRequest{}, alone)}
		assert.Equal(t, want, must.Get(s.Replay(s.Applied()+1, encode(t, nested)))(t).Err)
		require.Equal(t, before, s.Digest(), "%v", r)
	}
	oldest := &pb.RangeRequest{Key: []byte("lock"), Revision: 5}
	s.do(&pb.TxnRequest{Success: opsOf(put("new", "", 0), oldest)}, nil)
}

func TestPutKeepsValueOrLease(t *testing.T) {
	key, value := []byte("lock"), []byte("6")
	for _, c := range []struct {
		request pb.PutRequest
		value   string
		lease   int64
	}{
		{pb.PutRequest{Key: key, Value: value}, "6", 0},
		{pb.PutRequest{Key: key, Value: value, IgnoreLease: true}, "6", 7},
		{pb.PutRequest{Key: key, IgnoreValue: true, PrevKv: true}, "5", 0},
	} {
		s, want := newLockStore(t)
		response := &pb.PutResponse{Header: &pb.ResponseHeader{Revision: 7}}
		if c.request.PrevKv {
			response.PrevKv = new(*want)
		}
		assert.Equal(t, response, s.do(&c.request, nil))
		want.Value, want.Lease, want.ModRevision, want.Version = []byte(c.value), c.lease, 7, 4
		assert.Equal(t, want, must.Get(s.Range(&pb.RangeRequest{Key: key}))(t).Kvs[0])
		created := s.do(&pb.PutRequest{Key: []byte("gone"), PrevKv: true}, nil)
		assert.Nil(t, created.(*pb.PutResponse).PrevKv)
	}
}

// A write that counts as read-only is never logged, and a serializable read may be stale.
func TestWhichTransactionsBypassTheLog(t *testing.T) {
	local := &pb.RangeRequest{Serializable: true}
	for r, want := range map[Message][2]bool{
		local:                    {true, true},
		&pb.RangeRequest{}:       {true, false},
		&pb.PutRequest{}:         {},
		&pb.DeleteRangeRequest{}: {},
		&pb.TxnRequest{}:         {},
	} {
		ops := opsOf(local, r)
		for _, txn := range []*pb.TxnRequest{{Success: ops}, {Failure: ops}} {
			assert.Equal(t, want, [2]bool{ReadOnly(txn), Serializable(txn)}, "%v", txn)
		}
	}
}
