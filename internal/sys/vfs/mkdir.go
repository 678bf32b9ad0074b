package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// MkdirAllDurably is [os.MkdirAll] with the checks of fsys, which is [OS] or [Guarded]. The whole
// path survives a power failure, even if the operator or an interrupted run has just created it.
func MkdirAllDurably(fsys FS, name string, perm fs.FileMode) error {
	dirs, missing := []string{filepath.Clean(name)}, 1
	for dir := filepath.Dir(dirs[0]); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		dirs = append(dirs, dir)
		if _, err := os.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
			missing = len(dirs)
		}
	}
	mkdirAll := os.MkdirAll
	if fsys == Guarded {
		mkdirAll = MkdirAll
	}
	if err := mkdirAll(name, perm); err != nil {
		return err
	}
	for i, dir := range dirs {
		// The others may be on file systems that have nothing to do with the data.
		if err := SyncParent(dir); err != nil && i < missing {
			return err
		}
	}
	return nil
}

// SyncParent makes the name of a directory durable, unless its parent may not be listed, or is
// read-only, as that of a mount point can be.
func SyncParent(dir string) error {
	err := OS.SyncDir(filepath.Join(dir, ".."))
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) {
		return nil
	}
	return err
}

// MkdirTemp creates a directory in the system's temporary directory, which containers may lack.
func MkdirTemp(pattern string) (string, error) {
	dir, err := os.MkdirTemp("", pattern)
	if err != nil {
		return "", fmt.Errorf("%w; set TMPDIR to a writable directory", err)
	}
	return dir, nil
}
