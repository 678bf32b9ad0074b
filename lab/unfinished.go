package lab

import (
	"cmp"
	"slices"
)

// sample is a set of values. Some are only lower bounds, because the run has ended first.
type sample[T cmp.Ordered] struct{ exact, bounds []T }

// sorted returns all values in order, and the smallest percentile that is only a lower bound. That
// is 0 if all are exact.
func (s sample[T]) sorted() (all []T, atLeastFrom int) {
	all = slices.Concat(s.exact, s.bounds)
	slices.Sort(all)
	if len(s.bounds) == 0 {
		return all, 0
	}
	known, least := 0, slices.Min(s.bounds)
	for _, v := range s.exact {
		if v <= least {
			known++
		}
	}
	return all, 100*known/len(all) + 1
}

func isLowerBound(percentile, atLeastFrom int) bool {
	return atLeastFrom > 0 && percentile >= atLeastFrom
}

// addUnfinished adds the outages that still last, and the requests without a response.
func (c *collector) addUnfinished(w *world, m *Measures) {
	if c.noLeaderSince >= 0 {
		m.Leaderless = max(1, w.now-c.noLeaderSince)
		m.TimeToLeader = max(m.TimeToLeader, m.Leaderless)
	}
	if isWaiting := c.isWaiting(w); isWaiting || c.failedAt > 0 {
		wait := w.now - c.waitingSince
		if !isWaiting {
			wait = c.failedAt - c.waitingSince
		}
		m.Stalled = m.Leaderless > 0 || wait > c.usualGap()
		m.Unavailable = max(m.Unavailable, wait)
	}
	m.AckLatency, m.Unanswered = w.latencies(c.ackLat, true, m.Stalled)
	m.ReadLatency, m.ReadsUnanswered = w.latencies(c.readLat, false, false)
}

// usualGap is like usualWait, for the time between two acknowledged writes.
func (c *collector) usualGap() Micros {
	if len(c.ackLat) == 0 {
		return 0
	}
	return min(c.longestWait, attemptTimeout+2*slices.Min(c.ackLat))
}

// usualWait returns how long a request may be in flight at the end of a healthy run: as long as the
// slowest response took, unless that has waited for the end of an outage.
func usualWait(answered []Micros) Micros {
	if len(answered) == 0 {
		return 0
	}
	return min(slices.Max(answered), attemptTimeout+2*slices.Min(answered))
}

// latencies returns the quantiles of all writes or reads, and how many are overdue. A request that
// was given up ranks behind all that were answered.
func (w *world) latencies(answered []Micros, writes, stalled bool) (q Quantiles, overdue int64) {
	s, usual, slowest := sample[Micros]{exact: answered}, usualWait(answered), Micros(0)
	if len(answered) > 0 {
		slowest = slices.Max(answered)
	}
	for _, c := range w.writes.all {
		switch {
		case c.OK || (c.Op == "write") != writes:
		case c.Done != 0:
			s.bounds = append(s.bounds, max(slowest, c.Done-c.Sent))
		case stalled || w.now-c.sent > usual:
			s.bounds = append(s.bounds, w.now-c.sent)
			overdue++
		}
	}
	return quantiles(s), overdue
}

// isUnfinished reports whether a run has only a lower bound for a measure.
func (m *Measures) isUnfinished(name string) bool {
	switch name {
	case "timeToLeader":
		return m.Leaderless > 0
	case "unavailable":
		return m.Stalled || m.Abandoned
	case "ackLatency.p50":
		return isLowerBound(50, m.AckLatency.AtLeastFrom)
	case "ackLatency.p99":
		return isLowerBound(99, m.AckLatency.AtLeastFrom)
	case "readLatency.p50":
		return isLowerBound(50, m.ReadLatency.AtLeastFrom)
	case "readLatency.p99":
		return isLowerBound(99, m.ReadLatency.AtLeastFrom)
	}
	return false
}
