package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// syncFileRange is a variable so that tests can make it fail.
var syncFileRange = unix.SyncFileRange

func (f *osFile) Sync() error {
	if f.writebackErr != nil {
		return f.writebackErr
	}
	err := retry(func() error { return unix.Fdatasync(int(f.Fd())) })
	return os.NewSyscallError("fdatasync", err)
}

func (f *osFile) Preallocate(size int64) error {
	have, err := f.Size()
	if err != nil || have >= size {
		return err
	}
	err = retry(func() error { return unix.Fallocate(int(f.Fd()), 0, have, size-have) })
	if isUnsupported(err) {
		return f.Truncate(size)
	}
	return os.NewSyscallError("fallocate", err)
}

func (f *osFile) StartWriteback(off, n int64) {
	_ = syncFileRange(int(f.Fd()), off, n, unix.SYNC_FILE_RANGE_WRITE) // advice only
}

// AwaitWriteback keeps a write error for Sync. Linux reports such an error only once for each open
// file, so fdatasync would succeed although the data is not on disk.
func (f *osFile) AwaitWriteback(off, n int64) {
	if n <= 0 { // 0 would mean the rest of the file
		return
	}
	err := retry(func() error {
		return syncFileRange(int(f.Fd()), off, n, unix.SYNC_FILE_RANGE_WAIT_BEFORE)
	})
	// EPERM comes from a seccomp filter that forbids the call.
	if err != nil && !isUnsupported(err) && !errors.Is(err, unix.EPERM) {
		f.writebackErr = os.NewSyscallError("sync_file_range", err)
	}
}
