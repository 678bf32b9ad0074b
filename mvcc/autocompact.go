package mvcc

import "zebu/proto"

// Intervals of automatic compaction, in milliseconds, as in etcd.
const (
	revisionInterval    proto.Millis = 5 * 60 * 1000
	maxPeriodicInterval proto.Millis = 60 * 60 * 1000
	samplesPerInterval               = 10
)

// AutoCompact decides when to compact, and at which revision. Every server has one, so that a new
// leader has the past revisions. Only the leader proposes the result. Times are from a monotonic
// clock.
type AutoCompact struct {
	keep     int64        // revisions to keep; 0 if history is kept by time
	period   proto.Millis // how long to keep history
	next     proto.Millis // when to call Tick
	due      proto.Millis // time of the next compaction, if history is kept by time
	samples  []int64      // revisions, one for each tenth of an interval, the newest last
	proposed int64
	at       proto.Millis // when that was proposed
}

// CompactByTime keeps the history of a period, in milliseconds, as etcd's mode "periodic". It
// compacts for the first time after one period. Later it compacts once a period, or once an hour if
// the period is longer.
func CompactByTime(now, period proto.Millis) *AutoCompact {
	return &AutoCompact{period: period, next: now, due: now + period}
}

// CompactByRevision keeps the given number of revisions, as etcd's mode "revision". It compacts
// every five minutes.
func CompactByRevision(now proto.Millis, keep int64) *AutoCompact {
	return &AutoCompact{keep: keep, next: now + revisionInterval}
}

// Next returns when to call Tick.
func (a *AutoCompact) Next() proto.Millis { return a.next }

// Tick returns the revision to compact at, or 0. revision is the current revision, and compacted is
// that of the last compaction. If a proposal was lost, Tick returns it again.
func (a *AutoCompact) Tick(now proto.Millis, revision, compacted int64) int64 {
	if now < a.next {
		return 0
	}
	if a.keep > 0 {
		a.next = now + revisionInterval
		return uncompactedOrZero(revision-a.keep, compacted)
	}
	interval := min(a.period, maxPeriodicInterval)
	sampling := max(1, interval/samplesPerInterval)
	a.next = now + sampling
	a.samples = append(a.samples, revision)
	if keep := int(a.period/sampling) + 1; len(a.samples) > keep {
		a.samples = append(a.samples[:0], a.samples[len(a.samples)-keep:]...)
	}
	if a.proposed != 0 && a.proposed <= compacted {
		a.proposed, a.due = 0, a.at+interval
	}
	rev := uncompactedOrZero(a.samples[0], compacted)
	if now < a.due || rev == 0 {
		return 0
	}
	a.proposed, a.at = rev, now
	return rev
}

// uncompactedOrZero returns rev if a compaction at rev has an effect, otherwise 0.
func uncompactedOrZero(rev, compacted int64) int64 {
	if rev <= max(0, compacted) {
		return 0
	}
	return rev
}
