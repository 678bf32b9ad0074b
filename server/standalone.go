package server

import (
	"context"
	"time"

	"zebu/storage"
	"zebu/znode"
)

// inlineTxns is the largest number of transactions that the loop writes itself if the log writer is
// idle. Under light load that is faster, because it saves two switches between goroutines. A member
// never does that, because the other servers can continue while its disk hangs.
const inlineTxns = 15

// standalone is the loop of a server without an ensemble. The replica plans transactions directly
// into the current log batch. A batch is committed as soon as it is durable.
//
// An iteration has these steps:
//
//  1. Wait for requests, a durable batch, a tick or a call.
//  2. Plan: each write in the inbox becomes a transaction in the current batch. It is checked
//     against the tree and against the transactions that are planned but not applied yet.
//  3. Leave the batch to the log writer. If that is idle and the batch is small, write it here.
//  4. Apply the durable batch under the state lock, and queue its replies and events.
//  5. Answer the requests that need no transaction, record the progress, and flush the outboxes.
//
// The invariants are:
//
//   - Batches are written and applied in the order of their zxids.
//   - Only a durable batch is applied. So no client sees a change, in a reply, an event or a read,
//     that a crash could undo.
//   - After an error of the log or of the replica the loop ends, and acknowledges nothing more.
type standalone struct {
	*loop
	broken error // the error of a restore after which the server must stop
}

// serve handles inputs until ctx ends or an error occurs.
func (l *standalone) serve(ctx context.Context) error {
	l.env.Etcd.LeaderChanges.Inc() // like a single member of etcd
	for {
		var done *logJob
		select {
		case <-ctx.Done():
			return l.drain()
		case <-l.in.Woken():
		case job := <-l.writer.finished:
			done = &job
		case f := <-l.calls:
			if err := f(loopState{replica: l.replica, standalone: l}); err != nil {
				return err
			}
		case <-l.ticks.C:
			l.withBatch(func() { l.tick(l.replica.Tick, l.replica.Reap) })
		case err := <-l.keys.Failed():
			return err
		}
		if err := l.handle(done); err != nil {
			return err
		}
	}
}

// withBatch calls plan, which may add transactions to the current log batch. The log writer cannot
// take the batch meanwhile.
func (l *standalone) withBatch(plan func()) {
	l.log.mu.Lock()
	defer l.log.mu.Unlock()
	l.replica.LendLog(l.log.current)
	plan()
}

// handle plans new requests and then applies the durable batch. In this order, the log writer has
// the next batch to write while the loop applies the previous one.
func (l *standalone) handle(done *logJob) error {
	var durable *storage.Batch
	if done != nil {
		if done.err != nil {
			return done.err
		}
		durable = done.batch
	}
	l.replica.LendBuffer(l.out[:0])
	full := l.full()
	if !full {
		items := l.in.Take()
		l.withBatch(func() { l.plan(items, l.replica) })
	}
	if job, ok := l.log.takeInline(inlineTxns); ok {
		if !full {
			l.recordProgress() // the time of planning must not count for the disk
		}
		l.progress.EndWork()
		if err := l.writer.append(&job); err != nil {
			return err
		}
		durable = job.batch
	}
	if durable != nil {
		if err := l.apply(durable); err != nil {
			return err
		}
	}
	if l.snapshots.extra.wanted {
		l.snapshots.continueExtra(l.replica, true, l.in.Wake)
	}
	l.answerReady()
	l.finish(full || l.log.appending.Elapsed(l.env.Now()) > l.progress.Limit)
	return nil
}

// applyChunk applies the transactions of one chunk of b. The caller holds the state lock.
func (l *standalone) applyChunk(b *storage.Batch, from int) error {
	if from == 0 {
		l.progress.BeginWork(l.env.Now())
	}
	for n := from; n < min(from+applyChunk, b.Len()); n++ {
		if n%znode.PrefetchSize == 0 {
			l.replica.Tree().PrefetchTxns(b.Len()-n, func(i int) []byte { return b.Txn(n + i) })
		}
		if err := l.replica.Apply(b.Txn(n)); err != nil {
			return err
		}
	}
	return nil
}

// apply applies a durable batch and answers its requests. Between chunks it releases the state
// lock, so that readers can proceed.
func (l *standalone) apply(b *storage.Batch) error {
	var err error
	start := time.Now()
	for from := 0; from < b.Len() && err == nil; from += applyChunk {
		l.change(func() { err = l.applyChunk(b, from) })
	}
	l.env.Metrics.ApplyTime.Observe(time.Since(start).Microseconds())
	txns, bytes := b.Len(), int64(b.Bytes())
	l.log.finishBatch(b)
	if err == nil {
		l.env.Etcd.AddApplied(int64(txns), start)
		l.reportDigestMismatches()
		l.maybeSnapshot(txns, bytes)
	}
	return err
}
