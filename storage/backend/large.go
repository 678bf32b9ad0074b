package backend

import (
	"encoding/binary"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"zebu/mvcc"
)

// large describes where a large value is. Badger stores this description instead of the value.
type large struct {
	seq  uint64 // number of its batch
	no   uint32 // index among the large values of the batch
	size uint64
	sum  uint32 // CRC-32C of a value in a file

	// Only for a value in parts:
	main int64  // revision in the commit record of its batch
	part uint64 // size of each part but the last
}

func (l large) inFile() bool { return l.part == 0 }

const (
	largeMeta      = 1 // Badger's user meta of a record whose value is an encoded large
	fileRecordLen  = 8 + 4 + 8 + 4
	largeSeparator = '^'       // where a change has '_'
	indexLen       = 1 + 8 + 1 // followed by the key
	// largestSize limits the size of a value in parts, so that a damaged record is detected.
	largestSize = 1 << 31
)

// encode encodes the description of a value in a file.
func (l large) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, l.seq)
	b = binary.BigEndian.AppendUint32(b, l.no)
	b = binary.BigEndian.AppendUint64(b, l.size)
	return binary.BigEndian.AppendUint32(b, l.sum)
}

func decodeLarge(b []byte) (l large, err error) {
	u32, u64 := binary.BigEndian.Uint32, binary.BigEndian.Uint64
	valid := false
	switch len(b) {
	case fileRecordLen:
		l, valid = large{seq: u64(b), no: u32(b[8:]), size: u64(b[12:]), sum: u32(b[20:])}, true
	case partsRecordLen:
		l = decodePartsRecord(b)
		valid = l.part > 0 && l.size <= largestSize
	}
	if !valid {
		return large{}, fmt.Errorf("%w: the record of a large value is %x", mvcc.ErrDamaged,
			b[:min(len(b), 2*partsRecordLen)])
	}
	return l, nil
}

// indexKey returns the key of the record that says that the value of key is large. It sorts after
// all commit records.
func indexKey(key []byte) []byte {
	b := binary.BigEndian.AppendUint64([]byte{'k'}, 1<<64-1)
	return append(append(b, largeSeparator), key...)
}

// isInternalKey reports whether a key belongs to this package and not to mvcc.
func isInternalKey(key []byte) bool {
	return len(key) >= indexLen && key[0] == 'k' &&
		(key[9] == largeSeparator || key[9] == commitSeparator)
}

// readLarge returns the value that an encoded large describes.
func (v *view) readLarge(record []byte) ([]byte, error) {
	l, err := decodeLarge(record)
	switch {
	case err != nil:
		return nil, err
	case l.inFile():
		if err := v.slots.take(); err != nil {
			return nil, err
		}
		defer v.slots.release()
		return v.backend.files.read(l)
	}
	return l.readParts(v.txn)
}

// loadLarge reads which values are large, and verifies their files.
func (b *Backend) loadLarge(txn *badger.Txn) error {
	it := txn.NewIterator(badger.IteratorOptions{PrefetchValues: false})
	defer it.Close()
	b.large = map[string]large{}
	prefix := indexKey(nil)
	for it.Seek(prefix); it.ValidForPrefix(prefix); it.Next() {
		key := it.Item().Key()[len(prefix):]
		err := it.Item().Value(func(record []byte) error {
			l, err := decodeLarge(record)
			b.large[string(key)] = l
			if err != nil || !l.inFile() {
				return err
			}
			value, err := b.files.read(l)
			if err == nil {
				b.files.ensureOutline(l, key, value)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
