package console

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"zebu/internal/sys/sleep"
)

const (
	// maxJobs is the number of jobs that run or wait. Only one runs.
	maxJobs = 8
	// A job reads for jobSlice, and then rests for as long. So it takes half a processor at most.
	jobSlice = 2 * time.Millisecond
)

// job is a call that reads the server's files. It has no time limit, and ends when the page
// disconnects.
type job struct {
	*request
	read    atomic.Int64 // transactions and znodes
	resumed time.Time
}

// jobLine is one line of the answer. The last one has a result or a failure.
type jobLine struct {
	Read   int64 `json:"read"`
	Result any   `json:"result,omitempty"`
	*failure
}

// pace counts a step of the reading, and leaves the processor and the disk to the clients.
func (j *job) pace() error {
	j.read.Add(1)
	if time.Since(j.resumed) < jobSlice {
		return nil
	}
	sleep.For(j.ctx, jobSlice)
	j.resumed = time.Now()
	return j.ctx.Err()
}

// jobCall returns the handler of a job. In addition to a, the user must be allowed to see old
// values.
func jobCall[In any](c *console, a access, run func(*job, *In) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, hr *http.Request) {
		ctx, cancel := context.WithCancel(hr.Context())
		defer cancel()
		j := &job{request: &request{Request: hr, ctx: ctx}}
		var in In
		err := c.accept(w, j.request, a, &in)
		if err == nil {
			err = c.authorizeHistory(j.request, a)
		}
		if err != nil {
			writeError(w, err)
			return
		}
		select {
		case c.jobs <- struct{}{}:
			defer func() { <-c.jobs }()
		default:
			writeError(w, fail(http.StatusTooManyRequests,
				"Too many concurrent history searches on this server."))
			return
		}
		send := startLines(w)
		var progress sync.WaitGroup
		progress.Go(func() {
			c.sendProgress(j, send)
			cancel()
		})
		stopProgress := func() {
			cancel()
			progress.Wait()
		}
		// The job runs in this goroutine, where a panic over a damaged file ends only the request.
		defer stopProgress()
		last := c.runJob(j, func() (any, error) { return run(j, &in) })
		stopProgress()
		send(last)
	}
}

// runJob calls run when no other job runs.
func (c *console) runJob(j *job, run func() (any, error)) jobLine {
	select {
	case c.runningJob <- struct{}{}:
		defer func() { <-c.runningJob }()
	case <-j.ctx.Done():
		return jobLine{failure: errNotServing}
	}
	result, err := run()
	if err != nil {
		return jobLine{failure: toFailure(err)}
	}
	return jobLine{Read: j.read.Load(), Result: result}
}

// sendProgress sends lines until the job ends, the page disconnects or the server stops.
func (c *console) sendProgress(j *job, send func(any) bool) {
	tick := time.NewTicker(batchInterval)
	defer tick.Stop()
	for {
		select {
		case <-j.ctx.Done():
			return
		case <-c.Server.Stopped():
			return
		case <-tick.C:
			if !send(jobLine{Read: j.read.Load()}) {
				return
			}
		}
	}
}
