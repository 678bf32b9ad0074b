package mvcc

import (
	"cmp"
	"encoding/binary"
	"math"
)

// Revision identifies one change: Main is the revision of the key space that the change belongs to,
// and Sub is its index among the changes of that revision, from 0.
type Revision struct {
	Main int64
	Sub  int64
}

func (r Revision) compare(other Revision) int {
	if r.Main != other.Main {
		return cmp.Compare(r.Main, other.Main)
	}
	return cmp.Compare(r.Sub, other.Sub)
}

// First letters of the keys of records.
const (
	prefixChange = 'k'
	prefixLease  = 'l'
	prefixAlarm  = 'a'
	prefixAuth   = 'u'
	// 'x' is for records of the caller. They are in an image, but are no part of the state.
	prefixMeta = 'z' // the last, so that an image ends with it
)

const (
	changeKeyLen    = 1 + 8 + 1 + 8
	tombstoneMark   = 't'
	tombstoneKeyLen = changeKeyLen + 1
)

// metaKey is the key of the meta record, which says what state the storage has.
var metaKey = []byte{prefixMeta}

// appendChangeKey appends the storage key of a change.
func appendChangeKey(b []byte, r Revision, tombstone bool) []byte {
	b = append(b, prefixChange)
	b = binary.BigEndian.AppendUint64(b, uint64(r.Main))
	b = append(b, '_')
	b = binary.BigEndian.AppendUint64(b, uint64(r.Sub))
	if tombstone {
		b = append(b, tombstoneMark)
	}
	return b
}

// parseChangeKey parses the storage key of a change.
func parseChangeKey(k []byte) (r Revision, tombstone, ok bool) {
	switch {
	case len(k) == tombstoneKeyLen && k[changeKeyLen] == tombstoneMark:
		tombstone = true
	case len(k) != changeKeyLen:
		return Revision{}, false, false
	}
	r.Main = int64(binary.BigEndian.Uint64(k[1:]))
	r.Sub = int64(binary.BigEndian.Uint64(k[10:]))
	if k[0] != prefixChange || k[9] != '_' || r.Main < 0 || r.Sub < 0 || r.Sub > math.MaxUint32 {
		return Revision{}, false, false
	}
	return r, tombstone, true
}

// mainBound returns the storage key before all changes of a revision and after all earlier changes.
func mainBound(main int64) []byte {
	return binary.BigEndian.AppendUint64([]byte{prefixChange}, uint64(main))
}
