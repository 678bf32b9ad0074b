package backend

import (
	"errors"

	"golang.org/x/sys/unix"

	"zebu/internal/sys/vfs"
)

// readCached reads as much of buf as the system's page cache has. It reports whether the rest must
// come from the disk; Linux 5.9 and later then begin to fetch it. After an error, and on a file
// system that has no such reads, it returns 0 and false.
func readCached(f vfs.File, buf []byte, offset int64) (n int, wait bool) {
	file, ok := f.(interface{ Fd() uintptr })
	if !ok {
		return 0, false
	}
	n, err := unix.Preadv2(int(file.Fd()), [][]byte{buf}, offset, unix.RWF_NOWAIT)
	if err != nil {
		return 0, errors.Is(err, unix.EAGAIN)
	}
	return n, n < len(buf)
}

// startReading asks the system to bring n bytes of a file into its page cache. It does not wait for
// them, and guarantees nothing.
func startReading(f vfs.File, offset, n int64) {
	if file, ok := f.(interface{ Fd() uintptr }); ok {
		_ = unix.Fadvise(int(file.Fd()), offset, n, unix.FADV_WILLNEED) // advice only
	}
}
