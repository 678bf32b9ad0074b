package server

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"zebu/server/internal/env"
)

// TestNoWriteAfterFailedTruncation checks that batches are skipped after a truncation has failed.
// They do not continue the history that is on disk.
func TestNoWriteAfterFailedTruncation(t *testing.T) {
	w := newLogWriter(env.New(nil, nil, nil)) // without a store: a write would panic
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
