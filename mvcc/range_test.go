package mvcc

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"zebu/test/harness/level"
)

func numberedKey(i int) []byte { return fmt.Appendf(nil, "%06d", i) }

// TestLargeRanges compares ranges over many leaves with reads of single keys, which use neither
// the counts of nodes nor scans.
func TestLargeRanges(t *testing.T) {
	level.NeedAll(t)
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
	n := len(s.index.keys.root.children)
	assert.GreaterOrEqual(t, n, 4, "leaves")
}

func compareRange(t *testing.T, s *Store, from, to int, rev int64) {
	t.Helper()
	var all, keysOnly []*mvccpb.KeyValue
	for i := from; i < to; i++ {
		one, err := s.Range(&pb.RangeRequest{Key: numberedKey(i), Revision: rev})
		require.NoError(t, err)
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
		require.NoError(t, err)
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
	require.NoError(t, err)
	defer read.Close()
	resp, kvs, err := read.AnswerEncoded(func(int) error { return nil })
	if err == nil {
		err = resp.Unmarshal(kvs)
	}
	require.NoError(t, err)
	return resp
}

// countingStorage counts the values that are read.
type countingStorage struct {
	*Memory
	gets    int // looked up one by one
	scanned int
}

type countingView struct {
	View
	storage *countingStorage
}

func (s *countingStorage) View() View { return UncheckedView{countingView{s.Memory.View(), s}} }

func (v countingView) Get(key []byte, use func([]byte) error) (bool, error) {
	v.storage.gets++
	return v.View.Get(key, use)
}

func (v countingView) Scan(from, to []byte, visit func(key, value []byte) error) error {
	return v.View.Scan(from, to, func(key, value []byte) error {
		v.storage.scanned++
		return visit(key, value)
	})
}

// startLongRead starts a read of 200 stored keys with 1 kB in each name.
func startLongRead(t *testing.T, keysOnly bool) (*Read, *countingStorage) {
	s := newTestStore(t, Options{})
	for i := range 200 {
		s.do(put(fmt.Sprintf("%01000d", i), "v", 0), nil)
	}
	s.store()
	storage := &countingStorage{Memory: s.mem}
	s.storage = storage
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: keysOnly}
	read, err := s.StartRange(all)
	require.NoError(t, err)
	t.Cleanup(read.Close)
	return read, storage
}

// TestLongAnswersCanBeStopped checks the time after grow has got the sizes of all keys.
func TestLongAnswersCanBeStopped(t *testing.T) {
	stop := errors.New("stop")
	grow := func(size int) error {
		if size == 0 {
			return stop
		}
		return nil
	}
	for _, keysOnly := range []bool{false, true} {
		read, _ := startLongRead(t, keysOnly)
		_, _, err := read.AnswerEncoded(grow)
		assert.ErrorIs(t, err, stop, "encoded, keys only %v", keysOnly)
	}
	read, _ := startLongRead(t, false)
	_, err := read.Answer(grow)
	assert.ErrorIs(t, err, stop)
}

func TestPartsReadValuesTogether(t *testing.T) {
	read, storage := startLongRead(t, false)
	want, err := read.Answer(func(int) error { return nil })
	require.NoError(t, err)
	var got []*mvccpb.KeyValue
	for last := false; !last; {
		room := 50 << 10
		var part *pb.RangeResponse
		part, last, err = read.Part(100, func(size int) bool {
			room -= size
			return room >= 0
		})
		if err != nil || len(part.Kvs) == 0 || part.Size() > 50<<10 {
			t.Fatalf("a part of %d bytes, error %v; want keys in at most 50 KiB", part.Size(), err)
		}
		got = append(got, part.Kvs...)
	}
	if !reflect.DeepEqual(got, want.Kvs) || storage.gets >= minScanChanges {
		t.Errorf("%d of %d keys, with %d single lookups; want all, with fewer than %d",
			len(got), len(want.Kvs), storage.gets, minScanChanges)
	}
}
