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

func (f *changeQueue) add(path string) {
	f.mu.Lock()
	if _, known := f.dirty[path]; !known {
		f.dirty[path] = time.Now()
	}
	f.mu.Unlock()
	f.signal()
}

// resync requests a comparison of the whole tree, because events may have been missed.
func (f *changeQueue) resync() {
	f.mu.Lock()
	f.all = true
	f.mu.Unlock()
	f.signal()
}

func (f *changeQueue) signal() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// take empties the queue. The changes that it returns count as pending until the next call of take
// or markCopied.
func (f *changeQueue) take() (paths []string, all bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.oldestTaken, f.taken = time.Time{}, len(f.dirty)
	for p, t := range f.dirty {
		paths = append(paths, p)
		if f.oldestTaken.IsZero() || t.Before(f.oldestTaken) {
			f.oldestTaken = t
		}
	}
	f.dirty = map[string]time.Time{}
	all, f.all = f.all, false
	return paths, all
}

// markCopied records that all changes from take have been copied.
func (f *changeQueue) markCopied() {
	f.mu.Lock()
	f.oldestTaken, f.taken = time.Time{}, 0
	f.mu.Unlock()
}

// backlog returns the number of pending changes and the age of the oldest.
func (f *changeQueue) backlog() (pending int, lag time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	oldest := f.oldestTaken
	for _, t := range f.dirty {
		if oldest.IsZero() || t.Before(oldest) {
			oldest = t
		}
	}
	if !oldest.IsZero() {
		lag = time.Since(oldest)
	}
	return f.taken + len(f.dirty), lag
}
