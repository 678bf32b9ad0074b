package backend

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/dgraph-io/badger/v4"

	"zebu/mvcc"
)

// recordSum is the sum of the hashes of all records in a state; see "Lost records" in the
// documentation of the package. Commit records store it, so its definition must not change.
type recordSum uint64

// hasSum is set in the expiry time of a commit record whose other 63 bits are a recordSum. Badger
// takes that for a time which never comes.
const hasSum = 1 << 63

// hashRecord returns what a record of Badger adds to the sum.
func hashRecord(key, value []byte) recordSum {
	if !isSummed(key) {
		return 0
	}
	crc := crc32.Checksum(key, castagnoli)
	if !isChangeRecord(key) { // a change is written once, but its extent changes with each move
		crc = crc32.Update(crc, castagnoli, value)
	}
	// This is SplitMix64. CRCs are linear, so plain ones could cancel each other.
	x := uint64(crc) + 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return recordSum(x ^ x>>31)
}

// hashItem is hashRecord for a record that Badger has.
func hashItem(item *badger.Item) (hash recordSum, err error) {
	err = item.Value(func(value []byte) error {
		hash = hashRecord(item.Key(), value)
		return nil
	})
	return hash, err
}

var indexPrefix = indexKey(nil)

// isSummed reports whether a key is not that of a commit record, the filler, or a part of a large
// value.
func isSummed(key []byte) bool { return !isInternalKey(key) || bytes.HasPrefix(key, indexPrefix) }

// isChangeRecord reports whether a key is that of one of mvcc's changes.
func isChangeRecord(key []byte) bool { return mvcc.IsChange(key) && !isInternalKey(key) }

// isLeftOver reports whether a key is that of a change of an interrupted batch. from is the first
// result of [mvcc.PartialBatchKeys].
func isLeftOver(key, from []byte) bool {
	return isChangeRecord(key) && bytes.Compare(key, from) >= 0
}

// expiry returns the expiry time of a commit record that has this sum.
func (s recordSum) expiry() uint64 { return uint64(s) | hasSum }

// check compares the sum of the records that exist with the expiry time of the last commit record.
func (s recordSum) check(last commitRecord, expiry uint64) error {
	if expiry&hasSum == 0 || expiry == s.expiry() {
		return nil
	}
	return fmt.Errorf("%w: records are missing or out of date after batch %d: their sum is %x "+
		"instead of %x", mvcc.ErrDamaged, last.seq, s.expiry(), expiry)
}

// checkRecords calls visit with all records of the state that ends with the given commit record. It
// checks their sum, and returns it.
func checkRecords(
	txn *badger.Txn, last commitRecord, meta mvcc.Meta, visit func(*badger.Item) error,
) (sum recordSum, err error) {
	lastItem, err := txn.Get(last.key())
	if err != nil {
		return 0, err
	}
	from, _ := mvcc.PartialBatchKeys(meta)
	it := txn.NewIterator(badger.IteratorOptions{})
	defer it.Close()
	for it.Rewind(); it.Valid(); it.Next() {
		item := it.Item()
		if isLeftOver(item.Key(), from) {
			continue
		}
		hash, err := hashItem(item)
		if err != nil {
			return 0, err
		}
		sum += hash
		if err := visit(item); err != nil {
			return 0, err
		}
	}
	return sum, sum.check(last, lastItem.ExpiresAt())
}

// loadRecords checks the records of the state that ends with the given commit record, and counts
// the live bytes of each segment.
func (b *Backend) loadRecords(txn *badger.Txn, last commitRecord, meta mvcc.Meta) (err error) {
	b.sum, err = checkRecords(txn, last, meta, func(item *badger.Item) error {
		e, ok, err := extentOf(item)
		if !ok {
			return err
		}
		return b.segments.refer(e)
	})
	return err
}

// ScanAll implements [mvcc.View]. Damage is reported to [Backend.OnDamage], also if visit
// finds it.
func (v *view) ScanAll(visit func(key, value []byte) error) error {
	err := v.scanAll(visit)
	if errors.Is(err, mvcc.ErrDamaged) {
		v.backend.reportDamage(err)
	}
	return err
}

// ReportLoss implements [mvcc.View].
func (v *view) ReportLoss(err error) { v.backend.reportDamage(err) }

func (v *view) scanAll(visit func(key, value []byte) error) error {
	last, value, _, err := lastCommitRecord(v.txn)
	switch {
	case err != nil:
		return err
	case last.seq < v.seq: // the sum of an earlier commit record may fit the records that are left
		return fmt.Errorf("%w: batch %d is missing", mvcc.ErrDamaged, v.seq)
	case len(value.meta) == 0:
		return nil // there is no state yet
	}
	meta, err := mvcc.ReadMeta(v)
	if err != nil {
		return err
	}
	r := v.backend.segments.reader()
	defer r.close()
	_, err = checkRecords(v.txn, last, meta, func(item *badger.Item) error {
		key := item.Key()
		if isInternalKey(key) {
			return nil
		}
		v.backend.touch(len(key) + int(item.ValueSize()))
		return v.useValue(item, r, func(value []byte) error { return visit(key, value) })
	})
	if err != nil {
		return err
	}
	return visit(mvcc.MetaKey(), value.meta)
}
