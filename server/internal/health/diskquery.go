package health

import (
	"sync"
	"time"
)

// diskQueryWait is how long a report waits for the disk.
const diskQueryWait = 500 * time.Millisecond

// DiskQuery reads a value for reports from the file system, such as the size of a directory. If the
// disk is slow or hangs, reports get the previous value.
type DiskQuery[T any] struct {
	mu      sync.Mutex
	value   T
	running chan struct{} // closed when the current read has finished; nil if there is none
	started time.Time     // when the current read began
}

// Get calls read in a goroutine, unless an earlier call is still running. The goroutine only
// stores the result, so the server need not wait for it when it stops.
func (q *DiskQuery[T]) Get(read func() T) T {
	q.mu.Lock()
	if q.running == nil {
		q.running, q.started = make(chan struct{}), time.Now()
		go func() { q.finish(read()) }()
	}
	running, wait := q.running, diskQueryWait-time.Since(q.started)
	q.mu.Unlock()
	select {
	case <-running:
	case <-time.After(wait):
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.value
}

func (q *DiskQuery[T]) finish(value T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	close(q.running)
	q.value, q.running = value, nil
}
