package server

import (
	"errors"

	"zebu/internal/data/history"
	"zebu/mvcc"
)

// queueChanges passes the collected changes to the committer if it is idle or if there are many
// changes. The caller holds the state lock.
func (e *etcd) queueChanges() {
	p := e.space
	if p == nil {
		return
	}
	if p.store.Compacting() {
		signal(e.compact)
	}
	if n, bytes := p.store.BatchSize(); e.queue.idle() || n > 4096 || bytes > batchBytes {
		for b := p.store.Take(); b != nil; b = p.store.Take() {
			e.queue.push(etcdJob{space: p, batch: b})
		}
	}
}

// commitThen passes batches, which must contain all changes so far, to the committer. When it has
// written them, the committer calls the function then. At that moment the storage contains exactly
// the current state. The caller holds the state lock.
func (e *etcd) commitThen(batches []*mvcc.Batch, then func()) {
	for _, b := range batches {
		e.queue.push(etcdJob{space: e.space, batch: b})
	}
	e.queue.push(etcdJob{then: then})
}

// takeAll calls take until it returns nil, and returns the batches. take is a method of
// [mvcc.Store].
func takeAll(take func() *mvcc.Batch) (list []*mvcc.Batch) {
	for b := take(); b != nil; b = take() {
		list = append(list, b)
	}
	return list
}

// isBacklogFull reports whether the committer has too many bytes to write, so that the caller must
// not produce more changes. When the backlog is small enough again, commitQueue.drained gets a
// token.
func (e *etcd) isBacklogFull() bool { return e != nil && e.queue.backlog.Load() > maxBacklog }

// sync makes the current state of the key space durable, so that a restart does not need the logs
// written so far.
func (e *etcd) sync() error {
	done := make(chan error, 1)
	e.s.state.Lock()
	p := e.space
	if p == nil {
		e.s.state.Unlock()
		return nil
	}
	for _, b := range takeAll(p.store.ForceTake) {
		e.queue.push(etcdJob{space: p, batch: b})
	}
	e.queue.push(etcdJob{noRoom: func(err error) { done <- err }, then: func() {
		err := e.keys.Sync(p.KeySpace)
		if errors.Is(err, history.ErrSyncFailed) {
			e.committer.fail(err)
		}
		done <- err
	}})
	e.s.state.Unlock()
	select {
	case err := <-done:
		return err
	case <-e.committer.ended:
		// The committer has failed. The loop may be waiting here. It receives the error from failed
		// afterwards.
		return errStopping
	case <-e.s.stopped:
		return errStopping
	}
}

// collectChanges is queueChanges for a caller without the state lock.
func (e *etcd) collectChanges() {
	e.s.state.Lock()
	defer e.s.state.Unlock()
	e.queueChanges()
}

// stored tells the key space and its watches that a batch can be read from Badger.
func (e *etcd) stored(j etcdJob) {
	e.s.state.Lock()
	j.space.store.Stored(j.batch)
	e.s.state.Unlock()
	if e.lagging.Load() {
		signal(e.catchUp)
	}
}
