package mvcc

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/test/harness/must"
)

// The order of the keys of newShuffledStore by each field.
var keysBy = map[pb.RangeRequest_SortTarget]string{
	pb.RangeRequest_KEY:     "abcdefghi",
	pb.RangeRequest_CREATE:  "dgaiebhcf", // revisions 2 to 10
	pb.RangeRequest_VERSION: "hbfdicage",
	pb.RangeRequest_MOD:     "cieahdfbg", // revisions 47 to 55
	pb.RangeRequest_VALUE:   "fadhgcibe",
}

func newShuffledStore(t *testing.T, o Options) *testStore {
	s := newTestStore(t, o)
	write := func(key rune) {
		value := slices.Index([]rune(keysBy[pb.RangeRequest_VALUE]), key)
		s.do(put(string(key), fmt.Sprint(value), 0), nil)
	}
	for _, key := range keysBy[pb.RangeRequest_CREATE] {
		write(key)
	}
	for i, key := range keysBy[pb.RangeRequest_VERSION] {
		for range i {
			write(key)
		}
	}
	for i, key := range keysBy[pb.RangeRequest_MOD] {
		if i == 5 {
			s.store()
		}
		write(key)
	}
	return s
}

// requireKeys checks a range of all keys, with each limit and with and without values.
func (s *testStore) requireKeys(want string, r pb.RangeRequest) {
	s.t.Helper()
	r.Key, r.RangeEnd = []byte("a"), []byte("z")
	for _, r.KeysOnly = range []bool{false, true} {
		for r.Limit = 0; r.Limit <= 10; r.Limit++ {
			n := len(want)
			if r.Limit > 0 {
				n = min(n, int(r.Limit))
			}
			for _, got := range []*pb.RangeResponse{
				must.Get(s.Range(&r))(s.t),
				encodedAnswer(s.t, s.Store, &r),
			} {
				keys := ""
				for _, kv := range got.Kvs {
					keys += string(kv.Key)
					require.Equal(s.t, r.KeysOnly, len(kv.Value) == 0, "%v", &r)
				}
				require.Equal(s.t, []any{want[:n], n < len(want), int64(9), s.Revision()},
					[]any{keys, got.More, got.Count, got.Header.Revision}, "%v", &r)
			}
		}
	}
}

// A lock belongs to the key that was created first, and a waiter watches the last one before its
// own. With little memory, a limited range drops keys while it reads.
func TestRangesAreSortedAndFiltered(t *testing.T) {
	for _, maxResponse := range []int64{0, 1} {
		s := newShuffledStore(t, Options{MaxResponse: maxResponse})
		for target, keys := range keysBy {
			r := pb.RangeRequest{SortTarget: target, SortOrder: pb.RangeRequest_ASCEND}
			s.requireKeys(keys, r)
			reversed := []byte(keys)
			slices.Reverse(reversed)
			r.SortOrder = pb.RangeRequest_DESCEND
			s.requireKeys(string(reversed), r)
		}
		s.requireKeys("abcdefghi", pb.RangeRequest{})
		s.requireKeys("bcfh", pb.RangeRequest{MinCreateRevision: 7})
		s.requireKeys("adgi", pb.RangeRequest{MaxCreateRevision: 5})
		s.requireKeys("bdfg", pb.RangeRequest{MinModRevision: 52})
		s.requireKeys("cei", pb.RangeRequest{MaxModRevision: 49})
		s.requireKeys("iagd", pb.RangeRequest{
			MaxCreateRevision: 5,
			SortTarget:        pb.RangeRequest_CREATE,
			SortOrder:         pb.RangeRequest_DESCEND,
		})
	}
}

func TestRangeEndThatBeginsWithZeroIsABound(t *testing.T) {
	s, key, end := newTestStore(t, Options{}), []byte{0}, []byte{0, 2}
	h := NewHub(1)
	h.Create(1, &pb.WatchCreateRequest{RangeEnd: end})
	puts := opsOf(put("\x00", "", 0), put("a", "", 0))
	result := mustApply(t, s.Store, &pb.TxnRequest{Success: puts})
	require.Equal(t, result.Events[:1], must.Get(h.Publish(2, result.Events, s))(t)[0].Events)
	for _, end := range [][]byte{nil, end} {
		got := must.Get(s.Range(&pb.RangeRequest{Key: key, RangeEnd: end, CountOnly: true}))(t)
		require.EqualValues(t, 1, got.Count)
		require.Empty(t, got.Kvs)
	}
	s.do(&pb.DeleteRangeRequest{Key: key, RangeEnd: end}, nil)
	require.EqualValues(t, 1, s.NumKeys())
}

// The index and the encoded responses need a second byte for a length from 128 on.
func TestKeysOfEveryLengthAreReturnedIntact(t *testing.T) {
	s := newTestStore(t, Options{})
	var want []string
	for i := range 100 {
		want = append(want, string(rune(1+i))+strings.Repeat("k", 60+i))
		s.do(put(want[i], "v", 0), nil)
	}
	s.store()
	for _, keysOnly := range []bool{false, true} {
		r := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, KeysOnly: keysOnly}
		var got []string
		for _, kv := range encodedAnswer(t, s.Store, r).Kvs {
			got = append(got, string(kv.Key))
		}
		require.Equal(t, want, got)
	}
}
