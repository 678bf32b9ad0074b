package backend

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"go.uber.org/zap"

	"zebu/mvcc"
	"zebu/storage/backend/internal/badgerfiles"
)

type view struct {
	backend  *Backend
	txn      *badger.Txn
	retained uint64        // see obsoleteFiles.retain
	seq      uint64        // the last batch that the view contains for certain
	users    *atomic.Int32 // open views that share txn
	slots    readSlots
	closed   bool
}

// LimitReads implements [mvcc.View]. Only the views of a [Shared] have a limit.
func (*view) LimitReads(<-chan struct{}) {}

func (b *Backend) newView() *view {
	retained, seq := b.obsolete.retain(), b.lastSeq()
	v := &view{backend: b, txn: b.db.NewTransaction(false), retained: retained, seq: seq}
	v.users = new(atomic.Int32)
	v.users.Store(1)
	return v
}

// clone returns another view of the same state. Each of the two must be closed.
func (v *view) clone() *view {
	v.users.Add(1)
	other := *v
	return &other
}

// readAheadBytes is how much of a table the system maps when one value is read.
const readAheadBytes = 16 << 10

func (v *view) Close() {
	if v.closed {
		return
	}
	v.closed = true
	left := v.users.Add(-1)
	if left == 0 {
		v.txn.Discard()
		v.backend.obsolete.release(v.retained)
	}
}

// reader returns a reader of values, which the caller must close.
func (v *view) reader() *segmentReader {
	r := v.backend.segments.reader()
	r.slots = v.slots
	return r
}

func (v *view) Get(key []byte, visit func([]byte) error) (bool, error) {
	if bytes.Equal(key, mvcc.MetaKey()) {
		meta, err := v.meta()
		if meta == nil || err != nil {
			return false, err
		}
		return true, visit(meta)
	}
	item, err := v.find(key)
	if item == nil {
		return false, err
	}
	r := v.reader()
	defer r.close()
	return true, v.useValue(item, r, visit)
}

// GetMany implements [mvcc.View]. When a value is not in the system's page cache, it announces
// all later ones. So the disk fetches them together, and the thread need not sleep for each.
func (v *view) GetMany(keys [][]byte, use func(int, []byte) error) error {
	var i int
	useOne := func(value []byte) error { return use(i, value) }
	items := make([]*badger.Item, len(keys))
	for i = range keys {
		var err error
		if bytes.Equal(keys[i], mvcc.MetaKey()) {
			_, err = v.Get(keys[i], useOne)
		} else {
			items[i], err = v.find(keys[i])
		}
		if err != nil {
			return err
		}
	}
	r := v.reader()
	defer r.close()
	announced := false
	for i = range items {
		if items[i] == nil {
			continue
		}
		if !announced && r.mustWait(items[i]) {
			r.announce(items[i+1:])
			announced = true
			r.yieldUntilCached(items[i])
		}
		if err := v.useValue(items[i], r, useOne); err != nil {
			return err
		}
	}
	return nil
}

// find returns Badger's record of a key, or nil if there is none.
func (v *view) find(key []byte) (*badger.Item, error) {
	item, err := badgerfiles.GetItem(v.txn, key)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read etcd storage: %w", err)
	}
	if item.UserMeta() == extentMeta {
		v.backend.touch(int(item.ValueSize())) // so few bytes share their pages with many others
	} else {
		v.backend.touch(readAheadBytes)
	}
	return item, nil
}

// useValue calls f with the value of a record, wherever it is.
func (v *view) useValue(item *badger.Item, r *segmentReader, f func([]byte) error) error {
	return item.Value(func(record []byte) error {
		value, err := v.valueOf(item, record, r)
		if err != nil {
			return err
		}
		return f(value)
	})
}

