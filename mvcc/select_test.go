package mvcc

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const steppedKeys = 2*stepKeys + 4*maxNodeKeys

// newSteppedStore returns a compacted store with keys for three steps. Some are not stored yet.
func newSteppedStore(t *testing.T) *testStore {
	s := newTestStore(t, Options{})
	for i := range steppedKeys {
		s.do(put(string(numberedKey(2*i)), "v", 0), nil)
		if i == steppedKeys-100 {
			s.do(&pb.CompactionRequest{Revision: s.Revision()}, nil)
			s.store()
		}
	}
	return s
}

// between returns a WithStore that calls change before each step, and counts the steps.
func (s *testStore) between(steps *int, change func()) WithStore {
	return func(step func(*Store) error) error {
		*steps++
		change()
		return step(s.Store)
	}
}

// scramble puts and deletes keys all over the store.
func (s *testStore) scramble(g *rand.Rand) {
	for range 500 {
		s.do(put(string(numberedKey(g.IntN(2*steppedKeys))), "w", 0), nil)
	}
	first := g.IntN(2 * steppedKeys)
	s.do(&pb.DeleteRangeRequest{Key: numberedKey(first), RangeEnd: numberedKey(first + 900)}, nil)
	if g.IntN(2) == 0 {
		s.store()
	}
}

func (s *testStore) compactAll(rev int64) {
	s.do(&pb.CompactionRequest{Revision: rev}, nil)
	for s.CompactStep(1000) {
	}
	s.store()
}

// TestRangeInSteps checks that the answer is that of the first step's revision.
func TestRangeInSteps(t *testing.T) {
	s, g := newSteppedStore(t), rand.New(rand.NewPCG(1, 1))
	for _, r := range []*pb.RangeRequest{
		{},
		{KeysOnly: true},
		{KeysOnly: true, Limit: stepKeys + 2*maxNodeKeys},
		{Limit: stepKeys + 2*maxNodeKeys},
		{Limit: 1000, SortTarget: pb.RangeRequest_CREATE, SortOrder: pb.RangeRequest_DESCEND},
	} {
		r.Key, r.RangeEnd = numberedKey(3), []byte{0}
		want, _ := s.Range(r)
		read, err := s.StartRange(r)
		require.NoError(t, err)
		steps := 0
		err = read.SelectRest(s.between(&steps, func() {
			s.scramble(g)
			if rev := want.Header.Revision; r.KeysOnly && s.Compacted() < rev {
				s.compactAll(rev)
			}
		}))
		require.NoError(t, err, "%v", r)
		require.NotZero(t, steps, "%v", r)
		got, err := read.Finish()
		require.NoError(t, err, "%v: the answer has changed", r)
		assert.Equal(t, want, got, "%v: the answer has changed", r)
	}
}

func TestHashInSteps(t *testing.T) {
	s, g := newSteppedStore(t), rand.New(rand.NewPCG(1, 2))
	for _, anyAlive := range []bool{true, false} {
		if !anyAlive {
			s.do(&pb.DeleteRangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}, nil)
		}
		want, _ := s.HashKV(0)
		h, err := s.StartHash(0)
		require.NoError(t, err)
		steps := 0
		require.NoError(t, h.SelectRest(s.between(&steps, func() { s.scramble(g) })))
		if got, err := h.Finish(); got != want || steps == 0 {
			t.Errorf("%+v after %d more steps, error %v; want %+v", got, steps, err, want)
		}
	}
}

// TestStepsStartAgain compacts or replaces the store after the first step.
func TestStepsStartAgain(t *testing.T) {
	s, g := newSteppedStore(t), rand.New(rand.NewPCG(1, 3))
	compact := func() { s.compactAll(s.Revision()) }
	r := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	for _, change := range []func(){compact, s.open} {
		read, _ := s.StartRange(r)
		h, _ := s.StartHash(0)
		s.scramble(g)
		s.store()
		change()
		steps := 0
		withStore := s.between(&steps, func() {})
		if read.SelectRest(withStore) != nil || h.SelectRest(withStore) != nil || steps != 2 {
			t.Fatalf("an error, or %d more steps instead of one for each", steps)
		}
		want, _ := s.Range(r)
		got, err := read.Finish()
		require.NoError(t, err, "the answer is not that of the new revision")
		assert.Equal(t, want, got, "the answer is not that of the new revision")
		wantHash, _ := s.HashKV(0)
		if got, err := h.Finish(); got != wantHash {
			t.Errorf("%+v, error %v; want %+v", got, err, wantHash)
		}
	}
	r.Revision = s.Revision()
	read, _ := s.StartRange(r)
	s.scramble(g)
	if err := read.SelectRest(s.between(new(0), compact)); err != ErrCompacted {
		t.Errorf("error %v for a revision that has been compacted", err)
	}
}
