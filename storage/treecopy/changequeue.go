package treecopy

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
	taken       int
	missedSince time.Time // from when on events may have been missed; zero if none were
	aliveAt     time.Time // of the last check that the source has passed
	lost        bool      // the source has failed the last check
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

// resync requests a comparison of the whole tree. If events may have been missed, since says from
// when on. Otherwise it is zero.
func (q *changeQueue) resync(since time.Time) {
	q.mu.Lock()
	q.all, q.missedSince = true, earlier(q.missedSince, since)
	q.mu.Unlock()
	q.signal()
}

// recordCheck records a check of the source, and reports whether its result differs from the last.
func (q *changeQueue) recordCheck(aliveAt time.Time, lost bool) (changed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	changed = q.lost != lost
	q.aliveAt, q.lost = aliveAt, lost
	return changed
}

// earlier returns the earlier time, unless that is zero.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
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
	q.oldestTaken, q.taken, q.missedSince = q.missedSince, len(q.dirty), time.Time{}
	for p, t := range q.dirty {
		paths = append(paths, p)
		q.oldestTaken = earlier(q.oldestTaken, t)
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

// backlog returns the number of pending changes, for how long the destination may have been
// behind, and whether the source is lost.
func (q *changeQueue) backlog() (pending int, lag time.Duration, lost bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	oldest := earlier(q.oldestTaken, q.missedSince)
	if q.lost || time.Since(q.aliveAt) > checkOverdue {
		oldest = earlier(oldest, q.aliveAt)
	}
	for _, t := range q.dirty {
		oldest = earlier(oldest, t)
	}
	if !oldest.IsZero() {
		lag = time.Since(oldest)
	}
	return q.taken + len(q.dirty), lag, q.lost
}
