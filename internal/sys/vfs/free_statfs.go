//go:build linux || darwin || freebsd

package vfs

import (
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

// FreeBytes returns how many bytes this process can still write to the file system of a directory.
// It returns -1 if that is unknown.
func FreeBytes(dir string) int64 {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return -1
	}
	return int64(min(uint64(st.Bavail), 1<<40)) * int64(st.Bsize)
}

// allocated returns the disk space of a file in bytes. That is less than its length if the file is
// sparse.
func allocated(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int64(st.Blocks) * 512 //nolint:unconvert // int32 on some systems
	}
	return info.Size()
}
