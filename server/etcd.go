package server

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"

	"zebu/internal/data/history"
	"zebu/internal/sys/sleep"
	"zebu/mvcc"
)

// etcd manages the key space of the etcd API: its directory, and the goroutines that write it and
// serve its watches. The keys themselves are in [replica.Replica.Etcd], which the server's state
// lock guards. Package history describes the files.
type etcd struct {
	s    *Server
	keys *history.Keys
	root string

	// space is the current key space. The loop uses it without a lock, all others hold the state
	// lock.
	space   *keySpace
	closing bool // space is being closed and must not be used any more

	queue     *commitQueue
	committer *committer
	proposals *proposalLimit

	mu      sync.Mutex // guards the fields below
	streams map[mvcc.StreamID]*watchStream
	lastID  mvcc.StreamID
	// received are the open key spaces of leaders' snapshots that are not in use yet.
	received []*keySpace

	tasks sync.WaitGroup // the committer, and goroutines that close old key spaces
	// catchUp and compact contain a token while there is something to do.
	catchUp chan struct{}
	compact chan struct{}
	// lagging is true while some watches wait for changes that have not been written yet.
	lagging atomic.Bool
	// differs is true while the keys must not be served; see [replica.KeyState.Differs].
	differs  atomic.Bool
	findKept chan struct{} // contains a token if a key space that differed may have been replaced
}

func newEtcd(s *Server, authority func(*mvcc.Store) (mvcc.Authority, error)) *etcd {
	opt := mvcc.Options{Quota: s.cfg.Etcd.Quota, Authority: authority}
	keys := history.BadgerKeys(s.cfg.DataDir, opt, s.log)
	e := &etcd{
		s:        s,
		keys:     keys,
		root:     keys.Root(),
		streams:  map[mvcc.StreamID]*watchStream{},
		queue:    newCommitQueue(),
		catchUp:  make(chan struct{}, 1),
		compact:  make(chan struct{}, 1),
		findKept: make(chan struct{}, 1),
	}
	e.committer = &committer{
		log: s.log, dir: e.root, queue: e.queue, stopped: s.stopped,
		collect: e.collectChanges, stored: e.stored, now: s.now,
		ended: make(chan struct{}), failed: make(chan error, 1),
	}
	e.proposals = &proposalLimit{commits: e.queue, proposed: semaphore.NewWeighted(maxProposedBytes)}
	return e
}

// replace makes p, which was received with a leader's snapshot, the key space in use. The caller
// holds the state lock.
func (e *etcd) replace(p *keySpace) {
	e.forgetReceived(p)
	old := e.space
	e.space = p
	if old != nil {
		// The job comes after the batches that are still being written.
		e.queue.push(etcdJob{then: func() { e.discard(old) }})
	}
	signal(e.catchUp)
}

// discard closes a key space and removes its directory, in a goroutine of its own.
func (e *etcd) discard(p *keySpace) {
	e.forgetReceived(p)
	e.tasks.Go(func() {
		if err := e.keys.Discard(p.KeySpace); err != nil {
			e.s.log.Warn("cannot remove an old etcd key space", zap.String("dir", p.Dir),
				zap.Error(err))
		}
	})
}

// compactionPause is the time between two steps of a compaction. It leaves processors and disk to
// the clients. etcd has the same pause, and steps of the same size.
const compactionPause = 10 * time.Millisecond

// compactLoop deletes old revisions after each compaction.
func (e *etcd) compactLoop() {
	for {
		select {
		case <-e.compact:
		case <-e.s.stopped:
			return
		}
		if e.finishCompaction(context.Background(), compactionPause) != nil {
			return
		}
	}
}

// finishCompaction deletes the revisions that the last compaction has made unnecessary, in small
// steps. It waits until the deletions have been written.
func (e *etcd) finishCompaction(ctx context.Context, pause time.Duration) error {
	for more := true; more; {
		done := make(chan struct{})
		e.s.state.Lock()
		p := e.space
		more = p.store.CompactStep(1000)
		e.commitThen(takeAll(p.store.Take), func() { close(done) })
		e.s.state.Unlock()
		select {
		case <-done:
			sleep.For(ctx, pause)
		case <-ctx.Done():
			return ctx.Err()
		case <-e.committer.ended:
			return errStopped
		case <-e.s.stopped:
			return errStopped
		}
	}
	return nil
}

// run starts the goroutines.
func (e *etcd) run() {
	e.tasks.Go(e.committer.run)
	e.s.tasks.Go(e.compactLoop)
	e.s.tasks.Go(e.catchUpLoop)
	e.s.tasks.Go(e.reportKeptLoop)
}

// close writes the remaining changes and closes the key space. It waits for all readers.
func (e *etcd) close() error {
	e.queue.close()
	e.tasks.Wait()
	e.s.state.Lock()
	p := e.space
	e.closing = true
	e.s.state.Unlock()
	unused := e.closeReceived()
	if p == nil {
		return unused
	}
	var err error
	select {
	case err = <-e.committer.failed:
	default:
		if !e.committer.writeFailed.Load() {
			err = p.Commit()
		}
	}
	return errors.Join(err, unused, p.closeAtStop())
}

// signal puts a token into c, which has room for one, unless there is one already.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
