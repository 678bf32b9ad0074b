package mvcc

// Every range response says how many keys are in the range, even if a limit returns only a few.
// Kubernetes lists in pages, so counting key by key would take most of the time. Therefore the
// index is divided into segments that know their counts.

// maxSegment is the number of entries above which a segment is split.
const maxSegment = 256

// segment has the counts of the entries from its first key up to the next segment.
type segment struct {
	entries int
	live    int64 // keys that exist now
	// No key has been created or deleted after the revision since. So live is also the count at
	// since and at all later revisions.
	since int64
}

// segmentOf returns the segment that contains a key, and its first key.
func (x *index) segmentOf(key string) (first string, s *segment) {
	s = &x.head
	x.segments.Descend(key, func(k string, found *segment) bool {
		first, s = k, found
		return false
	})
	return first, s
}

// added counts a new entry, whose key does not exist yet.
func (x *index) added(key string) {
	first, s := x.segmentOf(key)
	s.entries++
	if s.entries <= maxSegment {
		return
	}
	lower := segment{since: s.since}
	x.keys.Ascend(first, func(k string, e *entry) bool {
		if lower.entries == maxSegment/2 {
			x.segments.Set(k, &segment{s.entries - lower.entries, s.live - lower.live, s.since})
			return false
		}
		lower.entries++
		if e.exists() {
			lower.live++
		}
		return true
	})
	*s = lower
}

// remove removes an entry whose versions have all been compacted.
func (x *index) remove(key string) {
	x.keys.Delete(key)
	first, s := x.segmentOf(key)
	s.entries--
	if s.entries == 0 {
		x.segments.Delete(first)
	}
}

// put adds a change to the entry of a key.
func (x *index) put(key string, e *entry, v version) {
	if !e.exists() {
		_, s := x.segmentOf(key)
		s.live, s.since = s.live+1, v.main
	}
	e.put(v)
}

// end adds a deletion to the entry of a key.
func (x *index) end(key string, e *entry, v version) {
	if e.exists() {
		_, s := x.segmentOf(key)
		s.live, s.since = s.live-1, v.main
	}
	e.end(v)
}

// count returns how many keys of an interval exist at a revision that is not compacted.
func (x *index) count(iv interval, rev int64) (n int64) {
	if iv.single {
		return x.countEach(iv, rev)
	}
	var current *segment // the segment that starts at r.key, if there is one
	x.segments.Ascend(iv.key, func(first string, next *segment) bool {
		if !iv.contains(first) {
			return false
		}
		if current != nil && current.since <= rev {
			n += current.live
		} else {
			n += x.countEach(interval{key: iv.key, end: first}, rev)
		}
		iv.key, current = first, next
		return true
	})
	return n + x.countEach(iv, rev)
}

// countEach is like count, but looks at each entry.
func (x *index) countEach(iv interval, rev int64) (n int64) {
	x.visit(iv, func(_ string, e *entry) bool {
		if e.generationAt(rev) != nil {
			n++
		}
		return true
	})
	return n
}
