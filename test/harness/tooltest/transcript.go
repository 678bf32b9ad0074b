// Package tooltest helps the tests of commands: it collects their output and compares it with
// golden files, writes key stores, and has a fake server that answers four-letter words.
package tooltest

import (
	"regexp"
	"sync"
	"testing"
	"time"

	"zebu/test/harness/wait"
)

// Transcript collects the output of a command.
type Transcript struct {
	// Position is the end of the last match of Await. A test may set it back to search again.
	Position int

	mu      sync.Mutex
	text    string
	changed chan struct{} // closed at the next change
}

// NewTranscript returns an empty transcript.
func NewTranscript() *Transcript { return &Transcript{changed: make(chan struct{})} }

// Write implements [io.Writer].
func (t *Transcript) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text += string(p)
	close(t.changed)
	t.changed = make(chan struct{})
	return len(p), nil
}

// Await waits for output that matches pattern, after the previous match. It returns the match and
// its groups.
func (t *Transcript) Await(tb testing.TB, pattern string) []string {
	tb.Helper()
	limit := time.After(wait.Limit)
	for expression := regexp.MustCompile(pattern); ; {
		t.mu.Lock()
		changed, found := t.changed, expression.FindStringSubmatchIndex(t.text[t.Position:])
		if found != nil {
			groups := expression.FindStringSubmatch(t.text[t.Position:])
			t.Position += found[1]
			t.mu.Unlock()
			return groups
		}
		text := t.text
		t.mu.Unlock()
		select {
		case <-changed:
		case <-limit:
			tb.Fatalf("waited for %q in:\n%s", pattern, text)
		}
	}
}

// Text returns all output so far.
func (t *Transcript) Text() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text
}
