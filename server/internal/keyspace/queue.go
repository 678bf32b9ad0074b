package keyspace

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"zebu/mvcc"
	"zebu/server/internal/env"
	"zebu/storage/replicastore"
)

// commitJob is a job for the committer: a batch to write, or a function to call after the earlier
// batches have been written.
type commitJob struct {
	keys  *replicastore.OpenKeys
	batch *mvcc.Batch
	then  func()
	// noSpace is called instead of the function then if the earlier batches must wait for free disk
	// space.
	noSpace func(error)
}

// partOps is about the most operations that a batch of ordinary requests has.
const partOps = 32 << 10

// parts returns for how many ordinary batches the job stands. One request that deletes very many
// keys makes a batch that cannot be split, and that takes long on the best disk.
func (j *commitJob) parts() int64 {
	if j.batch == nil {
		return 1
	}
	return int64(max(1, len(j.batch.Ops)/partOps))
}

// bytes returns what the job adds to the backlog: one of its parts. The limit of the backlog is for
// writes without end, and only as many keys can be deleted as exist.
func (j *commitJob) bytes() int64 {
	if j.batch == nil {
		return 0
	}
	return int64(j.batch.Bytes) / j.parts()
}

const (
	// queueLimit is the number of waiting batches above which clients of this server must wait
	// before they can propose mutations.
	queueLimit = 4
	// maxBacklog is the number of waiting bytes above which a member handles no more packets from
	// its quorum links, if memory is ample.
	maxBacklog = 64 << 20
	// batchBytes is how many bytes of changes are collected before they are passed to a busy
	// committer.
	batchBytes = 4 << 20
)

// commitQueue passes jobs to the committer, the goroutine that writes batches to Badger.
type commitQueue struct {
	limit   int64         // of the backlog
	backlog atomic.Int64  // bytes that the committer has not written yet
	drained chan struct{} // gets a token when the backlog is small enough again

	mu         sync.Mutex
	work       sync.Cond
	jobs       []commitJob
	writing    bool // the committer is working on a job
	paused     bool // the committer waits for more changes; see commitPause
	pauseEnded bool
	closed     bool
}

func newCommitQueue(limit int64) *commitQueue {
	q := &commitQueue{limit: limit, drained: make(chan struct{}, 1)}
	q.work.L = &q.mu
	return q
}

// idle reports whether the committer has nothing to do and does not pause.
func (q *commitQueue) idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return !q.writing && !q.paused && len(q.jobs) == 0
}

func (q *commitQueue) push(j commitJob) {
	q.backlog.Add(j.bytes())
	q.mu.Lock()
	defer q.mu.Unlock()
	q.jobs = append(q.jobs, j)
	q.work.Broadcast()
}

// written subtracts a finished job from the backlog.
func (q *commitQueue) written(j commitJob) {
	n := j.bytes()
	left := q.backlog.Add(-n)
	if n > 0 && left <= q.limit {
		env.Signal(q.drained)
	}
}

// commitPause is how long the committer waits for more changes after it has written a batch. It
// does not wait if there are many changes or if a caller needs them on disk. A batch costs a sync,
// and passes through about six goroutines of Badger. That takes more from the log and from clients
// than the changes themselves. etcd writes its database at the same interval.
const commitPause = 100 * time.Millisecond

// next waits for a job. When a pause ends, it calls collect, which pushes the changes that were
// made meanwhile.
func (q *commitQueue) next(collect func()) (j commitJob, more bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.writing = false
	q.work.Broadcast()
	for len(q.jobs) == 0 && !q.closed {
		if !q.pauseEnded {
			q.work.Wait()
			continue
		}
		q.pauseEnded = false
		q.mu.Unlock() // the state lock must be taken before q.mu
		collect()
		q.mu.Lock()
	}
	if len(q.jobs) == 0 {
		return commitJob{}, false
	}
	j = q.jobs[0]
	q.jobs[0] = commitJob{}
	q.jobs = q.jobs[1:]
	q.writing = true
	return j, true
}

func (q *commitQueue) startPause() {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.paused {
		q.paused = true
		time.AfterFunc(commitPause, q.endPause)
	}
}

// endPause ends the pause and wakes the committer.
func (q *commitQueue) endPause() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.paused, q.pauseEnded = false, true
	q.work.Broadcast()
}

// isShort reports whether the committer has so few waiting batches that clients need not wait.
func (q *commitQueue) isShort() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.jobs) <= queueLimit || q.closed
}

// waitUntilShort waits until the committer has few waiting batches.
func (q *commitQueue) waitUntilShort(ctx context.Context) error {
	defer context.AfterFunc(ctx, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.work.Broadcast()
	})()
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.jobs) > queueLimit && !q.closed && ctx.Err() == nil {
		q.work.Wait()
	}
	return ctx.Err()
}

// failSyncs reports the error to callers that wait until the key space is on disk, such as a
// snapshot.
func (q *commitQueue) failSyncs(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := range q.jobs {
		if refuse := q.jobs[i].noSpace; refuse != nil {
			refuse(err)
			q.jobs[i] = commitJob{}
		}
	}
}

// close lets the committer end when it has done all jobs.
func (q *commitQueue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.work.Broadcast()
}