// valueOf returns the value for which Badger has the given record.
func (v *view) valueOf(item *badger.Item, record []byte, r *segmentReader) ([]byte, error) {
	switch item.UserMeta() {
	case largeMeta:
		value, err := v.readLarge(record)
		if errors.Is(err, mvcc.ErrDamaged) { // not if the process only has too many open files
			v.backend.reportDamage(err)
		}
		return value, err
	case extentMeta:
		e, err := decodeExtent(record)
		if err != nil {
			return nil, err
		}
		value, err := r.read(item.Key(), e)
		if err != nil && !errors.Is(err, context.Canceled) {
			v.backend.reportDamage(err)
		}
		return value, err
	}
	return record, nil
}

// meta returns mvcc's meta record, which is in the commit record of the last batch, or nil if there
// is none.
func (v *view) meta() ([]byte, error) {
	_, value, found, err := lastCommitRecord(v.txn)
	if err != nil || !found || len(value.meta) == 0 {
		return nil, err
	}
	return value.meta, nil
}

func (v *view) Scan(from, to []byte, visit func(key, value []byte) error) error {
	err := v.scan(from, to, func(item *badger.Item, r *segmentReader) error {
		return v.useValue(item, r, func(value []byte) error { return visit(item.Key(), value) })
	})
	if err != nil {
		return err
	}
	if bytes.Compare(from, mvcc.MetaKey()) > 0 || bytes.Compare(mvcc.MetaKey(), to) >= 0 {
		return nil
	}
	if meta, err := v.meta(); meta == nil || err != nil {
		return err
	} else {
		return visit(mvcc.MetaKey(), meta)
	}
}

// scan calls visit with Badger's records of mvcc's keys, and a reader for their values.
func (v *view) scan(from, to []byte, visit func(*badger.Item, *segmentReader) error) error {
	it, err := badgerfiles.NewIterator(v.txn, badger.IteratorOptions{PrefetchValues: false})
	if err != nil {
		return err
	}
	defer it.Close()
	r := v.reader()
	defer r.close()
	read := 0
	defer func() { v.backend.touch(read) }()
	for it.Seek(from); it.Valid(); it.Next() {
		item := it.Item()
		key := item.Key()
		if bytes.Compare(key, to) >= 0 {
			break
		}
		if isInternalKey(key) {
			continue
		}
		read += len(key) + int(item.ValueSize())
		if read > releaseEvery {
			v.backend.touch(read)
			read = 0
		}
		if err := visit(item, r); err != nil {
			return err
		}
	}
	return nil
}

// logger passes Badger's messages on. Messages about its normal work are logged at debug level.
type logger struct {
	log         *zap.SugaredLogger
	fail        func(error)  // called when Badger could not write or sync a file
	flushErrors chan<- error // see [Backend.FlushErrors]
	merges      *badgerfiles.MergeGuard
}

// Errorf implements [badger.Logger].
func (l logger) Errorf(format string, args ...any) {
	l.log.Errorf("badger: "+format, args...)
	l.check(format, args)
}

// Warningf implements [badger.Logger].
func (l logger) Warningf(format string, args ...any) {
	l.check(format, args)
	isStep := l.merges.Observe(format, args)
	if !isStep {
		l.log.Warnf("badger: "+format, args...)
	}
}

// Infof implements [badger.Logger].
func (l logger) Infof(format string, args ...any) { l.log.Debugf("badger: "+format, args...) }

// Debugf implements [badger.Logger].
func (l logger) Debugf(format string, args ...any) {
	l.log.Debugf("badger: "+format, args...)
	l.merges.Observe(format, args)
}

// check looks for input and output errors and for failed flushes. Badger retries after such an
// error, and reports it only in its log. It does not always wrap the system's error, so check
// searches the text.
func (l logger) check(format string, args []any) {
	text := strings.TrimSpace(fmt.Sprintf(format, args...))
	if strings.Contains(text, syscall.EIO.Error()) {
		l.fail(errors.New(text))
	}
	if err := badgerfiles.FlushError(text); err != nil {
		select {
		case l.flushErrors <- err:
		default: // nobody has received the previous error
		}
	}
}
