package backend

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/test/harness/level"
)

// server uses a key space as the documentation of mvcc describes: with a loop that applies, a
// committer, and concurrent readers.
type server struct {
	t        *testing.T
	backend  *Backend
	mu       sync.RWMutex // guards the rest
	store    *mvcc.Store
	hub      *mvcc.Hub
	received map[int64]int64 // last revision that each watch has received
	batches  chan *mvcc.Batch
	done     chan struct{}
}

// applyWrite applies one write of three keys and passes the batch to the committer.
func (s *server) applyWrite(n int) {
	var ops []*pb.RequestOp
	for _, key := range []string{"a", "b", "c"} {
		put := &pb.PutRequest{Key: []byte(key), Value: fmt.Appendf(nil, "%2000d", n)}
		ops = append(ops, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
	}
	var m mvcc.Message = &pb.TxnRequest{Success: ops}
	if n%50 == 49 {
		m = &pb.CompactionRequest{Revision: int64(n*49/50 - 30)}
	}
	record, err := mvcc.NewRecord(m).Encode()
	assert.NoError(s.t, err)
	s.mu.Lock()
	result, err := s.store.Apply(s.store.Applied()+1, record)
	assert.NoError(s.t, err)
	assert.NoError(s.t, result.Err)
	out, err := s.hub.Publish(result.Revision, result.Events, s.store)
	assert.NoError(s.t, err)
	s.receive(out)
	s.store.CompactStep(2)
	b := s.store.TakeBatch()
	s.mu.Unlock()
	if b != nil {
		s.batches <- b
	}
}

// receive checks that no watch misses a revision. All watches are on the three keys, which each
// write changes.
func (s *server) receive(out []mvcc.WatchResponse) {
	for _, d := range out {
		id := int64(d.Stream)<<32 + d.Watch
		if d.Canceled {
			delete(s.received, id)
			continue
		}
		for i, e := range d.Events {
			if last := s.received[id]; last != 0 && e.Kv.ModRevision != last+int64((3-i%3)/3) {
				s.t.Errorf("watch %x: revision %d after %d, want %d",
					id, e.Kv.ModRevision, last, last+int64((3-i%3)/3))
			}
			s.received[id] = e.Kv.ModRevision
		}
	}
}

func (s *server) commit() {
	for b := range s.batches {
		assert.NoError(s.t, s.backend.Commit(b))
		s.mu.Lock()
		s.store.BatchCommitted(b)
		s.mu.Unlock()
	}
	close(s.done)
}

// read reads the three keys at some revision. They must have the same value.
func (s *server) read(g *rand.Rand) {
	s.mu.RLock()
	oldest, newest := max(2, s.store.Compacted()), s.store.Revision()
	r := &pb.RangeRequest{Key: []byte("a"), RangeEnd: []byte("d")}
	if newest > oldest && g.IntN(2) == 0 {
		r.Revision = oldest + g.Int64N(newest-oldest)
	}
	read, err := s.store.StartRange(r)
	s.mu.RUnlock()
	if err != nil {
		s.t.Error(err)
		return
	}
	got, err := read.Finish()
	if err != nil {
		s.t.Error(err)
		return
	}
	for _, kv := range got.Kvs {
		wrongRevision := r.Revision != 0 && kv.ModRevision != r.Revision
		if kv.ModRevision != got.Kvs[0].ModRevision || string(kv.Value) != string(got.Kvs[0].Value) || wrongRevision {
			s.t.Errorf("at %d: %v, want the value and revision of %v", r.Revision, got, kv)
		}
	}
}

// hash hashes the same revisions twice.
func (s *server) hash() {
	var hashes [2]mvcc.Hash
	s.mu.RLock()
	rev := s.store.Revision()
	for i := range hashes {
		h, err := s.store.StartHash(rev)
		s.mu.RUnlock()
		if err != nil {
			s.t.Error(err)
			return
		}
		hashes[i], err = h.Finish()
		assert.NoError(s.t, err)
		s.mu.RLock()
		if hashes[i].CompactRevision != s.store.Compacted() {
			break
		}
	}
	same := hashes[1] == mvcc.Hash{} || hashes[0].CompactRevision != hashes[1].CompactRevision || hashes[0].Hash == hashes[1].Hash
	s.mu.RUnlock()
	assert.True(s.t, same, "%+v", hashes)
}

// watch starts a watch in the past and does one round of catching up.
func (s *server) watch(g *rand.Rand, stream mvcc.StreamID) {
	s.mu.Lock()
	d := s.hub.Create(stream, &pb.WatchCreateRequest{Key: []byte("a"), RangeEnd: []byte("d"), PrevKv: g.IntN(2) == 0, StartRevision: max(2, s.store.Revision()-g.Int64N(60))})
	assert.False(s.t, d.Canceled)
	if g.IntN(4) == 0 {
		for _, d := range s.hub.Cancel(stream, g.Int64N(d.Watch+1)) {
			delete(s.received, int64(d.Stream)<<32+d.Watch)
		}
	}
	s.mu.Unlock()
	s.catchUp()
}

func (s *server) catchUp() {
	s.mu.Lock()
	out, job, err := s.hub.StartCatchUp(s.store)
	s.receive(out)
	view := s.backend.View()
	defer view.Close()
	s.mu.Unlock()
	assert.NoError(s.t, err)
	if job == nil {
		return
	}
	assert.NoError(s.t, job.Read(view))
	s.mu.Lock()
	defer s.mu.Unlock()
	out, err = s.hub.FinishCatchUp(job, s.store)
	assert.NoError(s.t, err)
	s.receive(out)
}

// activeWatches returns the number of watches that have received an event.
func (s *server) activeWatches() int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.received)
}

