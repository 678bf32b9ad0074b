package server

import (
	"slices"
	"sync"

	"zebu/proto"
	"zebu/server/internal/health"
	"zebu/storage"
)

// numBatches is the number of log batches: one is being filled, one is being written, one waits to
// be applied, and one is being applied.
const numBatches = 4

// maxBatchBytes limits the size of the batch that is planned while the log writer is busy. Above
// it, backpressure begins: requests stay in the inbox, and readers wait when the inbox is full.
const maxBatchBytes = 8 << 20

// logJob is a batch to append to the log, or a function to run between two appends. The log writer
// returns finished jobs to the loop.
type logJob struct {
	batch *storage.Batch // nil for a function
	roll  bool           // start a new log file for the batch
	run   func() error   // called by the log writer
	done  func() error   // called by the loop after run has succeeded
	err   error

	skipped bool // the batch was not written, so it must not be acknowledged
}

// logQueue passes transactions from the loop to the log writer, like the queue of ZooKeeper's
// SyncRequestProcessor.
//
// It does group commit. The loop adds transactions to the current batch. As soon as the previous
// batch is durable, the log writer takes the current one, however small it is.
type logQueue struct {
	mu       sync.Mutex
	cond     sync.Cond        // signalled when the log writer may have work
	jobs     []logJob         // to be done before current is written
	current  *storage.Batch   // filled by the loop, with mu held
	free     []*storage.Batch // empty batches
	roll     bool             // start a new log file for the current batch
	inFlight int              // jobs that the loop has not finished with
	closed   bool

	// skipBatches makes the log writer skip batches; see ensemble.truncate. Only the log writer
	// uses it.
	skipBatches bool

	appending, calling health.Stopwatch // the job that is running
}

func newLogQueue() *logQueue {
	q := &logQueue{current: new(storage.Batch)}
	for range numBatches - 1 {
		q.free = append(q.free, new(storage.Batch))
	}
	q.cond.L = &q.mu
	return q
}

// next waits for the next job. It returns false when the queue is closed. Only the log writer calls
// it.
func (q *logQueue) next() (logJob, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	// The current batch can be taken only if a free one can replace it.
	for !q.closed && len(q.jobs) == 0 && (q.current.Len() == 0 || len(q.free) == 0) {
		q.cond.Wait()
	}
	if q.closed {
		return logJob{}, false
	}
	if len(q.jobs) > 0 {
		job := q.jobs[0]
		q.jobs = slices.Delete(q.jobs, 0, 1)
		return job, true
	}
	return q.takeCurrent(), true
}

// enqueueFunc makes the log writer call run after it has written all transactions added so far, and
// before any that are added later.
func (q *logQueue) enqueueFunc(run, done func() error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.current.Len() > 0 {
		if len(q.free) == 0 {
			q.free = append(q.free, new(storage.Batch))
		}
		q.jobs = append(q.jobs, q.takeCurrent())
	}
	q.jobs = append(q.jobs, logJob{run: run, done: done})
	q.inFlight++
	q.cond.Signal()
}

// wake tells the log writer that there may be transactions to write.
func (q *logQueue) wake() { q.cond.Signal() }

// takeInline takes the current batch for the loop of a standalone server to write itself. It does
// so only if the batch has at most limit transactions and no job is in flight.
// Otherwise it returns false and leaves the batch to the log writer.
func (q *logQueue) takeInline(limit int) (logJob, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.current.Len() == 0 {
		return logJob{}, false
	}
	if q.inFlight > 0 || q.current.Len() > limit {
		q.cond.Signal()
		return logJob{}, false
	}
	return q.takeCurrent(), true
}

// takeCurrent returns the current batch as a job and replaces it with a free one, which must exist.
// The caller holds mu.
func (q *logQueue) takeCurrent() logJob {
	job := logJob{batch: q.current, roll: q.roll}
	q.roll = false
	q.inFlight++
	last := len(q.free) - 1
	q.current, q.free = q.free[last], q.free[:last]
	return job
}

// finishFunc marks a job from enqueueFunc as finished.
func (q *logQueue) finishFunc() {
	q.mu.Lock()
	q.inFlight--
	q.mu.Unlock()
}

// finishBatch marks the job with batch b as finished and makes b free again.
func (q *logQueue) finishBatch(b *storage.Batch) {
	if b.Bytes() > maxBatchBytes {
		b = new(storage.Batch) // do not keep an unusually large buffer
	} else {
		b.Reset()
	}
	q.mu.Lock()
	q.inFlight--
	if len(q.free) < numBatches { // enqueueFunc may have allocated more
		q.free = append(q.free, b)
	}
	if q.current.Len() > 0 {
		q.cond.Signal()
	}
	q.mu.Unlock()
}

// full reports whether the loop must stop adding transactions until a job has finished.
func (q *logQueue) full() bool { return q.exceeds(maxBatchBytes) }

// exceeds reports whether at least so many bytes wait for a job to finish.
func (q *logQueue) exceeds(bytes int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.inFlight > 0 && q.current.Bytes() >= bytes
}

// writing returns how long the log writer has been busy with its current job, or 0. Transactions
// wait for a function as they do for an append.
func (q *logQueue) writing(now proto.Millis) proto.Millis {
	return max(q.appending.Elapsed(now), q.calling.Elapsed(now))
}

// idle reports whether the current batch is empty and no job is in flight.
func (q *logQueue) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.inFlight == 0 && q.current.Len() == 0
}

// hasOneJob reports whether the job of the log writer is the only one in flight.
func (q *logQueue) hasOneJob() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.inFlight == 1
}

// rollLog starts a new log file with the next batch.
func (q *logQueue) rollLog() {
	q.mu.Lock()
	q.roll = true
	q.mu.Unlock()
}

// close makes next return false. Transactions still in the queue are dropped; none of them has been
// acknowledged.
func (q *logQueue) close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	q.cond.Broadcast()
}
