package backend

import (
	"bytes"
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
	main int64  // revision in the mark of its batch
	part uint64 // size of each part but the last
}

func (l large) inFile() bool { return l.part == 0 }

const (
	largeMeta      = 1 // Badger's user meta of a record whose value is an encoded large
	fileRecordLen  = 8 + 4 + 8 + 4
	largeSeparator = '^'       // where a change has '_'
	indexLen       = 1 + 8 + 1 // followed by the key
	// largestSize limits the size of a value, so that a damaged record is detected.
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
		valid = l.part > 0
	}
	if !valid || l.size > largestSize {
		return large{}, fmt.Errorf("%w: the record of a large value is %x", mvcc.ErrDamaged,
			b[:min(len(b), 2*partsRecordLen)])
	}
	return l, nil
}

// indexKey returns the key of the record that says that the value of key is large. It sorts after
// all marks.
func indexKey(key []byte) []byte {
	b := binary.BigEndian.AppendUint64([]byte{'k'}, 1<<64-1)
	return append(append(b, largeSeparator), key...)
}

// isInternalKey reports whether a key belongs to this package and not to mvcc.
func isInternalKey(key []byte) bool {
	return len(key) >= indexLen && key[0] == 'k' &&
		(key[9] == largeSeparator || key[9] == markSeparator)
}

// useValue calls f with the value of a record, which may be large.
func (v *view) useValue(item *badger.Item, f func([]byte) error) error {
	if item.UserMeta() != largeMeta {
		return item.Value(f)
	}
	return item.Value(func(record []byte) error {
		l, err := decodeLarge(record)
		if err != nil {
			return err
		}
		var value []byte
		if l.inFile() {
			value, err = v.backend.files.read(l)
		} else {
			value, err = l.readParts(v.txn)
		}
		if err != nil {
			return err
		}
		return f(value)
	})
}

// loadLarge reads which values are large, and verifies their files.
func (b *Backend) loadLarge(txn *badger.Txn) error {
	it := txn.NewIterator(badger.IteratorOptions{PrefetchValues: false})
	defer it.Close()
	b.large = map[string]large{}
	prefix := indexKey(nil)
	for it.Seek(prefix); it.ValidForPrefix(prefix); it.Next() {
		err := it.Item().Value(func(value []byte) error {
			l, err := decodeLarge(value)
			if err == nil && l.inFile() {
				_, err = b.files.read(l)
			}
			b.large[string(it.Item().Key()[len(prefix):])] = l
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// batchWriter splits a batch into files for its large values and writes of Badger.
type batchWriter struct {
	b        *Backend
	w        *txnWriter
	maxSmall int               // larger values get files
	now      map[string]*large // changes to Backend.large; nil means removed
	obsolete []large           // files of the values that the batch deletes or replaces
}

func (b *Backend) newBatchWriter(w *txnWriter) *batchWriter {
	maxSmall := int(b.db.Opts().MemTableSize / valuePart)
	return &batchWriter{b: b, w: w, maxSmall: maxSmall, now: map[string]*large{}}
}

// write first writes what may exist before the rest of the batch: the files, and new changes. That
// may take several writes of Badger. Then it adds the rest to the last write. If it returns an
// error, Badger has got nothing.
func (bw *batchWriter) write(seq uint64, ops []mvcc.Op) error {
	var values [][]byte
	for _, op := range ops {
		if bw.isLarge(op) {
			values = append(values, op.Value)
		}
	}
	files, err := bw.b.files.write(seq, values)
	if err != nil {
		return err
	}
	for _, op := range ops {
		if bw.isEarly(op) {
			bw.w.add(op, 0, true)
		}
	}
	for _, op := range ops {
		if bytes.Equal(op.Key, mvcc.MetaKey()) || bw.isEarly(op) {
			continue
		}
		bw.release(op.Key)
		if !bw.isLarge(op) {
			bw.w.add(op, 0, false)
			continue
		}
		record := files[0].encode()
		bw.w.add(mvcc.Op{Key: op.Key, Value: record}, largeMeta, false)
		bw.w.add(mvcc.Op{Key: indexKey(op.Key), Value: record}, 0, false)
		bw.now[string(op.Key)], files = &files[0], files[1:]
	}
	return nil
}

func (bw *batchWriter) isLarge(op mvcc.Op) bool { return !op.Delete && len(op.Value) > bw.maxSmall }

// isEarly reports whether an operation is a new change. Such a change has no effect before the
// revision of the state has reached it.
func (bw *batchWriter) isEarly(op mvcc.Op) bool {
	if op.Delete || !mvcc.IsChange(op.Key) || bw.isLarge(op) {
		return false
	}
	_, was := bw.b.large[string(op.Key)]
	return !was
}

// release deletes the large value that a key has, if any.
func (bw *batchWriter) release(key []byte) {
	old, changed := bw.now[string(key)]
	if l, ok := bw.b.large[string(key)]; ok && !changed {
		old = &l
	}
	switch {
	case old == nil:
		return
	case old.inFile():
		bw.obsolete = append(bw.obsolete, *old)
	default:
		for i := range old.parts() {
			bw.w.add(mvcc.Op{Key: old.partKey(i), Delete: true}, 0, false)
		}
	}
	bw.w.add(mvcc.Op{Key: indexKey(key), Delete: true}, 0, false)
	bw.now[string(key)] = nil
}

// done updates the Backend after Badger has committed the batch.
func (bw *batchWriter) done(seq uint64) {
	for key, l := range bw.now {
		if l == nil {
			delete(bw.b.large, key)
		} else {
			bw.b.large[key] = *l
		}
	}
	bw.b.files.recordBatch(seq, bw.obsolete)
}
