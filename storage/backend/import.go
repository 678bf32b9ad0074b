package backend

import (
	"errors"
	"fmt"
	"io"

	"zebu/mvcc"
)

// Import replaces all records by those of an image (mvcc.WriteImage). If it fails, the storage is
// empty, or must be opened again after a failed write. No view may be open.
func (b *Backend) Import(r io.Reader) (mvcc.Meta, error) {
	if err := b.clear(); err != nil {
		return mvcc.Meta{}, err
	}
	meta, err := mvcc.ReadImage(r, b.Commit)
	if err != nil {
		return mvcc.Meta{}, errors.Join(err, b.clear())
	}
	_, err = b.Sync()
	return meta, err
}

// clear removes all records.
func (b *Backend) clear() error {
	b.mergeMu.Lock()
	defer b.mergeMu.Unlock()
	b.setMerging(true) // a write may be waiting for a merge
	b.writeMu.Lock()
	defer b.writeMu.Unlock()
	b.setMerging(false)
	defer b.setMerging(true)
	b.disk.Lock()
	defer b.disk.Unlock()
	if err := b.failed(); err != nil {
		return err // DropAll would panic without a memtable
	}
	b.endSplit()
	// Badger needs several steps to remove everything. If they are interrupted, the next Open
	// repeats them.
	b.state.clearPending = true
	if err := b.state.write(b.dir); err != nil {
		return fmt.Errorf("clear etcd storage: %w", err)
	}
	all := func(*segment) bool { return true }
	err := errors.Join(b.db.DropAll(), b.files.keepOnly(nil), b.segments.removeIf(all))
	b.obsolete.reset(b.lastVersion())
	if err != nil {
		b.fail(err)
		return fmt.Errorf("clear etcd storage: %w", err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.seq, b.synced, b.applied, b.commitRecords = 0, 0, 0, nil
	b.version, b.syncedVersion = b.lastVersion(), 0
	b.large, b.sum = map[string]large{}, 0
	b.state = state{base: b.version}
	if err := b.state.write(b.dir); err != nil {
		return fmt.Errorf("clear etcd storage: %w", err)
	}
	return nil
}
