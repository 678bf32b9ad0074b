package keyspace

import (
	"errors"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/server/internal/env"
	"zebu/server/internal/state"
	"zebu/storage/replicastore"
)

// Service manages the key space in use, and the goroutines that write it and serve its watches. It
// is nil if the server has no etcd API. The methods that say so may be called then too.
type Service struct {
	env   *env.Env
	state *state.State
	keys  *replicastore.Keys

	// The state lock guards these fields. The loop reads them without it.
	current *replicastore.OpenKeys // nil while a member waits for the leader's
	closing bool                   // current is being closed and must not be used any more
	// earlierCounts are those of the key spaces that current has replaced.
	earlierCounts mvcc.Counts

	// lagging is the last known number of lagging watches. It has the same locks as the watches.
	lagging int

	memory watchMemory
	// queuedSinceCheck is the bytes of events since blockHeavyStreams. It has the same locks.
	queuedSinceCheck int64

	queue     *commitQueue
	committer *committer
	compared  comparison

	mu      sync.Mutex // guards the fields below
	streams map[mvcc.StreamID]*WatchStream
	lastID  mvcc.StreamID
	// received are the open key spaces of leaders' snapshots that are not in use yet.
	received []*replicastore.OpenKeys

	tasks sync.WaitGroup // the committer, and goroutines that close old key spaces
	// catchUp and compact contain a token while there is something to do.
	catchUp chan struct{}
	compact chan struct{}
	// differs is true while the keys must not be served; see [replica.ComparisonResult.Differs].
	differs  atomic.Bool
	findKept chan struct{} // contains a token if a key space that differed may have been replaced
	// space is the [replica.SpaceState] of the ensemble.
	space atomic.Int32
}

// ErrStopped makes etcd clients continue at another server.
var ErrStopped = grpcstatus.Error(codes.Unavailable, "etcdserver: server stopped")

// ErrTryElsewhere is for a call that has had no effect, and that another server may be able to
// serve. etcd's client libraries send a write again only after an error with this text.
var ErrTryElsewhere = grpcstatus.Error(codes.Unavailable, "there is no connection available")

// New returns the service for the key space that a start has recovered from keys.
func New(e *env.Env, st *state.State, keys *replicastore.Keys, r *replicastore.Recovered) *Service {
	s := &Service{
		env:      e,
		state:    st,
		keys:     keys,
		current:  r.Keys,
		streams:  map[mvcc.StreamID]*WatchStream{},
		queue:    newCommitQueue(e.Memory.ForQueue(maxBacklog)),
		catchUp:  make(chan struct{}, 1),
		compact:  make(chan struct{}, 1),
		findKept: make(chan struct{}, 1),
	}
	s.memory = watchMemory{env: e, catchUp: s.catchUp, values: map[*mvccpb.KeyValue]int{}}
	s.differs.Store(r.Disk.KeysDiffer && e.Config.Distributed())
	s.committer = &committer{
		env:     e,
		dir:     keys.Root(),
		queue:   s.queue,
		collect: s.collectChanges,
		stored:  s.stored,
		ended:   make(chan struct{}),
		failed:  make(chan error, 1),
		low:     make(chan struct{}, 1),
	}
	return s
}

// Root returns the directory that contains the key spaces.
func (s *Service) Root() string { return s.keys.Root() }

// Failed returns a channel that receives the error with which the server must stop. s may be nil.
func (s *Service) Failed() <-chan error {
	if s == nil {
		return nil
	}
	return s.committer.failed
}

// Start starts the goroutines.
func (s *Service) Start() {
	s.stopOnDamage(s.current)
	s.tasks.Go(s.committer.run)
	s.env.Go(s.compactLoop)
	s.env.Go(s.catchUpLoop)
	s.env.Go(s.reportKeptLoop)
	s.env.Go(s.committer.watchSpace)
}

// stopOnDamage makes the server stop when p turns out to be damaged. p may be nil.
func (s *Service) stopOnDamage(p *replicastore.OpenKeys) {
	if p == nil {
		return
	}
	backendOf(p).OnDamage(func(err error) {
		s.state.RLock()
		defer s.state.RUnlock()
		if s.current == p {
			s.committer.fail(err)
		}
	})
}

// Close writes the remaining changes and closes the key space. It waits for all readers. s may
// be nil.
func (s *Service) Close() error {
	if s == nil {
		return nil
	}
	s.queue.close()
	s.tasks.Wait()
	s.state.Lock()
	p := s.current
	s.closing = true
	s.state.Unlock()
	unused := s.closeReceived()
	if p == nil {
		return unused
	}
	var err error
	select {
	case err = <-s.committer.failed:
	default:
		if !s.committer.writeFailed.Load() {
			err = p.Commit()
			s.recordAuth(p)
		}
	}
	return errors.Join(err, unused, closeAtStop(p))
}
