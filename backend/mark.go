package backend

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sort"

	"github.com/dgraph-io/badger/v4"

	"zebu/backend/internal/badgerfiles"
	"zebu/mvcc"
)

// mark identifies the extra record that is written with each batch. It sorts after the changes of
// the revision that the batch has reached. So Badger's new tables contain only new keys, and need
// not be merged with all the others.
type mark struct {
	main int64
	seq  uint64
}

const (
	markLen       = 1 + 8 + 1 + 8
	markSeparator = '~' // where a change has '_'
)

func (m mark) key() []byte {
	b := binary.BigEndian.AppendUint64([]byte{'k'}, uint64(m.main))
	return binary.BigEndian.AppendUint64(append(b, markSeparator), m.seq)
}

// entry returns the record of a mark. sum is that of the state after its batch.
func (m mark) entry(value []byte, sum recordSum) *badger.Entry {
	return &badger.Entry{Key: m.key(), Value: value, ExpiresAt: sum.expiry()}
}

func parseMark(key []byte) (mark, bool) {
	if len(key) != markLen || key[0] != 'k' || key[9] != markSeparator {
		return mark{}, false
	}
	return mark{int64(binary.BigEndian.Uint64(key[1:])), binary.BigEndian.Uint64(key[10:])}, true
}

// markValue is the value of a mark.
type markValue struct {
	synced uint64 // the last batch known to be on disk
	before int64  // the revision in the key of the previous mark
	meta   []byte // mvcc's meta record, if the batch had one
}

func parseMarkValue(b []byte) (markValue, error) {
	if len(b) < 16 {
		return markValue{}, fmt.Errorf("%w: mark of %d bytes", mvcc.ErrDamaged, len(b))
	}
	return markValue{
		synced: binary.BigEndian.Uint64(b),
		before: int64(binary.BigEndian.Uint64(b[8:])),
		meta:   bytes.Clone(b[16:]),
	}, nil
}

// mark returns the mark of a batch, its value, and old marks that are no longer needed.
func (b *Backend) mark(seq uint64, batch *mvcc.Batch) (this mark, value []byte, old []mark) {
	b.mu.Lock()
	defer b.mu.Unlock()
	this = mark{main: batch.Meta.Revision, seq: seq}
	value = binary.BigEndian.AppendUint64(nil, b.synced)
	if n := len(b.marks); n > 0 {
		this.main = max(this.main, b.marks[n-1].main)
		value = binary.BigEndian.AppendUint64(value, uint64(b.marks[n-1].main))
	} else {
		value = binary.BigEndian.AppendUint64(value, 0)
	}
	for _, op := range batch.Ops {
		if bytes.Equal(op.Key, mvcc.MetaKey()) {
			value = append(value, op.Value...)
		}
	}
	n := sort.Search(len(b.marks), func(i int) bool { return b.marks[i].seq > b.synced })
	return this, value, b.marks[:n]
}

// lastMark returns the mark of the last batch.
func lastMark(txn *badger.Txn) (last mark, value markValue, found bool, err error) {
	it, err := badgerfiles.NewIterator(txn, badger.IteratorOptions{Reverse: true})
	if err != nil {
		return last, value, false, err
	}
	defer it.Close()
	for it.Seek(mark{main: math.MaxInt64, seq: ^uint64(0)}.key()); it.Valid(); it.Next() {
		key := it.Item().Key()
		if key[0] != 'k' {
			break
		}
		last, found = parseMark(key)
		if !found {
			continue // a change of an incomplete batch
		}
		err = it.Item().Value(func(b []byte) (err error) {
			value, err = parseMarkValue(b)
			return err
		})
		return last, value, true, err
	}
	return mark{}, markValue{}, false, nil
}

// checkMarks follows the marks from the last one back to the last batch that is known to be synced.
// None of them may be missing.
func (b *Backend) checkMarks(v *view, last mark, value markValue) error {
	b.seq, b.synced = last.seq, max(value.synced, b.state.seq)
	if b.synced > b.seq {
		return fmt.Errorf("%w: the last batch is %d, but batch %d was synced", mvcc.ErrDamaged,
			b.seq, b.synced)
	}
	marks := []mark{last}
	for m := last; m.seq > 1; {
		m = mark{main: value.before, seq: m.seq - 1}
		item, err := v.txn.Get(m.key())
		if errors.Is(err, badger.ErrKeyNotFound) {
			if m.seq > b.synced {
				return fmt.Errorf("%w: batch %d of %d is missing", mvcc.ErrDamaged, m.seq, b.seq)
			}
			break
		}
		if err == nil {
			err = item.Value(func(b []byte) (err error) {
				value, err = parseMarkValue(b)
				return err
			})
		}
		if err != nil {
			return err
		}
		marks = append(marks, m)
	}
	for i := len(marks) - 1; i >= 0; i-- {
		b.marks = append(b.marks, marks[i])
	}
	return nil
}
