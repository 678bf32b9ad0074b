// Package logspool keeps a log that hangs from stopping the program that writes it. Standard error
// can be a pipe that is not read, or a file on a disk that hangs.
package logspool

import (
	"io"
	"sync"
	"time"
)

const (
	// patience is how long a call waits until its line has been written.
	patience = 50 * time.Millisecond
	// maxBytes is the size of the lines that can wait in memory.
	maxBytes = 4 << 20
)

// Writer passes lines to another writer, in order. While that writer is fast, a call returns when
// its line has been written, so that a crash loses nothing. Otherwise the lines wait in memory, and
// are dropped if there are too many. Errors of the other writer are ignored.
//
// It is safe for concurrent use. It has a goroutine only while lines wait.
type Writer struct {
	out io.Writer
	// Dropped, if it is set, is called with the number of dropped lines when the other writer has
	// caught up. It may call Write.
	Dropped func(lines int)

	mu      sync.Mutex
	next    *chunk // nil if no line waits
	current *chunk // is being written; nil if there is no goroutine
	behind  bool   // a call has timed out, and the other writer has not caught up since
	dropped int
}

// chunk has the lines for one call of the other writer.
type chunk struct {
	lines   []byte
	written chan struct{}
}

// New returns a Writer for out.
func New(out io.Writer) *Writer { return &Writer{out: out} }

// Write never blocks for long, and never fails.
func (w *Writer) Write(line []byte) (int, error) {
	w.mu.Lock()
	if w.next != nil && len(w.next.lines)+len(line) > maxBytes {
		w.dropped++
		w.mu.Unlock()
		return len(line), nil
	}
	c, behind := w.add(line), w.behind
	w.mu.Unlock()
	if !behind {
		w.await(c, patience)
	}
	return len(line), nil
}

// Sync waits up to a second until all lines have been written.
func (w *Writer) Sync() error {
	w.mu.Lock()
	c := w.add(nil)
	w.mu.Unlock()
	w.await(c, time.Second)
	return nil
}

// Lossless returns a writer for lines that must not be dropped, such as those of the audit log. Its
// Write waits until the line has been written, however long that takes.
func (w *Writer) Lossless() io.Writer { return lossless{w} }

type lossless struct{ w *Writer }

func (l lossless) Write(line []byte) (int, error) {
	l.w.mu.Lock()
	c := l.w.add(line)
	l.w.mu.Unlock()
	<-c.written
	return len(line), nil
}

// add appends a line to the next chunk, which it returns. The caller holds mu.
func (w *Writer) add(line []byte) *chunk {
	if w.next == nil {
		w.next = &chunk{written: make(chan struct{})}
	}
	c := w.next
	c.lines = append(c.lines, line...)
	if w.current == nil {
		w.current, w.next = c, nil
		go w.run(c)
	}
	return c
}

func (w *Writer) await(c *chunk, limit time.Duration) {
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-c.written:
	case <-timer.C:
		w.mu.Lock()
		w.behind = w.current != nil
		w.mu.Unlock()
	}
}

// run writes c and all later chunks.
func (w *Writer) run(c *chunk) {
	dropped := 0
	for c != nil {
		if len(c.lines) > 0 {
			_, _ = w.out.Write(c.lines) // there is no other log to report this to
		}
		close(c.written)
		w.mu.Lock()
		c = w.next
		w.current, w.next = c, nil
		if c == nil {
			dropped, w.dropped, w.behind = w.dropped, 0, false
		}
		w.mu.Unlock()
	}
	if dropped > 0 && w.Dropped != nil {
		w.Dropped(dropped)
	}
}
