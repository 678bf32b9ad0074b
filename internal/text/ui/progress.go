package ui

import (
	"fmt"
	"io"
	"sync"
	"time"

	"zebu/internal/text/terminal"
)

// The intervals at which progress is shown.
const (
	terminalInterval = 500 * time.Millisecond
	logInterval      = 10 * time.Second
)

// clearLine moves the cursor of a terminal to the start of its line, and erases the line.
const clearLine = "\r\x1b[K"

// Progress shows the progress of a command: on a terminal in one line that changes, elsewhere as a
// new line every ten seconds. Its methods can be called from several goroutines.
type Progress struct {
	w        io.Writer
	terminal bool

	mu      sync.Mutex
	last    time.Time // when Show last printed
	visible bool      // the terminal shows a progress line
}

// NewProgress returns a Progress that writes to w, which is usually standard error.
func NewProgress(w io.Writer) *Progress {
	return &Progress{w: w, terminal: terminal.Is(w), last: time.Now()}
}

// NewTerminalProgress is like [NewProgress], but shows nothing unless w is a terminal.
func NewTerminalProgress(w io.Writer) *Progress {
	if !terminal.Is(w) {
		w = io.Discard
	}
	return NewProgress(w)
}

// OnTerminal reports whether each progress line replaces the one before.
func (p *Progress) OnTerminal() bool { return p.terminal }

// Interval returns the time between two progress lines.
func (p *Progress) Interval() time.Duration {
	if p.terminal {
		return terminalInterval
	}
	return logInterval
}

// Show prints the progress, unless it did so less than one interval ago.
func (p *Progress) Show(text func() string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.last) >= p.Interval() {
		p.last = time.Now()
		p.print(text())
	}
}

// ShowNow prints the progress. It is for callers that keep the interval themselves.
func (p *Progress) ShowNow(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.print(text)
}

// Println prints a message that the next progress line does not overwrite.
func (p *Progress) Println(message string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clear()
	fmt.Fprintln(terminal.Writer(p.w), message)
}

// Clear removes the progress line, so that something else can be printed.
func (p *Progress) Clear() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clear()
}

func (p *Progress) print(text string) {
	if p.terminal {
		fmt.Fprint(p.w, clearLine+text)
		p.visible = true
	} else {
		fmt.Fprintln(p.w, text)
	}
}

func (p *Progress) clear() {
	if p.visible {
		fmt.Fprint(p.w, clearLine)
		p.visible = false
	}
}
