package certs

import (
	"context"
	"slices"
	"sync"
	"time"
)

// pollInterval is the time between two checks of all files.
const pollInterval = time.Minute

// Links contains the sources of all links of a server, for metrics and for [Source.Poll]. The zero
// value is empty. Its methods can be called from several goroutines.
type Links struct {
	mu   sync.Mutex
	list []*Source
}

// Add adds the source of a link.
func (l *Links) Add(s *Source) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.list = append(l.list, s)
}

// All returns the sources in the order in which they were added.
func (l *Links) All() []*Source {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.list)
}

// Run calls [Source.Poll] of all sources once a minute until ctx ends. Then it ends the handshakes
// that wait for a revocation list.
func (l *Links) Run(ctx context.Context) {
	ticker := time.NewTicker(pollInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			for _, s := range l.All() {
				s.stop()
			}
			return
		case now := <-ticker.C:
			for _, s := range l.All() {
				s.Poll(now)
			}
		}
	}
}

// End returns the time at which the first of all certificates expires. It returns the zero time if
// there are no certificates.
func (l *Links) End() time.Time {
	var first time.Time
	for _, s := range l.All() {
		for _, c := range s.Certificates() {
			if first.IsZero() || c.NotAfter.Before(first) {
				first = c.NotAfter
			}
		}
	}
	return first
}
