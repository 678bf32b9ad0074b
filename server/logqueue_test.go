package server

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/server/internal/env"
)

// TestNoWriteAfterFailedTruncation checks that batches are skipped after a truncation has failed.
// They do not continue the history that is on disk.
func TestNoWriteAfterFailedTruncation(t *testing.T) {
	w := newLogWriter(env.New(nil, nil)) // without a store: a write would panic
	done := func() error { return nil }
	w.queue.enqueueFunc(func() error { w.queue.skipBatches = true; return nil }, done)
	w.queue.current.Add(1, []byte("transaction"))
	w.queue.enqueueFunc(func() error { w.queue.skipBatches = false; return nil }, done)
	go w.run()
	for i, batch := range []bool{false, true, false} {
		job := <-w.finished
		if job.err != nil || (job.batch != nil) != batch || job.skipped != batch {
			t.Fatalf("job %d: %+v, want no error, with batch and skipped both %t", i, job, batch)
		}
	}
	w.queue.close()
	_, ok := <-w.finished
	assert.False(t, ok, "still skipping, or more jobs than there were")
	assert.False(t, w.queue.skipBatches, "still skipping, or more jobs than there were")
}

func TestInlineBatchDoesNotOvertakeAnEarlierJob(t *testing.T) {
	w := newLogWriter(env.New(nil, nil))
	w.finishInline = func(logJob) bool { return true }
	finishBatch := func() {
		w.queue.current.Add(1, []byte("transaction"))
		job, _ := w.queue.next()
		w.finish(job)
		w.queue.finishBatch(job.batch)
	}
	finishBatch()
	assert.Empty(t, w.finished, "a lone batch is finished inline")

	w.queue.enqueueFunc(func() error { return nil }, nil)
	epoch, _ := w.queue.next()
	w.finish(epoch)
	finishBatch()
	assert.Len(t, w.finished, 2, "both jobs go to the loop")
}
