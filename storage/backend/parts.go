package backend

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"zebu/mvcc"
	"zebu/storage/backend/internal/badgerfiles"
)

// Format 1 has no files for large values. It stores them in Badger, in parts. This package reads
// and deletes such values, but writes no new ones.

const (
	partsRecordLen = 8 + 8 + 4 + 8 + 8
	partKeyLen     = 1 + 8 + 1 + 8 + 4 + 4
)

func decodePartsRecord(b []byte) large {
	u := binary.BigEndian.Uint64
	return large{
		main: int64(u(b)),
		seq:  u(b[8:]),
		no:   binary.BigEndian.Uint32(b[16:]),
		size: u(b[20:]),
		part: u(b[28:]),
	}
}

// parts returns the number of parts.
func (l large) parts() int { return int((l.size + l.part - 1) / l.part) }

func (l large) partKey(part int) []byte {
	b := binary.BigEndian.AppendUint64([]byte{'k'}, uint64(l.main))
	b = binary.BigEndian.AppendUint64(append(b, largeSeparator), l.seq)
	b = binary.BigEndian.AppendUint32(b, l.no)
	return binary.BigEndian.AppendUint32(b, uint32(part))
}

// partSeq returns the number of the batch that the key of a part belongs to.
func partSeq(key []byte) (seq uint64, ok bool) {
	if len(key) != partKeyLen || key[0] != 'k' || key[9] != largeSeparator {
		return 0, false
	}
	return binary.BigEndian.Uint64(key[10:]), true
}

// readParts returns the whole value.
func (l large) readParts(txn *badger.Txn) ([]byte, error) {
	value := make([]byte, 0, l.size)
	for i := range l.parts() {
		item, err := badgerfiles.GetItem(txn, l.partKey(i))
		if errors.Is(err, badger.ErrKeyNotFound) {
			return nil, fmt.Errorf("%w: part %d of a large value of batch %d is missing",
				mvcc.ErrDamaged, i, l.seq)
		}
		if err != nil {
			return nil, err
		}
		err = item.Value(func(b []byte) error { value = append(value, b...); return nil })
		if err != nil {
			return nil, err
		}
	}
	if uint64(len(value)) != l.size {
		return nil, fmt.Errorf("%w: a large value of batch %d has %d bytes instead of %d",
			mvcc.ErrDamaged, l.seq, len(value), l.size)
	}
	return value, nil
}
