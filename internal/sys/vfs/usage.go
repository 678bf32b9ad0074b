package vfs

import (
	"io/fs"
	"path/filepath"
)

// DiskUsage returns the disk space of all files in a directory and its subdirectories in bytes,
// like du. It ignores files that are removed meanwhile.
func DiskUsage(dir string) (sum int64) {
	_ = filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil //nolint:nilerr // it has disappeared
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() {
			sum += allocated(info)
		}
		return nil
	})
	return sum
}
