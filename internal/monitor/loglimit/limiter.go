// Package loglimit limits how often a message is logged.
package loglimit

import (
	"sync"
	"time"
)

// Limiter allows one message for each subject in a period, and counts the others.
type Limiter struct {
	Period time.Duration

	mu   sync.Mutex
	last map[string]*lastLogged
}

type lastLogged struct {
	at      time.Time
	skipped int
}

// maxSubjects is how many subjects a [Limiter] distinguishes. It treats further ones as one.
const maxSubjects = 1000

// Allow reports whether a message about this subject may be logged now, and how many have been
// skipped since the last one.
func (l *Limiter) Allow(subject string, now time.Time) (skipped int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.last == nil {
		l.last = map[string]*lastLogged{}
	}
	if l.last[subject] == nil && len(l.last) >= maxSubjects {
		for s, e := range l.last {
			if now.Sub(e.at) >= l.Period {
				delete(l.last, s)
			}
		}
		if len(l.last) >= maxSubjects {
			subject = ""
		}
	}
	e := l.last[subject]
	if e == nil {
		l.last[subject] = &lastLogged{at: now}
		return 0, true
	}
	if now.Sub(e.at) < l.Period {
		e.skipped++
		return 0, false
	}
	skipped = e.skipped
	*e = lastLogged{at: now}
	return skipped, true
}
