package keyspace

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/mvcc"
)

func TestWritesWaitForTheCommitterSevenSecondsAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Service{queue: newCommitQueue(maxBacklog), committer: &committer{}}
		put := &pb.PutRequest{Key: []byte("k")}
		for range queueLimit {
			s.queue.push(commitJob{})
		}
		for range 2 {
			s.queue.push(commitJob{})
			began := time.Now()
			err := s.Admit(t.Context(), put)
			if took := time.Since(began); err != rpctypes.ErrGRPCRequestTooManyRequests ||
				took != 7*time.Second {
				t.Errorf("got %v after %v, want too many requests after 7s", err, took)
			}
			time.AfterFunc(time.Second, func() { s.queue.next(nil) })
			if err := s.Admit(t.Context(), put); err != nil {
				t.Errorf("got %v when the committer has taken a batch, want admission", err)
			}
		}
	})
}

func TestLoopIsWokenEachTimeTheBacklogHasRoom(t *testing.T) {
	s := &Service{queue: newCommitQueue(maxBacklog)}
	s.queue.push(commitJob{batch: &mvcc.Batch{Bytes: 64 << 20}})
	for round := range 2 {
		last := commitJob{batch: &mvcc.Batch{Bytes: 1}}
		wasFull := s.IsBacklogFull()
		s.queue.push(last)
		require.False(t, wasFull, "round %d", round)
		require.True(t, s.IsBacklogFull(), "round %d", round)
		s.queue.written(last)
		select {
		case <-s.Drained():
		default:
			t.Fatalf("round %d: the loop is not woken", round)
		}
	}
}
