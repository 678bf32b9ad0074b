package server

import (
	"fmt"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/admission"
	"zebu/server/internal/delay"
	"zebu/server/internal/env"
	"zebu/storage"
	"zebu/storage/replicastore"
)

// logWriter is the goroutine that does the jobs of the [logQueue], in order.
type logWriter struct {
	env     *env.Env
	history *replicastore.History
	queue   *logQueue
	turns   *admission.Scheduler
	// finished returns the jobs to the loop. It has room for all batches, so that the log writer
	// need not wait for the loop.
	finished chan logJob
	// finishInline tries to handle a finished job in place of the loop. Only a member has it.
	finishInline func(logJob) bool
	// slowSyncs counts the syncs that took longer than fsync.warningthresholdms.
	slowSyncs atomic.Int64
	// advanced is set after each sync of the log and each other job. A member's loop clears it.
	advanced atomic.Bool
	// observer may be nil.
	observer KeysObserver
}

// newLogWriter returns a writer that has no history and no scheduler yet.
func newLogWriter(e *env.Env) *logWriter {
	return &logWriter{env: e, queue: newLogQueue(), finished: make(chan logJob, numBatches)}
}

// run handles jobs until the queue is closed or a job fails.
func (w *logWriter) run() {
	defer close(w.finished)
	for {
		job, ok := w.queue.next()
		if !ok {
			return
		}
		switch {
		case job.run != nil:
			job.err = w.call(&job)
		case w.queue.skipBatches:
			job.skipped = true
		default:
			job.err = w.append(&job)
		}
		w.finish(job)
		if job.err != nil {
			return
		}
	}
}

// maxInlineTxns is the size of the largest batch that the log writer finishes itself.
const maxInlineTxns = 16

// finish reports the result of a job.
func (w *logWriter) finish(job logJob) {
	isSmall := job.err == nil && job.batch != nil && job.batch.Len() <= maxInlineTxns
	if isSmall && w.finishInline != nil && w.queue.hasOneJob() && w.finishInline(job) {
		return
	}
	w.finished <- job
}

// call runs the function of a job.
func (w *logWriter) call(job *logJob) error {
	now := w.env.Now()
	w.queue.calling.Start(now)
	defer w.queue.calling.Stop()
	w.env.Delays.Begin(delay.LogDisk, now)
	err := job.run()
	w.advanced.Store(true)
	w.env.Delays.EndWrite(delay.LogDisk, w.env.Now(),
		"an epoch, a configuration or the leader's history", "dataDir")
	return err
}

// append writes a batch to the log and makes it durable. The log writer calls it. So does the loop
// of a standalone server, while the log writer is idle.
func (w *logWriter) append(job *logJob) error {
	log, met := w.history.Store.Log(), w.env.Metrics
	now := w.env.Now()
	w.queue.appending.Start(now)
	defer w.queue.appending.Stop()
	w.env.Delays.Begin(delay.LogDisk, now)
	w.showRecords(job.batch)
	if job.roll {
		log.Roll()
	}
	start := time.Now()
	met.BatchSize.Observe(int64(job.batch.Len()))
	met.SyncProcessorQueueSize.Observe(int64(job.batch.Len()))
	met.SyncProcessorQueued.Add(int64(job.batch.Len()))
	err := log.Append(job.batch)
	took := time.Since(start)
	w.env.Delays.EndWrite(delay.LogDisk, now+env.Millis(took), "the transaction log", "dataLogDir")
	if err != nil {
		return logError(err)
	}
	w.env.Etcd.LogBytes.Add(int64(job.batch.Bytes()))
	met.SyncProcessTime.Observe(took.Milliseconds())
	met.SyncProcessorFlushTime.Observe(took.Milliseconds())
	met.LogTime.Observe(took.Microseconds())
	return nil
}

// showRecords passes the etcd transactions of a batch to the observer.
func (w *logWriter) showRecords(b *storage.Batch) {
	for i := 0; w.observer != nil && i < b.Len(); i++ {
		d := proto.NewDecoder(b.Txn(i))
		var header proto.TxnHeader
		header.Decode(&d)
		if header.Type != proto.OpEtcd {
			continue
		}
		record, _ := mvcc.DecodeRecord(d.Buf()) // the leader has checked it
		if isDone := w.observer.BeforeLog(record); isDone {
			w.observer = nil
		}
	}
}

// markInterval is the time between two syncs of the record of how far the history goes.
const markInterval = time.Second

// syncMark is the goroutine that makes that record durable, so that no batch waits for it.
func (w *logWriter) syncMark() {
	t := time.NewTicker(markInterval)
	defer t.Stop()
	for {
		select {
		case <-t.C:
		case <-w.env.Stopped():
			return
		}
		if err := w.history.Store.SyncHistoryEnd(); err != nil {
			w.env.Log.Warn("cannot write the end-of-history marker", zap.Error(err))
		}
	}
}

// logError adds to an error of the log how to continue. No request in the failed batch has been
// acknowledged.
func logError(err error) error {
	if vfs.IsDiskFull(err) {
		return fmt.Errorf("transaction log: %w", err) // see [snapshotter.stop]
	}
	return fmt.Errorf("transaction log: %w (check the disk of dataLogDir, then start the server "+
		"again. No acknowledged write is lost)", err)
}

// recordSync records the duration of a sync of the transaction log. An append can have several, and
// each one is progress.
func (w *logWriter) recordSync(took time.Duration) {
	w.queue.appending.Start(w.env.Now())
	w.advanced.Store(true)
	w.turns.RecordSync(took)
	w.env.Metrics.FsyncTime.Observe(took.Milliseconds())
	w.env.Etcd.LogSync.Observe(took.Seconds())
	if warn := w.env.Config.Log.FsyncWarn; warn > 0 && took > warn {
		w.slowSyncs.Add(1)
	}
}
