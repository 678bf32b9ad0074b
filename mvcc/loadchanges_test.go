package mvcc

import (
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// TestOpenInGroups opens a storage whose long keys fill several groups.
func TestOpenInGroups(t *testing.T) {
	var tasks sync.WaitGroup
	started := 0
	background := func(task func()) func() {
		started++
		tasks.Go(task)
		return tasks.Wait
	}
	s := newTestStore(t, Options{Background: background})
	g := rand.New(rand.NewPCG(9, 10))
	long := strings.Repeat("k", groupKeyBytes/200)
	s.do(put("first", "", 0), nil)
	s.do(put("first", "", 0), nil)
	for range 1500 {
		key := string(numberedKey(g.IntN(40))) + []string{"", "\x00", long}[g.IntN(3)]
		if g.IntN(5) == 0 {
			s.do(&pb.DeleteRangeRequest{Key: []byte(key)}, nil)
		} else {
			s.do(put(key, "", 0), nil)
		}
	}
	s.store()
	before := s.Store
	s.open()
	if started < 2 || s.Digest() != before.Digest() || s.Size() != before.Size() {
		t.Errorf("the digest or the size differs after %d tasks", started)
	}
	for rev := int64(1); rev < s.Revision(); rev += 100 {
		r := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Revision: rev}
		want, _ := before.Range(r)
		got, err := s.Range(r)
		require.NoError(t, err, "the keys at revision %d differ", rev)
		require.Equal(t, want, got, "the keys at revision %d differ", rev)
	}
	// The first group has version 2 of a key twice.
	second, _ := s.mem.records.Get(string(appendChangeKey(nil, Revision{3, 0}, false)))
	s.mem.records.Set(string(appendChangeKey(nil, Revision{2, 0}, false)), second)
	if _, err := Open(s.mem, s.opts); !errors.Is(err, ErrDamaged) {
		t.Errorf("a damaged storage opens with the error %v", err)
	}
}
