package backend

import (
	"fmt"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"

	"zebu/mvcc"
)

const (
	// flushTimeout limits the wait for a table that Badger writes in the background.
	flushTimeout = 30 * time.Second
	// flushInterval is how often to check whether the table exists. Badger does not report it.
	flushInterval = 2 * time.Millisecond
)

// Collect frees the space of deleted records. Without it, Badger does so only when it merges its
// tables. Commits and views can continue meanwhile. Open views keep what they can see.
func (b *Backend) Collect() error {
	b.mergeMu.Lock()
	defer b.mergeMu.Unlock()
	b.setMerging(true)
	err := b.collectSegments() // first, because this makes space for the merge
	if err == nil {
		err = b.collect()
	}
	if err != nil {
		return fmt.Errorf("collect garbage of etcd storage: %w", err)
	}
	return nil
}

// collect makes Badger merge all tables. Badger does not include deletions that are still in a
// memtable, and it does not merge tables that are all on level 0. It has no call to change that. So
// collect first fills memtables until Badger has merged tables by itself.
func (b *Backend) collect() error {
	if b.lastSeq() == 0 {
		return nil // there are no records
	}
	opts := b.db.Opts()
	if err := b.CheckSpace(opts.MemTableSize); err != nil {
		return err
	}
	for range opts.NumLevelZeroTables {
		if err := b.flush(); err != nil {
			return err
		}
		if b.hasMerged() {
			break
		}
	}
	// With so many tables on level 0, Badger starts to merge them by itself.
	if err := b.await(b.hasMerged); err != nil {
		return err
	}
	b.setMerging(false)
	defer b.setMerging(true)
	return b.db.Flatten(1)
}

func (b *Backend) lastSeq() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.seq
}

// hasMerged reports whether there are tables below level 0.
func (b *Backend) hasMerged() bool {
	return slices.ContainsFunc(b.db.Levels(), func(l badger.LevelInfo) bool {
		return l.Level > 0 && l.NumTables > 0
	})
}

// flush makes Badger write the current memtable as a table, by filling it. All filler has the same
// key, so only the last value remains when the table is merged.
func (b *Backend) flush() error {
	part := make([]byte, b.db.Opts().MemTableSize/valuePart)
	before := b.lastVersion()
	for {
		isNew, err := b.fill(part)
		if err != nil {
			return err
		}
		if isNew {
			break
		}
	}
	if _, err := b.fill(nil); err != nil {
		return err
	}
	return b.await(func() bool {
		return slices.ContainsFunc(b.db.Tables(), func(t badger.TableInfo) bool {
			return t.MaxVersion >= before
		})
	})
}

// fillKey sorts after all commit records, and is one of this package's own keys.
var fillKey = append(commitRecord{main: -1}.key(), "fill"...)

// fill writes a filler value, or deletes it if value is nil. isNew reports whether this write has
// made Badger start a new memtable.
func (b *Backend) fill(value []byte) (isNew bool, err error) {
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	if err := b.beginWrite(0); err != nil {
		return false, err
	}
	w := b.writes()
	defer w.discard()
	w.add(mvcc.Op{Key: fillKey, Value: value, Delete: value == nil}, 0, false)
	// Badger may drop the filler when it merges tables. The commit record keeps the version of this
	// write.
	if err := b.repeatCommitRecord(w); err != nil {
		return false, err
	}
	if err := w.commit(); err != nil {
		b.fail(err)
		return false, err
	}
	b.wrote(nil)
	newest, err := b.newerLog()
	return newest != b.logID, err
}

// repeatCommitRecord writes the commit record of the last batch again.
func (b *Backend) repeatCommitRecord(w *txnWriter) error {
	txn := b.db.NewTransaction(false)
	defer txn.Discard()
	last, _, found, err := lastCommitRecord(txn)
	if err != nil || !found {
		return err
	}
	item, err := txn.Get(last.key())
	if err != nil {
		return err
	}
	value, err := item.ValueCopy(nil)
	w.addCommitRecord(last.entry(value, b.sum))
	return err
}

// await waits until Badger has done something in the background.
func (b *Backend) await(done func() bool) error {
	timeout := time.After(flushTimeout)
	for !done() {
		select {
		case <-time.After(flushInterval):
		case <-timeout:
			return fmt.Errorf("no table was written within %v", flushTimeout)
		}
		if err := b.failed(); err != nil {
			return err
		}
	}
	return nil
}
