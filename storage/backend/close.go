package backend

import (
	"errors"
	"fmt"
	"os"

	"go.uber.org/zap"
)

// Close closes the directory. No view may be open.
func (b *Backend) Close() error {
	if err := b.stop(); err != nil {
		return fmt.Errorf("close etcd storage: %w", err)
	}
	return nil
}

// stop ends the goroutine, and makes everything committed durable.
func (b *Backend) stop() error {
	close(b.closing)
	b.tasks.Wait()
	b.endSplit()
	b.mergeMu.Lock()
	b.setMerging(false)
	b.mergeMu.Unlock()
	err := b.failed()
	if err == nil {
		err = checkSpaceToOpen(b.dir, b.free(b.dir)) // closing needs as much space as opening
	}
	if err == nil && b.waitsForMerge() {
		_, err = b.Sync()
		err = errors.Join(errors.New("too many tables are waiting for a merge"), err)
	}
	if err != nil {
		// To close, Badger would write its memtables as tables. Their logs have the same contents,
		// and the next Open reads them as after a crash.
		b.log.Warn("cannot close the etcd storage; the next startup will "+
			"take longer", zap.Error(err))
		return errors.Join(b.segments.close(), b.unlock())
	}
	err = b.db.Close()
	if err == nil && b.failed() == nil && b.started {
		b.disk.Lock()
		defer b.disk.Unlock()
		if err = b.recordSynced(b.seq, b.version); err == nil {
			err = b.obsolete.remove(b.version)
		}
	}
	return errors.Join(err, b.segments.close(), b.unlock())
}

// unlock releases the directory. No merge may run any more.
func (b *Backend) unlock() error {
	b.merges.Detach(b.dir)
	return b.guard.Close()
}

// Remove deletes a directory that is not open, so that it can be filled anew.
func Remove(dir string) error {
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove etcd storage: %w", err)
	}
	return nil
}
