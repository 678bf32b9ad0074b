package backend

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sort"

	"github.com/dgraph-io/badger/v4"

	"zebu/mvcc"
	"zebu/storage/backend/internal/badgerfiles"
)

// commitRecord identifies the extra record that is written with each batch. It sorts after the
// changes of the revision that the batch has reached. So Badger's new tables contain only new keys,
// and need not be merged with all the others.
type commitRecord struct {
	main int64
	seq  uint64
}

const (
	commitKeyLen    = 1 + 8 + 1 + 8
	commitSeparator = '~' // where a change has '_'
)

func (m commitRecord) key() []byte {
	b := binary.BigEndian.AppendUint64([]byte{'k'}, uint64(m.main))
	return binary.BigEndian.AppendUint64(append(b, commitSeparator), m.seq)
}

// entry returns Badger's entry for a commit record. sum is that of the state after its batch.
func (m commitRecord) entry(value []byte, sum recordSum) *badger.Entry {
	return &badger.Entry{Key: m.key(), Value: value, ExpiresAt: sum.expiry()}
}

func parseCommitRecord(key []byte) (commitRecord, bool) {
	if len(key) != commitKeyLen || key[0] != 'k' || key[9] != commitSeparator {
		return commitRecord{}, false
	}
	main, seq := binary.BigEndian.Uint64(key[1:]), binary.BigEndian.Uint64(key[10:])
	return commitRecord{int64(main), seq}, true
}

// commitValue is the value of a commit record.
type commitValue struct {
	synced uint64 // the last batch known to be on disk
	before int64  // the revision in the key of the previous commit record
	meta   []byte // mvcc's meta record, if the batch had one
}

func parseCommitValue(b []byte) (commitValue, error) {
	if len(b) < 16 {
		return commitValue{}, fmt.Errorf("%w: commit record of %d bytes",
			mvcc.ErrDamaged, len(b))
	}
	return commitValue{
		synced: binary.BigEndian.Uint64(b),
		before: int64(binary.BigEndian.Uint64(b[8:])),
		meta:   bytes.Clone(b[16:]),
	}, nil
}

// nextCommitRecord returns the commit record of a batch, its value, and the older ones that are no
// longer needed.
func (b *Backend) nextCommitRecord(
	seq uint64, batch *mvcc.Batch,
) (this commitRecord, value []byte, old []commitRecord) {
	b.mu.Lock()
	defer b.mu.Unlock()
	this = commitRecord{main: batch.Meta.Revision, seq: seq}
	value = binary.BigEndian.AppendUint64(nil, b.synced)
	if n := len(b.commitRecords); n > 0 {
		this.main = max(this.main, b.commitRecords[n-1].main)
		value = binary.BigEndian.AppendUint64(value, uint64(b.commitRecords[n-1].main))
	} else {
		value = binary.BigEndian.AppendUint64(value, 0)
	}
	for _, op := range batch.Ops {
		if bytes.Equal(op.Key, mvcc.MetaKey()) {
			value = append(value, op.Value...)
		}
	}
	isUnsynced := func(i int) bool { return b.commitRecords[i].seq > b.synced }
	n := sort.Search(len(b.commitRecords), isUnsynced)
	return this, value, b.commitRecords[:n]
}

// lastCommitRecord returns the commit record of the last batch.
func lastCommitRecord(
	txn *badger.Txn,
) (last commitRecord, value commitValue, found bool, err error) {
	it, err := badgerfiles.NewIterator(txn, badger.IteratorOptions{Reverse: true})
	if err != nil {
		return last, value, false, err
	}
	defer it.Close()
	for it.Seek(commitRecord{main: math.MaxInt64, seq: ^uint64(0)}.key()); it.Valid(); it.Next() {
		key := it.Item().Key()
		if key[0] != 'k' {
			break
		}
		last, found = parseCommitRecord(key)
		if !found {
			continue // a change of an incomplete batch
		}
		err = it.Item().Value(func(b []byte) (err error) {
			value, err = parseCommitValue(b)
			return err
		})
		return last, value, true, err
	}
	return commitRecord{}, commitValue{}, false, nil
}

// checkCommitRecords follows the commit records from the last one back to the last batch that is
// known to be synced. None of them may be missing.
func (b *Backend) checkCommitRecords(v *view, last commitRecord, value commitValue) error {
	b.seq, b.synced = last.seq, max(value.synced, b.state.seq)
	if b.synced > b.seq {
		return fmt.Errorf("%w: the last batch is %d, but batch %d was synced", mvcc.ErrDamaged,
			b.seq, b.synced)
	}
	commitRecords := []commitRecord{last}
	for m := last; m.seq > 1; {
		m = commitRecord{main: value.before, seq: m.seq - 1}
		item, err := v.txn.Get(m.key())
		if errors.Is(err, badger.ErrKeyNotFound) {
			if m.seq > b.synced {
				return fmt.Errorf("%w: batch %d of %d is missing", mvcc.ErrDamaged, m.seq, b.seq)
			}
			break
		}
		if err == nil {
			err = item.Value(func(b []byte) (err error) {
				value, err = parseCommitValue(b)
				return err
			})
		}
		if err != nil {
			return err
		}
		commitRecords = append(commitRecords, m)
	}
	for i := len(commitRecords) - 1; i >= 0; i-- {
		b.commitRecords = append(b.commitRecords, commitRecords[i])
	}
	return nil
}
