package health

import (
	"sync/atomic"

	"zebu/proto"
)

// Stopwatch measures how long a job has been running. Any goroutine may read it.
type Stopwatch struct{ startPlusOne atomic.Int64 }

// Start records that a job begins.
func (w *Stopwatch) Start(now proto.Millis) { w.startPlusOne.Store(int64(now) + 1) }

// Stop records that the job has ended.
func (w *Stopwatch) Stop() { w.startPlusOne.Store(0) }

// Elapsed returns 0 if no job is running.
func (w *Stopwatch) Elapsed(now proto.Millis) proto.Millis {
	if n := w.startPlusOne.Load(); n != 0 {
		return now - proto.Millis(n-1)
	}
	return 0
}
