package vfs

import "golang.org/x/sys/unix"

// dropCache asks the system to forget the pages of a file that are on the disk.
func dropCache(f File) {
	if file, ok := f.(*osFile); ok {
		_ = unix.Fadvise(int(file.Fd()), 0, 0, unix.FADV_DONTNEED) // advice only
	}
}
