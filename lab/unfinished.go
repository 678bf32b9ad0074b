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

// addUnfinished adds a write outage that still lasts, and the requests without a response.
func (c *collector) addUnfinished(w *world, m *Measures) {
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

// responses has the latencies of the successful writes or reads.
type responses struct {
	took       []Micros
	sinceFault []Micros // of the requests that were sent since the last fault
	inSequence int      // how many of these were sent after the previous such one was answered
	answeredAt Micros   // of the last one in that sequence
	settled    Micros   // the least latency before the last fault, if a sequence has shown it
}

// noteFault begins a new sample. One or two slow responses in sequence may have been stalls.
func (r *responses) noteFault() {
	if r.inSequence >= 3 {
		r.settled = slices.Min(r.sinceFault)
	}
	r.sinceFault, r.inSequence = nil, 0
}

func (r *responses) add(w *world, took Micros) {
	r.took = append(r.took, took)
	sent := w.now - took
	if sent < w.stats.lastFaultAt {
		return
	}
	r.sinceFault = append(r.sinceFault, took)
	if sent >= r.answeredAt {
		r.inSequence, r.answeredAt = r.inSequence+1, w.now
	}
}

// patience returns the longest wait that the latencies explain, or 0 if there are none. Only the
// requests since the last fault can show that it has slowed the system down for good.
func (r *responses) patience() Micros {
	switch {
	case len(r.sinceFault) > 0:
		return attemptTimeout + 2*slices.Min(r.sinceFault)
	case len(r.took) > 0:
		return attemptTimeout + 2*max(r.settled, slices.Min(r.took))
	}
	return 0
}

// usualGap returns how long a healthy run may go without an acknowledged write.
func (c *collector) usualGap() Micros { return min(c.longestWait, c.ackLat.patience()) }

// latencies returns the quantiles of all writes or reads, and how many are overdue. A request that
// was given up ranks behind all that were answered.
func (w *world) latencies(answered responses, writes, stalled bool) (q Quantiles, overdue int64) {
	s, slowest := sample[Micros]{exact: answered.took}, Micros(0)
	if len(answered.took) > 0 {
		slowest = slices.Max(answered.took)
	}
	usual := min(slowest, answered.patience()) // for a request in flight at the end of a healthy run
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
