package mvcc

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

func numberedKey(i int) []byte { return fmt.Appendf(nil, "%06d", i) }

// TestLargeRanges compares ranges over many leaves with reads of single keys, which use neither
// the counts of nodes nor scans.
func TestLargeRanges(t *testing.T) {
	const keys = 24 * maxNodeKeys
	g := rand.New(rand.NewPCG(1, 2))
	s := newTestStore(t, Options{})
	s.do(&pb.LeaseGrantRequest{ID: 1, TTL: 100}, nil)
	for round := range 80 {
		first := g.IntN(keys)
		for range 300 {
			s.do(put(string(numberedKey(first+g.IntN(400))), fmt.Sprint(round), g.Int64N(2)), nil)
		}
		first = g.IntN(keys)
		s.do(&pb.DeleteRangeRequest{Key: numberedKey(first), RangeEnd: numberedKey(first + g.IntN(600))}, nil)
		switch g.IntN(12) {
		case 0, 1:
			s.do(&pb.CompactionRequest{Revision: s.Revision() - g.Int64N(100)}, nil)
		case 2:
			s.store()
			s.open()
		case 3, 4, 5, 6:
			s.store()
		}
		s.CompactStep(keys)
		oldest := max(1, s.Compacted())
		for _, rev := range []int64{0, oldest + g.Int64N(s.Revision()-oldest+1)} {
			first = g.IntN(keys / 2)
			compareRange(t, s.Store, first, first+g.IntN(keys), rev)
		}
	}
	if n := len(s.index.keys.root.children); n < 4 {
		t.Errorf("only %d leaves", n)
	}
}

func compareRange(t *testing.T, s *Store, from, to int, rev int64) {
	t.Helper()
	var all, keysOnly []*mvccpb.KeyValue
	for i := from; i < to; i++ {
		one, err := s.Range(&pb.RangeRequest{Key: numberedKey(i), Revision: rev})
		if err != nil {
			t.Fatal(err)
		}
		for _, kv := range one.Kvs {
			key := *kv
			key.Value = nil
			all, keysOnly = append(all, kv), append(keysOnly, &key)
		}
	}
	for r, want := range map[*pb.RangeRequest][]*mvccpb.KeyValue{
		{}:                all,
		{KeysOnly: true}:  keysOnly,
		{CountOnly: true}: nil,
		{Limit: 20}:       all[:min(20, len(all))],
		{Limit: 20, SortOrder: pb.RangeRequest_ASCEND}: all[:min(20, len(all))],
	} {
		r.Key, r.RangeEnd, r.Revision = numberedKey(from), numberedKey(to), rev
		got, err := s.Range(r)
		if err != nil {
			t.Fatal(err)
		}
		if got.Count != int64(len(all)) {
			t.Fatalf("%v: count %d, want %d", r, got.Count, len(all))
		}
		if len(got.Kvs)+len(want) > 0 && !reflect.DeepEqual(got.Kvs, want) {
			t.Fatalf("%v: the %d keys differ from the %d expected ones", r, len(got.Kvs), len(want))
		}
		if encoded := encodedAnswer(t, s, r); len(got.Kvs) > 0 && !reflect.DeepEqual(encoded, got) {
			t.Fatalf("%v: the encoded answer differs", r)
		}
	}
}

// encodedAnswer returns what a client decodes from the result of AnswerEncoded.
func encodedAnswer(t *testing.T, s *Store, r *pb.RangeRequest) *pb.RangeResponse {
	t.Helper()
	read, err := s.StartRange(r)
	if err != nil {
		t.Fatal(err)
	}
	defer read.Close()
	resp, kvs, err := read.AnswerEncoded(func(int) error { return nil })
	if err == nil {
		err = resp.Unmarshal(kvs)
	}
	if err != nil {
		t.Fatal(err)
	}
	return resp
}
