package mvcc

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// historyModel has all events of each key, and never forgets one.
type historyModel map[string][]*mvccpb.Event

// at returns the keys of a range as they were at a revision.
func (m historyModel) at(from, to string, rev int64) (kvs []*mvccpb.KeyValue) {
	for _, key := range slices.Sorted(maps.Keys(m)) {
		var last *mvccpb.Event
		for _, e := range m[key] {
			if e.Kv.ModRevision <= rev {
				last = e
			}
		}
		if last != nil && last.Type == mvccpb.PUT && from <= key && key < to {
			kvs = append(kvs, new(*last.Kv))
		}
	}
	return kvs
}

// records returns how many changes remain after a compaction.
func (m historyModel) records(compacted int64) (n int) {
	for _, events := range m {
		first := 0
		for i, e := range events {
			rev, deleted := e.Kv.ModRevision, e.Type == mvccpb.DELETE
			if rev > compacted {
				break
			}
			first = i
			if deleted && rev == compacted {
				break
			}
			if deleted {
				first++
			}
		}
		n += len(events) - first
	}
	return n
}

func randomWrite(g *rand.Rand, keys int) *pb.TxnRequest {
	key := numberedKey(g.IntN(keys))
	putOp := func(key []byte) *pb.RequestOp {
		r := put(string(key), fmt.Sprint(g.Int()), g.Int64N(3)-1)
		return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: r}}
	}
	deleteOp := func(key, end []byte) *pb.RequestOp {
		r := &pb.DeleteRangeRequest{Key: key, RangeEnd: end}
		return &pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r}}
	}
	switch g.IntN(12) {
	case 0:
		return &pb.TxnRequest{Success: []*pb.RequestOp{deleteOp(key, nil)}}
	case 1: // several changes of one key in one revision
		key = numberedKey(keys - g.IntN(3))
		ops := []*pb.RequestOp{deleteOp(key, []byte{0}), putOp(key), deleteOp(key, []byte{0})}
		return &pb.TxnRequest{Success: ops[g.IntN(2) : 2+g.IntN(2)]}
	}
	return &pb.TxnRequest{Success: []*pb.RequestOp{putOp(key)}}
}

// TestAgainstModel applies random writes, compactions and restarts. It compares ranges, the keys of
// leases, and the records that a compaction leaves.
func TestAgainstModel(t *testing.T) {
	for _, keys := range []int{5, 4 * maxNodeKeys} {
		g := rand.New(rand.NewPCG(5, uint64(keys)))
		s, model := newTestStore(t, Options{}), historyModel{}
		apply := func(m Message) {
			result, err := s.Apply(s.Applied()+1, encode(t, m))
			require.NoError(t, err)
			for _, e := range result.Events {
				model[string(e.Kv.Key)] = append(model[string(e.Kv.Key)], e)
			}
		}
		for range 150 {
			apply(&pb.LeaseGrantRequest{ID: 2*g.Int64N(2) - 1, TTL: 100})
			for range keys / 4 {
				apply(randomWrite(g, keys))
			}
			switch digest := s.Digest(); g.IntN(10) {
			case 0:
				apply(&pb.LeaseRevokeRequest{ID: 2*g.Int64N(2) - 1})
			case 1, 2, 3:
				apply(&pb.CompactionRequest{Revision: s.Revision() - g.Int64N(int64(keys))/2})
			case 4, 5:
				s.store()
				s.open()
				require.Equal(t, digest, s.Digest(), "the digest has changed")
			}
			s.CompactStep(g.IntN(2 * keys))
			oldest := max(1, s.Compacted())
			from, to := numberedKey(g.IntN(keys/2)), numberedKey(g.IntN(2*keys))
			compareWithModel(t, s, model, from, to, oldest+g.Int64N(s.Revision()-oldest+1))
			compareRecords(t, s, model)
		}
	}
}

func compareWithModel(t *testing.T, s *testStore, m historyModel, from, to []byte, rev int64) {
	t.Helper()
	want := m.at(string(from), string(to), rev)
	for _, keysOnly := range []bool{false, true} {
		r := &pb.RangeRequest{Key: from, RangeEnd: to, Revision: rev, KeysOnly: keysOnly}
		got := encodedAnswer(t, s.Store, r)
		same := len(got.Kvs)+len(want) == 0 || reflect.DeepEqual(got.Kvs, want)
		if got.Count != int64(len(want)) || !same {
			t.Fatalf("%v: %d keys, count %d, want %d", r, len(got.Kvs), got.Count, len(want))
		}
		for _, kv := range want {
			kv.Value = nil
		}
	}
	leased := map[int64][]string{}
	for _, kv := range m.at("", "z", s.Revision()) {
		leased[kv.Lease] = append(leased[kv.Lease], string(kv.Key))
	}
	for _, id := range []int64{-1, 1} {
		if got := s.LeaseKeys(LeaseID(id)); !slices.Equal(got, leased[id]) {
			t.Fatalf("lease %d has %q, want %q", id, got, leased[id])
		}
	}
}

func compareRecords(t *testing.T, s *testStore, m historyModel) {
	t.Helper()
	if s.Compacting() {
		return
	}
	s.store()
	n := 0
	s.mem.View().Scan([]byte{prefixChange}, []byte{prefixChange + 1}, func(_, _ []byte) error {
		n++
		return nil
	})
	if want := m.records(s.Compacted()); n != want {
		t.Fatalf("%d records after the compaction of %d, want %d", n, s.Compacted(), want)
	}
}

// TestKeysOnlyWhileWriting changes the keys between the selection and the answer.
func TestKeysOnlyWhileWriting(t *testing.T) {
	s := newTestStore(t, Options{})
	for i := range 3 * maxNodeKeys {
		s.do(put(string(numberedKey(2*i)), "v", 0), nil)
	}
	s.store()
	r := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: true}
	want, _ := s.Range(r)
	read, err := s.StartRange(r)
	if err != nil || read.view != nil {
		t.Fatalf("error %v, view of the storage %v; want neither", err, read.view)
	}
	for i := range 6 * maxNodeKeys {
		s.do(put(string(numberedKey(i)), "w", 0), nil)
	}
	s.do(&pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}, nil)
	s.do(put("other", "", 0), nil)
	s.do(&pb.CompactionRequest{Revision: s.Revision()}, nil)
	for s.CompactStep(1000) {
	}
	got, err := read.Finish()
	require.NoError(t, err, "the answer has changed")
	assert.Equal(t, want, got, "the answer has changed")
}

// TestCompactFewOfMany checks that a compaction does not look at keys that stay.
func TestCompactFewOfMany(t *testing.T) {
	s := newTestStore(t, Options{})
	for i := range 1001 {
		s.do(put(string(numberedKey(i%1000)), "", 0), nil)
	}
	s.do(&pb.CompactionRequest{Revision: s.Revision()}, nil)
	assert.False(t, s.CompactStep(1), "one step is not enough for one replaced version")
}
