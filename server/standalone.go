package server

import (
	"context"
	"errors"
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
type standalone struct {
	*loop
	broken error // the error of a restore after which the server must stop
}

// serve handles inputs until ctx ends or an error occurs.
func (l *standalone) serve(ctx context.Context) error {
	for {
		var done *logJob
		select {
		case <-ctx.Done():
			return l.drain()
		case <-l.in.wake:
		case job := <-l.fromLog:
			done = &job
		case f := <-l.calls:
			if err := f(); err != nil {
				return err
			}
		case <-l.ticks.C:
			l.withBatch(func() { l.tick(l.s.rep.Tick, l.s.rep.Reap) })
		case err := <-l.s.fatal:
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
	l.s.rep.LendLog(l.log.current)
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
	l.s.rep.LendBuffer(l.out[:0])
	full := l.full()
	if !full {
		items := l.in.take()
		l.withBatch(func() { l.plan(items, l.s.rep) })
	}
	if job, ok := l.log.takeInline(inlineTxns); ok {
		if err := l.append(&job); err != nil {
			return err
		}
		durable = job.batch
	}
	if durable != nil {
		if err := l.apply(durable); err != nil {
			return err
		}
	}
	l.answerReady()
	l.recordProgress(full || l.log.appending.elapsed(l.s.now()) > l.s.progress.limit)
	l.finish()
	return nil
}

// apply applies a durable batch and answers its requests.
func (l *standalone) apply(b *storage.Batch) error {
	var err error
	start := time.Now()
	l.s.state.Lock()
	for n := range b.Len() {
		if n%znode.PrefetchSize == 0 {
			l.s.rep.Tree().PrefetchTxns(b.Len()-n, func(i int) []byte { return b.Txn(n + i) })
		}
		if n > 0 && n%applyChunk == 0 {
			l.deliver()
			l.s.state.Unlock()
			l.s.state.Lock()
		}
		if err = l.s.rep.Apply(b.Txn(n)); err != nil {
			break
		}
	}
	l.deliver()
	l.s.state.Unlock()
	l.s.metrics.ApplyTime.Observe(time.Since(start).Microseconds())
	l.sinceSnap += b.Len()
	l.bytesSinceSnap += int64(b.Bytes())
	l.log.finishBatch(b)
	if err == nil {
		l.s.reportDigestMismatches()
		l.maybeSnapshot()
	}
	return err
}

// finishPendingWrites waits until all planned transactions are durable and applied.
func (l *standalone) finishPendingWrites() error {
	for !l.log.idle() {
		l.log.cond.Signal()
		job, ok := <-l.fromLog
		if !ok {
			return errors.New("the log writer has stopped")
		}
		if job.err != nil {
			return job.err
		}
		if err := l.apply(job.batch); err != nil {
			return err
		}
	}
	return nil
}
