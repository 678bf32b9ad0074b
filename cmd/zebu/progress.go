package main

import (
	"fmt"
	"io"
	"sync"
	"time"

	"zebu/internal/sys/terminal"
)

// progress shows the progress of a command on standard error: on a terminal in one line that
// changes, elsewhere as a new line every ten seconds.
type progress struct {
	w     io.Writer
	every time.Duration

	mu      sync.Mutex
	last    time.Time // when the progress was last shown
	visible bool      // the terminal shows a progress line
}

func newProgress(w io.Writer) *progress {
	p := &progress{w: w, every: logInterval, last: time.Now()}
	if terminal.Is(w) {
		p.every = terminalInterval
	}
	return p
}

// show prints the progress, unless it did so less than one interval ago.
func (p *progress) show(text func() string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.last) < p.every {
		return
	}
	p.last = time.Now()
	if p.every == terminalInterval {
		fmt.Fprint(p.w, "\r\x1b[K"+text())
		p.visible = true
	} else {
		fmt.Fprintln(p.w, text())
	}
}

// clear removes the progress line, so that something else can be printed.
func (p *progress) clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.visible {
		fmt.Fprint(p.w, "\r\x1b[K")
		p.visible = false
	}
}
