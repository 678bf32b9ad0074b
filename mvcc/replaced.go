package mvcc

import (
	"encoding/binary"
	"math"
)

// The index has the last version of each key in a tree, and what a compaction may delete in two
// queues. Both are in the order of the revisions from which their elements can be deleted. So a
// compaction takes elements from their fronts, and looks at nothing that stays. Neither queue has a
// pointer for each element.

// position identifies an element of [replacedVersions]. Positions start at 1 and are never reused.
type position uint64

// replacedVersion is a version of a key that is not its last one.
type replacedVersion struct {
	version
	until int64    // the revision of the next change of the key
	older position // the version before; 0 if there is none
	// skip is the distance to an earlier version of the key, 2^height-1 versions back, or 0. These
	// links form a skew binary list, in which a search takes a logarithmic number of steps.
	skip      uint32
	height    uint8
	tombstone bool
	delayed   bool // [delayedDeletes] has the version too, and decides when it is deleted
}

// replacedChunk is the number of versions that are allocated and freed together.
const replacedChunk = 256

// replacedVersions is a queue of versions in the order in which they were replaced.
type replacedVersions struct {
	chunks  []*[replacedChunk]replacedVersion
	removed position // the last one that was removed
	last    position
}

// at returns the version at a position, or nil if that is 0 or has been removed.
func (q *replacedVersions) at(p position) *replacedVersion {
	if p <= q.removed {
		return nil
	}
	return &q.chunks[(p-1)/replacedChunk-q.removed/replacedChunk][(p-1)%replacedChunk]
}

// skipTarget returns where the skip link of the version at p leads, or 0.
func (q *replacedVersions) skipTarget(p position) position {
	if v := q.at(p); v != nil && v.skip != 0 {
		return p - position(v.skip)
	}
	return 0
}

// push adds a version, and sets its skip link.
func (q *replacedVersions) push(v replacedVersion) position {
	if q.last%replacedChunk == 0 {
		q.chunks = append(q.chunks, new([replacedChunk]replacedVersion))
	}
	q.last++
	target, middle := v.older, q.skipTarget(v.older)
	v.height = 1
	if m := q.at(middle); m != nil && m.height == q.at(v.older).height {
		target, v.height = q.skipTarget(middle), m.height+1
	}
	if target > q.removed && q.last-target <= math.MaxUint32 {
		v.skip = uint32(q.last - target)
	}
	*q.at(q.last) = v
	return q.last
}

// find returns the newest version at or before a revision, among the one at p and the older ones of
// its key. It returns nil if there is none.
func (q *replacedVersions) find(p position, rev int64) *replacedVersion {
	for {
		v := q.at(p)
		if v == nil || v.main <= rev {
			return v
		}
		target := q.skipTarget(p)
		p = v.older
		if far := q.at(target); far != nil && far.main > rev {
			p = target
		}
	}
}

// front returns the version that was replaced first, or nil if the queue is empty.
func (q *replacedVersions) front() *replacedVersion {
	if q.removed == q.last {
		return nil
	}
	return q.at(q.removed + 1)
}

func (q *replacedVersions) pop() {
	q.removed++
	if q.removed%replacedChunk == 0 {
		q.chunks[0] = nil
		q.chunks = q.chunks[1:]
	}
}

// delayedDelete is a change that stays until a later revision than its own is compacted.
type delayedDelete struct {
	version
	tombstone bool
	key       []byte // only for a tombstone
}

const (
	delayedChunkBytes = 8 << 10
	delayedHeadLen    = 8 + 4 + 4 + 4 + 1 // the version, the length of the key, and tombstone
)

// delayedDeletes is a queue of changes in the order of their revisions.
type delayedDeletes struct{ chunks [][]byte }

func (q *delayedDeletes) push(d delayedDelete) {
	size, last := delayedHeadLen+len(d.key), len(q.chunks)-1
	if last < 0 || len(q.chunks[last])+size > cap(q.chunks[last]) {
		q.chunks = append(q.chunks, make([]byte, 0, max(size, delayedChunkBytes)))
		last++
	}
	b := binary.LittleEndian.AppendUint64(q.chunks[last], uint64(d.main))
	for _, n := range [...]uint32{d.sub, d.size, uint32(len(d.key))} {
		b = binary.LittleEndian.AppendUint32(b, n)
	}
	tombstone := byte(0)
	if d.tombstone {
		tombstone = 1
	}
	q.chunks[last] = append(append(b, tombstone), d.key...)
}

// front returns the oldest change, if there is one.
func (q *delayedDeletes) front() (d delayedDelete, ok bool) {
	if len(q.chunks) == 0 {
		return delayedDelete{}, false
	}
	b := q.chunks[0]
	d.main = int64(binary.LittleEndian.Uint64(b))
	d.sub, d.size = binary.LittleEndian.Uint32(b[8:]), binary.LittleEndian.Uint32(b[12:])
	d.tombstone = b[20] == 1
	d.key = b[delayedHeadLen:][:binary.LittleEndian.Uint32(b[16:])]
	return d, true
}

func (q *delayedDeletes) pop() {
	d, _ := q.front()
	q.chunks[0] = q.chunks[0][delayedHeadLen+len(d.key):]
	if len(q.chunks[0]) == 0 {
		q.chunks[0] = nil
		q.chunks = q.chunks[1:]
	}
}
