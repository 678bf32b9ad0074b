package backend

import (
	"bytes"
	"errors"

	"github.com/dgraph-io/badger/v4"

	"zebu/mvcc"
)

// batchWriter splits a batch into values for files and writes of Badger.
type batchWriter struct {
	b        *Backend
	w        *txnWriter
	sum      recordSum         // of the records, with the operations so far
	deletes  bool              // the batch deletes values in segments
	maxSmall int               // larger values get files
	now      map[string]*large // changes to Backend.large; nil means removed
	obsolete []obsoleteFile    // files of the values that the batch deletes or replaces
}

func (b *Backend) newBatchWriter(w *txnWriter) *batchWriter {
	maxSmall := int(b.db.Opts().MemTableSize / valuePart)
	return &batchWriter{b: b, w: w, sum: b.sum, maxSmall: maxSmall, now: map[string]*large{}}
}

// write first writes what may exist before the rest of the batch: the files, and new changes. That
// may take several writes of Badger. Then it adds the rest to the last write. If the disk has no
// space for the files, Badger has got nothing.
func (bw *batchWriter) write(seq uint64, ops []mvcc.Op) error {
	files, extents, err := bw.writeValues(seq, ops)
	if err != nil {
		return err
	}
	if err := bw.addEarly(ops, extents); err != nil {
		return err
	}
	bw.w.makeRoom(bw.atomicBytes(ops...))
	if bw.w.err != nil {
		return bw.w.err
	}
	for _, op := range ops {
		if !bw.isAtomic(op) {
			continue
		}
		if err := bw.release(op.Key); err != nil {
			return err
		}
		if bw.isLarge(op) {
			bw.b.files.ensureOutline(files[0], op.Key, op.Value)
			err, files = bw.addLarge(op.Key, files[0]), files[1:]
		} else {
			err = bw.replace(op, 0)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// isAtomic reports whether op must be in the Badger transaction that commits the batch.
func (bw *batchWriter) isAtomic(op mvcc.Op) bool {
	return !bw.isEarly(op) && !bytes.Equal(op.Key, mvcc.MetaKey())
}

// atomicBytes returns how much the operations need at most in the last write.
func (bw *batchWriter) atomicBytes(ops ...mvcc.Op) (sum int) {
	for _, op := range ops {
		switch {
		case !bw.isAtomic(op):
			continue
		case bw.isLarge(op): // the record, its index, and a later deletion of the index
			sum += 3 * largeRecordBytes(op.Key)
		default:
			sum += len(op.Key) + len(op.Value) + opSize
		}
		old, wasLarge := bw.b.large[string(op.Key)]
		if wasLarge {
			sum += largeRecordBytes(op.Key)
		}
		if wasLarge && !old.inFile() {
			sum += old.parts() * (partKeyLen + opSize)
		}
	}
	return sum
}

// largeRecordBytes returns how much the record of a large value, or its index, needs in a write.
func largeRecordBytes(key []byte) int { return indexLen + len(key) + fileRecordLen + opSize }

// addLarge adds the records of a value that is in a file.
func (bw *batchWriter) addLarge(key []byte, file large) error {
	bw.now[string(key)] = &file
	record := file.encode()
	return errors.Join(bw.replace(mvcc.Op{Key: key, Value: record}, largeMeta),
		bw.replace(mvcc.Op{Key: indexKey(key), Value: record}, 0))
}

// writeValues makes the values durable that Badger does not get.
func (bw *batchWriter) writeValues(seq uint64, ops []mvcc.Op) ([]large, []extent, error) {
	var inFiles [][]byte
	var inSegment []mvcc.Op
	for _, op := range ops {
		switch {
		case bw.isLarge(op):
			inFiles = append(inFiles, op.Value)
		case bw.isForSegment(op):
			inSegment = append(inSegment, op)
		}
	}
	if len(inSegment) > 0 {
		if err := bw.b.allowSegments(); err != nil {
			return nil, nil, err
		}
	}
	extents, err := bw.b.segments.write(inSegment)
	if err != nil {
		return nil, nil, err
	}
	files, err := bw.b.files.write(seq, inFiles)
	return files, extents, err
}

// addEarly adds the new changes. extents are those of their values.
func (bw *batchWriter) addEarly(ops []mvcc.Op, extents []extent) error {
	const usualRecord = 80
	records := make([]byte, 0, usualRecord*len(extents))
	for _, op := range ops {
		switch {
		case bw.isForSegment(op):
			if err := bw.b.segments.refer(extents[0]); err != nil {
				return err
			}
			start := len(records)
			records, extents = appendRecord(records, extents[0], op.Value), extents[1:]
			bw.w.add(mvcc.Op{Key: op.Key, Value: records[start:]}, extentMeta, true)
			bw.sum += hashRecord(op.Key, nil)
		case bw.isEarly(op):
			bw.w.add(op, 0, true)
			bw.sum += hashRecord(op.Key, nil)
		}
	}
	return nil
}

func (bw *batchWriter) isForSegment(op mvcc.Op) bool {
	_, isValue := parseChangeID(op.Key)
	return isValue && len(op.Value) > bw.b.segments.maxInline && bw.isEarly(op)
}

// replace adds an operation on a key that may have a record. meta is Badger's user meta.
func (bw *batchWriter) replace(op mvcc.Op, meta byte) error {
	if err := bw.forget(op.Key); err != nil {
		return err
	}
	bw.w.add(op, meta, false)
	if !op.Delete {
		bw.sum += hashRecord(op.Key, op.Value)
	}
	return nil
}

// forget takes the record of a key, if any, out of the sum, and counts its value in a segment as
// deleted. It sees the earlier operations of the batch, so it counts nothing twice.
func (bw *batchWriter) forget(key []byte) error {
	item, err := bw.w.begin().Get(key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	hash, err := hashItem(item)
	if err != nil {
		return err
	}
	bw.sum -= hash
	e, ok, err := extentOf(item)
	if !ok {
		return err
	}
	bw.deletes = true
	return bw.b.segments.unrefer(e)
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
func (bw *batchWriter) release(key []byte) error {
	old, changed := bw.now[string(key)]
	if l, ok := bw.b.large[string(key)]; ok && !changed {
		old = &l
	}
	switch {
	case old == nil:
		return nil
	case old.inFile():
		bw.obsolete = append(bw.obsolete, bw.b.files.obsolete(*old))
	default:
		for i := range old.parts() {
			bw.w.add(mvcc.Op{Key: old.partKey(i), Delete: true}, 0, false)
		}
	}
	bw.now[string(key)] = nil
	return bw.replace(mvcc.Op{Key: indexKey(key), Delete: true}, 0)
}

// done updates the Backend after Badger has committed the batch.
func (bw *batchWriter) done() {
	for key, l := range bw.now {
		if l == nil {
			delete(bw.b.large, key)
		} else {
			bw.b.large[key] = *l
		}
	}
	bw.b.sum = bw.sum
	bw.b.wrote(bw.obsolete)
	if bw.deletes {
		signal(bw.b.deleted)
	}
}
