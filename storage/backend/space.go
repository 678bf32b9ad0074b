package backend

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"zebu/internal/sys/vfs"
	"zebu/storage/backend/internal/badgerfiles"
)

// Badger writes to files that it has mapped into memory. If the disk has no space for a page of
// such a file, the system kills the process with SIGBUS. So there must be enough space before
// Badger writes. It needs the most when it merges tables, because it writes the new ones before it
// deletes the old ones. With 60 MB of keys that were changed and compacted at random, that was up
// to 53 MiB.
const (
	minSpace = 24 << 20 // for a memtable's log, the table that it becomes, and a reserve
	maxSpace = 64 << 20 // including space for merging

	// SpareSpace is how much space there should be besides what a batch needs. A server with less
	// refuses requests that add to the key space.
	SpareSpace = 32 << 20
	// AmpleSpace is always enough for the next batch and SpareSpace.
	AmpleSpace = maxSpace + SpareSpace
)

// SpaceError means that the disk has too little space. Views show nothing of the batch.
type SpaceError struct {
	Dir          string
	Free, Needed int64 // bytes
}

func (e *SpaceError) Error() string {
	const mib = 1 << 20
	if e.Free >= e.Needed {
		return fmt.Sprintf("%s: %v, although %.1f MiB are free: check inodes and quotas",
			e.Dir, syscall.ENOSPC, float64(e.Free)/mib)
	}
	return fmt.Sprintf("%s: %v: %.1f MiB are free, %.1f MiB are needed", e.Dir, syscall.ENOSPC,
		float64(e.Free)/mib, float64(e.Needed)/mib)
}

// Unwrap returns [syscall.ENOSPC].
func (e *SpaceError) Unwrap() error { return syscall.ENOSPC }

// CheckSpace returns a [SpaceError] if the disk has too little space for the next batch and the
// given number of further bytes.
func (b *Backend) CheckSpace(besides int64) error {
	free := b.free(b.dir)
	if free < 0 || free >= maxSpace+besides {
		return nil
	}
	// Merging needs at most the size of all tables.
	needed := min(maxSpace, minSpace+b.tableBytes()) + besides
	if free >= needed {
		return nil
	}
	return &SpaceError{Dir: b.dir, Free: free, Needed: needed}
}

// isFull reports whether there may be no space even for STATE.
func (b *Backend) isFull() bool {
	free := b.free(b.dir)
	return free >= 0 && free < 1<<20
}

func (b *Backend) tableBytes() (sum int64) {
	for _, level := range b.db.Levels() {
		sum += level.Size
	}
	return sum
}

// checkSpaceToOpen returns a [SpaceError] if too few bytes are free to open a directory.
func checkSpaceToOpen(dir string, free int64) error {
	if free >= 0 && free < minSpace {
		return &SpaceError{Dir: dir, Free: free, Needed: minSpace}
	}
	return nil
}

// allocateLog reserves disk space for the log that Badger writes the next batch to. So the write
// succeeds even if something else fills the disk meanwhile. Badger starts a new log with each
// memtable. The log is a sparse file of twice the memtable's size.
func (b *Backend) allocateLog() error {
	for {
		id, err := b.newerLog()
		if err != nil || id == b.logID {
			return err
		}
		if err := b.allocate(badgerfiles.LogPath(b.dir, id)); err != nil {
			return fmt.Errorf("allocate a memtable log: %w", err)
		}
		b.logID = id
	}
}

// newerLog returns the number of the log that follows the last allocated one. If there is none, it
// returns that of the last allocated one.
func (b *Backend) newerLog() (id int, err error) {
	if _, err := os.Lstat(badgerfiles.LogPath(b.dir, b.logID+1)); err == nil {
		return b.logID + 1, nil
	}
	if _, err := os.Lstat(badgerfiles.LogPath(b.dir, b.logID)); err == nil {
		return b.logID, nil
	}
	// The last batch was larger than a memtable, or the directory has just been opened.
	paths, err := badgerfiles.Logs(b.dir)
	if err != nil || len(paths) == 0 {
		return b.logID, err
	}
	return badgerfiles.LogID(paths[len(paths)-1])
}

// allocate allocates as much of a log as Badger writes. A memtable is full when its log has reached
// its size, and the last write may add a tenth of that.
func (b *Backend) allocate(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if errors.Is(err, os.ErrNotExist) {
		return nil // it has already become a table
	}
	if err != nil {
		return err
	}
	size := b.db.Opts().MemTableSize
	err = vfs.Allocate(f, size+size/4)
	if vfs.IsDiskFull(err) {
		err = &SpaceError{Dir: b.dir, Free: b.free(b.dir), Needed: minSpace}
	}
	return errors.Join(err, f.Close())
}

// freeBytes returns how many bytes are free for a directory, which need not exist yet, or -1 if
// that is unknown.
func freeBytes(dir string) int64 {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return -1
	}
	for ; filepath.Dir(dir) != dir; dir = filepath.Dir(dir) {
		if _, err := os.Stat(dir); err == nil {
			break // its parent may be on another file system
		}
	}
	return vfs.FreeBytes(dir)
}
