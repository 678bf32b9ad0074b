package mvcc

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func putOp(key string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key)}}}
}

func delOp(key, end string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte(end)}}}
}

func getOp(key string) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte(key)}}}
}

func txnOp(then, otherwise []*pb.RequestOp) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: &pb.TxnRequest{Success: then, Failure: otherwise}}}
}

func gets(n int, more ...*pb.RequestOp) (list []*pb.RequestOp) {
	for range n {
		list = append(list, getOp("a"))
	}
	return append(list, more...)
}

func TestCheck(t *testing.T) {
	type ops = []*pb.RequestOp
	once, twice := ops{putOp("a")}, ops{putOp("a"), putOp("a")}
	txn := func(list ...*pb.RequestOp) Message { return &pb.TxnRequest{Success: list} }
	for name, c := range map[string]struct {
		request Message
		want    error
	}{
		"put without key":             {&pb.PutRequest{}, ErrEmptyKey},
		"put with value to ignore":    {&pb.PutRequest{Key: []byte("a"), Value: []byte("b"), IgnoreValue: true}, ErrValueProvided},
		"put with lease to ignore":    {&pb.PutRequest{Key: []byte("a"), Lease: 1, IgnoreLease: true}, ErrLeaseProvided},
		"range without key":           {&pb.RangeRequest{}, ErrEmptyKey},
		"range in no order":           {&pb.RangeRequest{Key: []byte("a"), SortOrder: 3}, ErrInvalidSort},
		"range by nothing":            {&pb.RangeRequest{Key: []byte("a"), SortTarget: 5}, ErrInvalidSort},
		"delete without key":          {&pb.DeleteRangeRequest{}, ErrEmptyKey},
		"compare without key":         {&pb.TxnRequest{Compare: []*pb.Compare{{}}}, ErrEmptyKey},
		"nothing in an operation":     {txn(&pb.RequestOp{}), ErrKeyNotFound},
		"put without key in a txn":    {txn(putOp("")), ErrEmptyKey},
		"delete without key in a txn": {txn(delOp("", "")), ErrEmptyKey},
		"128 operations":              {txn(gets(128)...), nil},
		"129 operations":              {txn(gets(129)...), ErrTooManyOps},
		"129 compares":                {&pb.TxnRequest{Compare: make([]*pb.Compare, 129)}, ErrTooManyOps},
		"28 and 100 nested":           {txn(gets(27, txnOp(gets(100), nil))...), nil},
		"29 and 100 nested":           {txn(gets(28, txnOp(gets(100), nil))...), ErrTooManyOps},
		"put twice":                   {txn(putOp("a"), putOp("a")), ErrDuplicateKey},
		"put twice, apart":            {txn(putOp("a"), putOp("b"), putOp("a")), ErrDuplicateKey},
		"twice in then":               {txn(txnOp(twice, nil)), ErrDuplicateKey},
		"twice in else":               {txn(txnOp(nil, twice)), ErrDuplicateKey},
		"in two thens":                {txn(txnOp(once, nil), txnOp(once, nil)), ErrDuplicateKey},
		"put where a delete starts":   {txn(putOp("a"), delOp("a", "c")), ErrDuplicateKey},
		"put in both branches":        {&pb.TxnRequest{Success: ops{putOp("a")}, Failure: ops{putOp("a")}}, nil},
		"put and delete":              {txn(putOp("a"), delOp("a", "")), ErrDuplicateKey},
		"put and delete around it":    {txn(putOp("b"), delOp("a", "c")), ErrDuplicateKey},
		"put and delete beside it":    {txn(putOp("c"), delOp("a", "c")), nil},
		"put and delete from here on": {txn(putOp("c"), delOp("a", "\x00")), nil},
		"delete twice":                {txn(delOp("a", "c"), delOp("b", "d")), nil},
		"put outside and nested":      {txn(putOp("a"), txnOp(nil, ops{putOp("a")})), ErrDuplicateKey},
		"put in two nested":           {txn(txnOp(ops{putOp("a")}, nil), txnOp(nil, ops{putOp("a")})), ErrDuplicateKey},
		"put in then and else":        {txn(txnOp(ops{putOp("a")}, ops{putOp("a")})), nil},
		"delete outside, put nested":  {txn(delOp("a", ""), txnOp(ops{putOp("a")}, nil)), ErrDuplicateKey},
		"put outside, delete nested":  {txn(putOp("a"), txnOp(nil, ops{delOp("a", "")})), ErrDuplicateKey},
		"delete nested, then put":     {txn(txnOp(ops{delOp("a", "")}, nil), txnOp(ops{putOp("a")}, nil)), ErrDuplicateKey},
		"put nested, then delete":     {txn(txnOp(ops{putOp("a")}, nil), txnOp(ops{delOp("a", "")}, nil)), nil},
	} {
		if got := Check(c.request, MaxTxnOps); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// TestCheckDepth checks that transactions cannot be nested too deeply for the stack, whatever
// number of operations is allowed.
func TestCheckDepth(t *testing.T) {
	op := getOp("a")
	for range maxNesting + 2 {
		op = txnOp([]*pb.RequestOp{op}, nil)
	}
	if got := Check(&pb.TxnRequest{Success: []*pb.RequestOp{op}}, 1<<30); got != ErrTooManyOps {
		t.Errorf("got %v, want ErrTooManyOps", got)
	}
}

// TestPutAfterDeleteFromKey applies a transaction that etcd's check accepts but that makes etcd
// itself crash.
func TestPutAfterDeleteFromKey(t *testing.T) {
	m := newWatchModel(t, 0)
	m.apply(&pb.PutRequest{Key: []byte("b"), Value: []byte("1")})
	put := putOp("b")
	put.GetRequestPut().IgnoreValue = true
	m.apply(&pb.TxnRequest{Success: []*pb.RequestOp{delOp("a", "\x00"), put}})
	m.apply(&pb.CompactionRequest{Revision: 3})
	for m.store.CompactStep(1) {
	}
	batch := m.store.TakeBatch()
	m.mem.Commit(batch)
	s, err := Open(m.mem, Options{})
	require.NoError(t, err)
	got, err := s.Range(&pb.RangeRequest{Key: []byte("b")})
	require.NoError(t, err)
	require.Len(t, got.Kvs, 1)
	assert.EqualValues(t, 3, got.Kvs[0].CreateRevision)
	assert.EqualValues(t, 1, got.Kvs[0].Version)
	assert.Empty(t, got.Kvs[0].Value)
}
