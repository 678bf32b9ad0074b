package admission

import (
	"cmp"
	"time"
)

const (
	// maxWindow is the largest size of the window.
	maxWindow = 16 << 20
	// maxDelay is the most that the queues may add to the latency, however far the servers are.
	maxDelay = 100 * time.Millisecond
	// fastSync is the time of a sync up to which the bounds do not depend on it.
	fastSync = 20 * time.Millisecond
	// minRound is the shortest time over which latencies are averaged.
	minRound = 20 * time.Millisecond
	// period is the time between two probes.
	period = 10 * time.Second
)

// bounds are the rules for a window.
type bounds struct {
	least    int64         // its smallest size
	slack    time.Duration // how much more than twice the base the latency may be
	maxDelay time.Duration // how much more than the base it may be in any case
}

// boundsFor returns the bounds for a disk whose syncs take so long. They grow with that time,
// because waiting for a sync is no queue: one sync makes any number of writes durable, and a
// smaller window would only make that number smaller.
func boundsFor(hasLight bool, sync time.Duration) bounds {
	b := bounds{least: 1 << 20, slack: 25 * time.Millisecond, maxDelay: maxDelay}
	if hasLight {
		b.least, b.slack = 64<<10, 2*time.Millisecond
	}
	if sync > fastSync {
		factor := float64(sync) / float64(fastSync)
		b.least = min(int64(float64(b.least)*factor), maxWindow)
		b.slack = time.Duration(float64(b.slack) * factor)
		b.maxDelay = time.Duration(float64(b.maxDelay) * factor)
	}
	return b
}

// window is the cost of the writes that may be in flight.
//
// No fixed size suits both a slow link and a long one. So the window grows while writes take about
// twice the base, and shrinks when they take longer. The base is the latency without queues. Twice
// that is needed to keep a disk busy: a write waits for one sync, and then for its own.
//
// The base is the average latency of the best round in this period and the previous one. Under a
// steady load no round is without queues. So each period begins with a probe: a round with the
// smallest size.
type window struct {
	size  int64
	round round

	period   int64
	best     [2]time.Duration // of this period and of the previous one; 0 if there was no round
	probing  bool
	draining bool // the probe waits until the writes in flight fit into the smallest size
}

// round measures the writes that have begun and ended since start.
type round struct {
	start time.Duration
	sum   time.Duration
	count int64
	full  bool // a write had to wait
}

// limit returns the size that applies now.
func (w *window) limit(b bounds) int64 {
	if w.probing {
		return b.least
	}
	return max(w.size, b.least)
}

// record records that a write has been answered. inFlight is the cost of the others in the window.
func (w *window) record(b bounds, began, now time.Duration, inFlight int64) {
	if p := int64(now / period); p != w.period {
		w.period, w.best = p, [2]time.Duration{0, w.best[0]}
		w.probing, w.draining = true, true
	}
	if w.draining {
		w.draining, w.round = inFlight > b.least, round{start: now}
		return
	}
	r := &w.round
	if began < r.start {
		return
	}
	r.sum += now - began
	r.count++
	if now-r.start >= minRound {
		w.endRound(b, max(1, r.sum/time.Duration(r.count)))
		*r = round{start: now}
	}
}

func (w *window) endRound(b bounds, latency time.Duration) {
	w.best[0] = min(cmp.Or(w.best[0], latency), latency)
	if w.probing {
		w.probing = false
		return
	}
	base := min(w.best[0], cmp.Or(w.best[1], latency))
	target := base + min(base+b.slack, b.maxDelay)
	factor := min(max(float64(target)/float64(latency), 0.25), 2)
	if !w.round.full {
		factor = min(factor, 0.9) // nothing shows that the size is still right
	}
	w.size = min(int64(float64(w.limit(b))*factor), maxWindow)
}
