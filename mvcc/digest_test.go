package mvcc

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

// randomRequest returns a request that may or may not succeed.
func randomRequest(g *rand.Rand, revision int64) Message {
	key, lease := fmt.Sprint("k", g.IntN(8)), g.Int64N(4)
	switch g.IntN(12) {
	case 0:
		return &pb.DeleteRangeRequest{Key: []byte(key), RangeEnd: []byte("k5")}
	case 1:
		return &pb.DeleteRangeRequest{Key: []byte(key)}
	case 2:
		return &pb.CompactionRequest{Revision: max(0, revision-g.Int64N(6))}
	case 3:
		return &pb.LeaseGrantRequest{ID: lease, TTL: 100}
	case 4:
		return &pb.LeaseRevokeRequest{ID: lease}
	case 5:
		checkpoint := &pb.LeaseCheckpoint{ID: lease, Remaining_TTL: g.Int64N(3)}
		return &pb.LeaseCheckpointRequest{Checkpoints: []*pb.LeaseCheckpoint{checkpoint}}
	case 6:
		action := pb.AlarmRequest_DEACTIVATE
		if g.IntN(8) == 0 {
			action = pb.AlarmRequest_ACTIVATE
		}
		return &pb.AlarmRequest{Action: action, Alarm: pb.AlarmType_NOSPACE}
	case 7:
		return &pb.TxnRequest{Success: []*pb.RequestOp{putOp(key), putOp("other")}}
	}
	return put(key, fmt.Sprint(g.Uint32()), lease)
}

// One store runs without a break and never deletes compacted changes. The other one compacts and
// is opened again at random times.
func TestDigestDependsOnlyOnTheRecords(t *testing.T) {
	for seed := range uint64(30) {
		g := rand.New(rand.NewPCG(seed, 0))
		steady, restarted := newTestStore(t, Options{}), newTestStore(t, Options{})
		for step := range 300 {
			record := encode(t, randomRequest(g, steady.Revision()))
			user, password := fmt.Sprint(g.IntN(3)), g.IntN(20)
			for _, s := range []*testStore{steady, restarted} {
				_, err := s.Apply(s.Applied()+1, record)
				require.NoError(t, err)
				if password == 0 {
					s.RemoveAuth(user)
				} else if password < 3 {
					s.SetAuth(user, []byte{byte(password)})
				}
			}
			restarted.CompactStep(g.IntN(3))
			if g.IntN(5) == 0 {
				restarted.mem.Commit(restarted.close())
				restarted.open()
			}
			if a, b := steady.Digest(), restarted.Digest(); a != b {
				t.Fatalf("seed %d, step %d: digests %x and %x", seed, step, a, b)
			}
		}
	}
}

func TestDigestSeesEveryDifference(t *testing.T) {
	grant := func(ttl int64) Message { return &pb.LeaseGrantRequest{ID: 1, TTL: ttl} }
	compact := &pb.CompactionRequest{Revision: 3}
	alarm := &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE}
	histories := [][]Message{
		{},
		{alarm},
		{grant(5)},
		{grant(6)},
		{grant(5), put("a", "1", 0)},
		{grant(5), put("a", "1", 1)},
		{put("a", "1", 0), put("b", "2", 0)},
		{put("b", "2", 0), put("a", "1", 0)},
		{put("a", "2", 0), put("b", "1", 0)},
		{put("a", "1", 0), put("a", "3", 0)},
		{put("a", "2", 0), put("a", "3", 0)}, // only an old revision differs
		{put("a", "1", 0), put("b", "2", 0), compact},
		{put("a", "9", 0), put("b", "2", 0), compact}, // only a compacted change differs
	}
	seen := map[uint64]int{}
	for i, history := range histories {
		s := newTestStore(t, Options{})
		for _, request := range history {
			s.do(request, nil)
		}
		without := s.Digest()
		s.SetAuth("user", nil)
		for _, digest := range []uint64{without, s.Digest()} {
			if other, found := seen[digest]; found {
				t.Errorf("histories %d and %d have the same digest", other, i)
			}
			seen[digest] = i
		}
	}
}

// Members of different versions compare their digests.
func TestDigestDoesNotChange(t *testing.T) {
	s := newTestStore(t, Options{})
	s.do(&pb.LeaseGrantRequest{ID: 1, TTL: 5}, nil)
	s.do(put("a", "1", 1), nil)
	s.do(put("b", "2", 0), nil)
	s.do(&pb.DeleteRangeRequest{Key: []byte("b")}, nil)
	s.do(&pb.CompactionRequest{Revision: 2}, nil)
	s.SetAuth("user", []byte("x"))
	got := s.Digest()
	assert.EqualValues(t, 0x2c9853373db601b5, got)
}
