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
	return availableBytes(&st)
}

// availableBytes returns what df shows as available. On FreeBSD, the number of blocks is negative
// while root uses the blocks that are kept for it. A file system without any blocks, such as ramfs
// or some of FUSE, reports no capacity; the result is then -1.
func availableBytes(st *unix.Statfs_t) int64 {
	if st.Blocks == 0 && st.Bavail == 0 {
		return -1
	}
	return int64(min(max(st.Bavail, 0), 1<<40)) * blockSize(st) //nolint:unconvert // types vary
}

// allocated returns the disk space of a file in bytes. That is less than its length if the file is
// sparse.
func allocated(info fs.FileInfo) int64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return int64(st.Blocks) * 512 //nolint:unconvert // int32 on some systems
	}
	return info.Size()
}
