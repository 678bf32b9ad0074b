package server

import "testing"

// TestNoWriteAfterFailedTruncation checks that batches are skipped after a truncation has failed.
// They do not continue the history that is on disk.
func TestNoWriteAfterFailedTruncation(t *testing.T) {
	l := &loop{s: new(Server), log: newLogQueue(), fromLog: make(chan logJob, numBatches)} // without a store: a write would panic
	done := func() error { return nil }
	l.log.enqueueFunc(func() error { l.log.skipBatches = true; return nil }, done)
	l.log.current.Add(1, []byte("transaction"))
	l.log.enqueueFunc(func() error { l.log.skipBatches = false; return nil }, done)
	go l.runLog()
	for i, batch := range []bool{false, true, false} {
		job := <-l.fromLog
		if job.err != nil || (job.batch != nil) != batch || job.skipped != batch {
			t.Fatalf("job %d: %+v", i, job)
		}
	}
	l.log.close()
	if _, ok := <-l.fromLog; ok || l.log.skipBatches {
		t.Error("still skipping, or more jobs than there were")
	}
}
