package top

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Limits of one search for znodes or keys.
const (
	maxFound   = 1000
	maxScanned = 100_000
)

var (
	errLimit   = errors.New("stopped at the limit")
	errStopped = errors.New("stopped")
)

// searchResults are the results of a search so far.
type searchResults struct {
	names           []string // only appended to, so goroutines can share them
	scanned, denied int
	last            string // the last name that was examined
}

// scan collects results in the goroutine of a search.
type scan struct {
	searchResults
	publish    func(searchResults)
	lastUpdate time.Time
}

// add records an examined name, or returns errLimit.
func (s *scan) add(name string, matches bool) error {
	if len(s.names) == maxFound || s.scanned == maxScanned {
		return errLimit
	}
	s.scanned++
	s.last = name
	if matches {
		s.names = append(s.names, name)
	}
	if time.Since(s.lastUpdate) >= batchInterval {
		s.publish(s.searchResults)
		s.lastUpdate = time.Now()
	}
	return nil
}

// search is a list that a goroutine fills.
type search struct {
	searchResults
	cancel   context.CancelFunc // nil unless it runs
	err      error
	selected cursor
}

// run replaces the list with what f finds.
func (s *search) run(parent *tasks, f func(*tasks, *scan) error) {
	s.stop()
	t, cancel := parent.child()
	*s = search{cancel: cancel}
	t.group.Go(func() {
		sc := &scan{publish: func(now searchResults) { t.update(func() { s.searchResults = now }) }}
		err := f(t, sc)
		t.update(func() {
			s.stop()
			s.searchResults, s.err = sc.searchResults, err
		})
	})
}

// stop cancels the search and keeps its results. It reports whether the search was running.
func (s *search) stop() bool {
	if s.cancel == nil {
		return false
	}
	s.cancel()
	s.cancel, s.err = nil, errStopped
	return true
}

// stopped reports whether the user or a limit has ended the search.
func (s *search) stopped() bool {
	return errors.Is(s.err, errLimit) || errors.Is(s.err, errStopped)
}

func (s *search) render(c *canvas, heading string) {
	counts := fmt.Sprintf("%d found, %d examined", len(s.names), s.scanned)
	if s.denied > 0 {
		counts += fmt.Sprintf(", %d not readable", s.denied)
	}
	switch {
	case s.cancel != nil:
		c.line(dim, counts+": searching, Esc stops")
	case s.err == nil:
		c.line(dim, counts+": complete")
	case s.stopped():
		c.line(bold, counts+": "+s.err.Error())
	default:
		c.errorLines(s.err)
	}
	c.y++
	if len(s.names) > 0 {
		c.list(heading, s.names, s.selected)
	}
}
