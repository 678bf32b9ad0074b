package keyspace

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"zebu/conf"
	"zebu/mvcc"
	"zebu/server/internal/env"
	"zebu/server/internal/state"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/test/harness/zktest"
)

// startService starts the key space of a new server, without a loop.
func startService(t *testing.T) *Service {
	t.Helper()
	s := newService(t)
	s.Start()
	return s
}

// newService is startService for a test that calls Start itself.
func newService(t *testing.T) *Service {
	t.Helper()
	return newServiceWithLog(t, zaptest.NewLogger(t))
}

func newServiceWithLog(t *testing.T, log *zap.Logger) *Service {
	t.Helper()
	cfg := zktest.Config(t)
	cfg.Etcd.Addr = conf.Address("127.0.0.1", 0)
	e := env.New(cfg, log)
	store, err := storage.Open(datadir.StorageOptions(cfg, e.Log))
	require.NoError(t, err)
	h, err := datadir.HistoryWithKeys(cfg, store, e.Log)
	require.NoError(t, err)
	recovered, err := h.Recover(e.Clock())
	require.NoError(t, err)
	s := New(e, state.New(recovered.Replica), h.Keys, recovered)
	t.Cleanup(func() {
		if !e.Stopping() {
			e.Stop()
		}
		e.Wait()
		assert.NoError(t, errors.Join(s.Close(), store.Close()))
	})
	return s
}

// hold blocks the committer until release is called.
func (s *Service) hold(t *testing.T) (release func()) {
	t.Helper()
	held, released := make(chan struct{}), make(chan struct{})
	s.state.Lock()
	s.CommitThen(nil, func() { close(held); <-released })
	s.state.Unlock()
	<-held
	return sync.OnceFunc(func() { close(released) })
}

// TestCommitterBacklog applies changes faster than the committer can write them. A member must
// then stop reading from the other servers, and clients must wait.
func TestCommitterBacklog(t *testing.T) {
	s := startService(t)
	release := s.hold(t)
	defer release()
	value := strings.Repeat("v", 1<<20)
	n := 0
	for ; !s.IsBacklogFull(); n++ { // as the proposals of a leader would
		r := s.state.Lock()
		store := r.Etcd()
		record, err := mvcc.NewRecord(&pb.PutRequest{Key: []byte("k"), Value: []byte(value)}).Encode()
		require.NoError(t, err)
		_, err = store.Apply(store.Applied()+1, record)
		require.NoError(t, err)
		s.QueueChanges(r)
		s.state.Unlock()
	}
	if n > 2*maxBacklog>>20 {
		t.Errorf("only after %d MiB, want at most %d", n, 2*maxBacklog>>20)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	assert.ErrorIs(t, s.Admit(ctx, &pb.PutRequest{Key: []byte("k")}), context.DeadlineExceeded,
		"a client's mutation")
	release()
	<-s.queue.drained
	err := s.Sync()
	require.NoError(t, err)
	assert.False(t, s.IsBacklogFull())
	assert.Zero(t, s.queue.backlog.Load())
}

// Each attempt to catch up visits all streams, so a client that does not read must not cause one
// for each write.
func TestOnlyNewLagStartsCatchingUp(t *testing.T) {
	s := newService(t)
	defer s.Start()
	addBlockedWatch := func(h *mvcc.Hub, _ *mvcc.Store) []mvcc.WatchResponse {
		h.CloseStream(1)
		h.Create(1, &pb.WatchCreateRequest{Key: []byte("k")})
		h.Block(1)
		return nil
	}
	record, err := mvcc.NewRecord(&pb.PutRequest{Key: []byte("k")}).Encode()
	require.NoError(t, err)
	putSignals := func() bool {
		r := s.state.Lock()
		defer s.state.Unlock()
		result, err := r.Etcd().Apply(r.Etcd().Applied()+1, record)
		require.NoError(t, err)
		_, err = r.EtcdHub().Publish(result.Revision, result.Events, r.Etcd())
		require.NoError(t, err)
		s.QueueChanges(r)
		select {
		case <-s.catchUp:
			return true
		default:
			return false
		}
	}
	for range 2 {
		s.withHub(addBlockedWatch)
		assert.True(t, putSignals(), "signal when the watch starts to lag")
		assert.False(t, putSignals(), "signal while it still lags")
	}
}

// A million deletions are one batch. Its size and its time say nothing about the disk.
func TestHugeBatchIsNoSlowDisk(t *testing.T) {
	s := &Service{queue: newCommitQueue(maxBacklog), committer: &committer{}}
	huge := commitJob{batch: &mvcc.Batch{Ops: make([]mvcc.Op, 1_000_000), Bytes: 100 << 20}}
	s.queue.push(huge)
	s.queue.push(huge)
	assert.False(t, s.IsBacklogFull(), "the member stops reading its links")
	s.committer.startWriting(0, huge.parts())
	if took := s.Writing(20_000); took > 1000 {
		t.Errorf("the write counts as hanging for %d ms", took)
	}
	if took := s.Writing(200_000); took <= 4000 {
		t.Errorf("a write that hangs counts as %d ms", took)
	}
	s.queue.written(huge)
	s.queue.written(huge)
	assert.Zero(t, s.queue.backlog.Load(), "bytes are left")
}
