package mirror

import (
	"sync"
	"time"
)

// changeQueue collects the paths that have changed at the source and have not been copied yet. It
// holds each path once, however often the path changes.
type changeQueue struct {
	wake chan struct{} // buffered, so that a signal is not lost

	mu          sync.Mutex
	dirty       map[string]time.Time // path -> time of its first change
	all         bool                 // events may have been missed
	oldestTaken time.Time            // time of the oldest change that is being copied; zero if none
	// taken is the number of changes that are being copied.
	taken int
}

func newChangeQueue() *changeQueue {
	return &changeQueue{wake: make(chan struct{}, 1), dirty: map[string]time.Time{}}
}

func (q *changeQueue) add(path string) {
	q.mu.Lock()
	if _, known := q.dirty[path]; !known {
		q.dirty[path] = time.Now()
	}
	q.mu.Unlock()
	q.signal()
}

// resync requests a comparison of the whole tree, because events may have been missed.
func (q *changeQueue) resync() {
	q.mu.Lock()
	q.all = true
	q.mu.Unlock()
	q.signal()
}

func (q *changeQueue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// take empties the queue. The changes that it returns count as pending until the next call of take
// or markCopied.
func (q *changeQueue) take() (paths []string, all bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.oldestTaken, q.taken = time.Time{}, len(q.dirty)
	for p, t := range q.dirty {
		paths = append(paths, p)
		if q.oldestTaken.IsZero() || t.Before(q.oldestTaken) {
			q.oldestTaken = t
		}
	}
	q.dirty = map[string]time.Time{}
	all, q.all = q.all, false
	return paths, all
}

// markCopied records that all changes from take have been copied.
func (q *changeQueue) markCopied() {
	q.mu.Lock()
	q.oldestTaken, q.taken = time.Time{}, 0
	q.mu.Unlock()
}

// backlog returns the number of pending changes and the age of the oldest.
func (q *changeQueue) backlog() (pending int, lag time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	oldest := q.oldestTaken
	for _, t := range q.dirty {
		if oldest.IsZero() || t.Before(oldest) {
			oldest = t
		}
	}
	if !oldest.IsZero() {
		lag = time.Since(oldest)
	}
	return q.taken + len(q.dirty), lag
}
