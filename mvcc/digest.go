package mvcc

import (
	"hash/crc32"
	"slices"
)

// digest is kept up to date with every change, so that [Store.Digest] costs nothing. Its parts are
// sums of the hashes of records, from which a record can be taken out again. It is not stored: Open
// computes it from the records that it reads anyway.
type digest struct {
	current uint64 // the last change of each key that exists, and all leases, alarms, users, roles
	// changes[i] is the sum of all changes up to revision first+i. Only differences between its
	// elements have a meaning, because older changes may have been deleted before Open.
	changes []uint64
	first   int64 // the revision of the last compaction, at least 1
}

// Digest returns a hash of everything that clients can read: the keys, their changes since the last
// compaction, the revisions, leases, alarms, users and roles. Stores that have applied the same
// records have the same digest, however far each has got with deleting compacted changes.
//
// Servers of different versions compare it, so its definition must not change.
func (s *Store) Digest() uint64 {
	d := &s.digest
	history := d.changes[len(d.changes)-1] - d.changes[0]
	sum := mix(d.current)
	sum = mix(sum + history)
	sum = mix(sum + uint64(s.meta.Revision))
	return mix(sum + uint64(s.meta.Scheduled))
}

func newDigest(compacted int64) digest {
	return digest{changes: []uint64{0}, first: max(compacted, 1)}
}

// setCurrent adds the checksum of a change of the key with entry e, before the index has it.
func (d *digest) setCurrent(e *entry, sum uint32, tombstone bool) {
	if e.live {
		d.current -= mix(uint64(e.checksum))
	}
	if !tombstone {
		e.checksum = sum
		d.current += mix(uint64(sum))
	}
}

// addToHistory adds the checksum of a change. Changes come in order, and after a compaction no
// revision is without one.
func (d *digest) addToHistory(rev int64, sum uint32) {
	if rev <= d.first {
		return
	}
	last := len(d.changes) - 1
	if rev > d.first+int64(last) {
		d.changes = append(d.changes, d.changes[last])
		last++
	}
	d.changes[last] += mix(uint64(sum))
}

// sumUpTo returns the element of changes for a revision, or the first one if it is compacted.
func (d *digest) sumUpTo(rev int64) uint64 { return d.changes[max(0, rev-d.first)] }

// compact forgets the changes up to a revision.
func (d *digest) compact(rev int64) {
	if rev > d.first {
		dropped := int(rev - d.first)
		d.changes = d.changes[dropped:]
		if dropped > len(d.changes) {
			d.changes = slices.Clone(d.changes) // frees the old array
		}
		d.first = rev
	}
}

// add and remove are for records other than changes.
func (d *digest) add(key, value []byte)    { d.current += mix(uint64(recordChecksum(key, value))) }
func (d *digest) remove(key, value []byte) { d.current -= mix(uint64(recordChecksum(key, value))) }

func recordChecksum(key, value []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
}

// mix is SplitMix64. A CRC is linear, so errors in two records could cancel each other in a sum of
// plain CRCs.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
