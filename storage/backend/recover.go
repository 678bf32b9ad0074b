package backend

import (
	"errors"
	"path/filepath"

	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/storage/backend/internal/badgerfiles"
)

// prepare prepares a closed directory for Badger. After that, Badger finds all writes up to some
// point without a gap, including everything that is known to be on disk. If that is impossible, the
// error wraps mvcc.ErrDamaged, and nothing has been changed. prepare can be interrupted at any
// point and repeated.
func prepare(dir string, log *zap.Logger) (state, error) {
	if err := badgerfiles.RemoveCopies(dir); err != nil {
		return state{}, err
	}
	s, found, err := readState(dir)
	if err != nil {
		return s, err
	}
	if s.clearPending {
		if err := badgerfiles.RemoveRecords(dir); err != nil {
			return s, err
		}
		s, found = state{}, false
	}
	files, err := inspect(dir, s, found)
	if err != nil {
		return s, err
	}
	if err := files.Repair(log); err != nil {
		return s, err
	}
	if !found {
		err = s.write(dir)
		// The directory may be new, and so may be its parent.
		parent, grandparent := filepath.Join(dir, ".."), filepath.Join(dir, "../..")
		err = errors.Join(err, vfs.OS.SyncDir(parent), vfs.OS.SyncDir(grandparent))
	}
	return s, err
}

// inspect reads Badger's files and changes nothing. s is the STATE of the directory, if that was
// found.
func inspect(dir string, s state, found bool) (*badgerfiles.Dir, error) {
	synced := badgerfiles.Synced{Known: found, Base: s.base, Version: s.version}
	return badgerfiles.Inspect(dir, synced)
}
