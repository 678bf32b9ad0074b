package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"zebu/backend"
	"zebu/internal/sleep"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage"
)

// etcd manages the key space of the etcd API: its directory, and the goroutines that write it and
// serve its watches. The keys themselves are in [replica.Replica.Etcd], which the server's state
// lock guards.
//
// The directory version-2/etcd in dataDir contains a directory for the first key space, and one for
// each that was received with a leader's snapshot. The file CURRENT names the one that belongs to
// the snapshots and logs of this server.
type etcd struct {
	s    *Server
	root string
	opt  mvcc.Options

	// opened is the key space that openCurrent has opened during the start. It may become the
	// current one.
	opened *keySpace
	// space is the current key space. The loop uses it without a lock, all others hold the state
	// lock.
	space   *keySpace
	closing bool // space is being closed and must not be used any more

	queue     *commitQueue
	committer *committer
	proposals *proposalLimit

	mu      sync.Mutex // guards streams and lastID
	streams map[mvcc.StreamID]*watchStream
	lastID  mvcc.StreamID

	tasks sync.WaitGroup // the committer, and goroutines that close old key spaces
	// catchUp and compact contain a token while there is something to do.
	catchUp chan struct{}
	compact chan struct{}
	// lagging is true while some watches wait for changes that have not been written yet.
	lagging atomic.Bool
}

func newEtcd(s *Server, authority func(*mvcc.Store) (mvcc.Authority, error)) *etcd {
	e := &etcd{
		s: s, root: filepath.Join(versionDir(s.cfg.DataDir), "etcd"),
		opt:     mvcc.Options{Quota: s.cfg.Etcd.Quota, Authority: authority},
		streams: map[mvcc.StreamID]*watchStream{}, queue: newCommitQueue(),
		catchUp: make(chan struct{}, 1), compact: make(chan struct{}, 1),
	}
	e.committer = &committer{
		log: s.log, dir: e.root, queue: e.queue, stopped: s.stopped,
		collect: e.collectChanges, stored: e.stored,
		ended: make(chan struct{}), failed: make(chan error, 1),
	}
	e.proposals = &proposalLimit{commits: e.queue, proposed: semaphore.NewWeighted(maxProposedBytes)}
	return e
}

// open opens the key space in a directory.
func (e *etcd) open(dir string) (*keySpace, error) {
	b, err := backend.Open(dir, e.s.log.Named("etcd"))
	if err != nil {
		return nil, err
	}
	p := newKeySpace(dir, b)
	if p.store, err = mvcc.Open(p.backend, e.opt); err != nil {
		return nil, errors.Join(err, p.close())
	}
	return p, nil
}

// openCurrent opens the current key space and returns the zxid of the last transaction that it
// contains. It returns 0 if there is an error, which restore will report.
func (e *etcd) openCurrent() proto.Zxid {
	dir, _, err := e.current()
	if err == nil {
		e.opened, err = e.openOld(dir)
	}
	if err != nil {
		return 0
	}
	return e.opened.store.Applied()
}

// closeUnused closes the key space that openCurrent has opened, if restore has not used it.
func (e *etcd) closeUnused() error {
	if e == nil || e.opened == nil {
		return nil
	}
	defer func() { e.opened = nil }()
	return e.opened.close()
}

// restore opens the key space that belongs to the snapshots and logs, and gives it to the replica.
//
// The key space is synced before each snapshot is written. Therefore the logs after the snapshot
// contain all transactions that the key space may lack. The error wraps errSpaceLost if the key
// space contains less than when it was last synced.
func (e *etcd) restore(info storage.Restored) error {
	current, synced, err := e.current()
	var p *keySpace
	switch {
	case errors.Is(err, os.ErrNotExist) && e.wasCreated():
		err = fmt.Errorf("%w: %w", errSpaceLost, err)
	case errors.Is(err, os.ErrNotExist):
		p, err = e.createEmpty(info)
	case err == nil:
		p, err = e.find(current, synced, info.SnapshotZxid)
	}
	if err != nil {
		return err
	}
	if applied := p.store.Applied(); applied > e.s.rep.Applied() && !e.s.cfg.Distributed() {
		err = fmt.Errorf("%s contains transactions up to %v, but the log ends at %v", p.dir,
			applied, e.s.rep.Applied())
		return errors.Join(err, p.close())
	}
	e.s.rep.AttachEtcd(p.store)
	e.space = p
	return errors.Join(e.setCreated(), e.removeOthers())
}

// applyCommitted applies all etcd transactions that wait to be confirmed. A standalone server calls
// it before it serves clients: its whole history is committed.
func (e *etcd) applyCommitted() error {
	const chunk = 1000
	for more := true; more; more = e.s.rep.EtcdWaiting() > 0 {
		if err := e.s.rep.ConfirmEtcd(chunk); err != nil {
			return err
		}
		if err := e.space.commit(e.space.store.Take); err != nil {
			return err
		}
	}
	return e.makeCurrent(e.space) // must come before the next snapshot
}

// replace makes p, which was received with a leader's snapshot, the key space in use. The caller
// holds the state lock.
func (e *etcd) replace(p *keySpace) {
	old := e.space
	e.space = p
	if old != nil {
		// The job comes after the batches that are still being written.
		e.queue.push(etcdJob{then: func() { e.discard(old) }})
	}
	signal(e.catchUp)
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
}

// close writes the remaining changes and closes the key space. It waits for all readers.
func (e *etcd) close() error {
	e.queue.close()
	e.tasks.Wait()
	e.s.state.Lock()
	p := e.space
	e.closing = true
	e.s.state.Unlock()
	if p == nil {
		return nil
	}
	var err error
	select {
	case err = <-e.committer.failed:
	default:
		if !e.committer.writeFailed.Load() {
			err = p.commit(p.store.Take)
		}
	}
	return errors.Join(err, p.closeAtStop())
}

// signal puts a token into c, which has room for one, unless there is one already.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