// TestConcurrentUse runs writers, the committer, readers, hashes, watches and images concurrently.
func TestConcurrentUse(t *testing.T) {
	writes := 600
	if level.Short() {
		writes = 100
	}
	b, store := mustOpen(t, memoryDir(t), 1<<20)
	setSegments(b, defaultMaxInline, 50_000)
	s := &server{
		t:        t,
		backend:  b,
		store:    store,
		hub:      mvcc.NewHub(store.Revision()),
		received: map[int64]int64{},
		batches:  make(chan *mvcc.Batch, 8),
		done:     make(chan struct{}),
	}
	go s.commit()
	var all sync.WaitGroup
	stop := make(chan struct{})
	repeat := func(f func(g *rand.Rand)) {
		g := rand.New(rand.NewPCG(1, 1))
		all.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					f(g)
				}
			}
		})
	}
	repeat(s.read)
	repeat(s.read)
	repeat(func(*rand.Rand) { s.hash() })
	repeat(func(g *rand.Rand) { s.watch(g, 1) })
	repeat(func(*rand.Rand) {
		view := b.View()
		defer view.Close()
		var image counter
		assert.NoError(t, mvcc.WriteImage(&image, view))
		_, err := b.Sync()
		assert.NoError(t, err)
		assert.NoError(t, b.Collect())
	})
	for n := 0; n < writes || (s.activeWatches() < 10 && !t.Failed()); n++ {
		s.applyWrite(n + 1)
	}
	close(stop)
	all.Wait()
	close(s.batches)
	<-s.done
	for s.hub.Lagging() > 0 {
		s.catchUp()
	}
	assert.NotEmpty(t, s.received, "no watch has received an event")
	for id, rev := range s.received {
		if rev != s.store.Revision() {
			t.Errorf("watch %x has received events up to %d", id, rev)
		}
	}
	require.NoError(t, b.Close())
}

// counter counts the bytes written to it.
type counter int

func (c *counter) Write(b []byte) (int, error) {
	*c += counter(len(b))
	return len(b), nil
}
