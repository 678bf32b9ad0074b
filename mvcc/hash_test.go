package mvcc

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/test/harness/must"
)

// Operators compare the hashes of members, also of other versions, to detect divergence. So a hash
// must not depend on how much a member has stored, or how much of a compaction it has done.
func TestHashDependsOnlyOnTheHistory(t *testing.T) {
	s := newTestStore(t, Options{})
	for _, r := range []Message{
		put("z", "1", 0),
		put("b", "2", 0),
		put("c", "3", 0),
		put("b", "4", 0), // 5
		&pb.TxnRequest{Success: opsOf(put("a", "5", 0), &pb.DeleteRangeRequest{Key: []byte("c")})},
		put("zz", "6", 0),
		&pb.DeleteRangeRequest{Key: []byte("a"), RangeEnd: []byte{0}}, // 8
		&pb.CompactionRequest{Revision: 5},
	} {
		s.do(r, nil)
	}
	check := func(when string) {
		var got []uint32
		for rev := int64(5); rev <= 8; rev++ {
			got = append(got, must.Get(s.HashKV(rev))(t).Hash)
		}
		require.Equal(t, "[852b1fb7 3e328516 1f66f012 33018989]", fmt.Sprintf("%08x", got), when)
	}
	batch := s.TakeBatch()
	for i := range batch.Ops {
		check(fmt.Sprint(i, " records stored"))
		s.mem.Commit(&Batch{Ops: batch.Ops[i : i+1]})
	}
	s.open()
	check("after a restart")
	s.CompactStep(10)
	s.store()
	check("after the compaction")
	assert.Equal(t, ErrCompacted, errorOf(s.HashKV(4)))
	assert.Equal(t, ErrFutureRev, errorOf(s.HashKV(9)))
}
