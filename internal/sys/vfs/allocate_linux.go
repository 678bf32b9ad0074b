package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Allocate reserves disk space for the first n bytes of a file, which must be at least that long.
// It does not change the contents. If the file system does not support this, Allocate does nothing,
// and the space is allocated when the data is written.
func Allocate(f *os.File, n int64) error { return allocateRange(f, 0, n) }

// allocateRange is Allocate for the bytes from start to end.
func allocateRange(f *os.File, start, end int64) error {
	err := retry(func() error {
		return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, start, end-start)
	})
	unsupported := errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.ENOSYS)
	if unsupported || errors.Is(err, unix.EINVAL) {
		return nil
	}
	return os.NewSyscallError("fallocate", err)
}

// createUnnamed creates a file on the file system of dir that is in no directory.
func createUnnamed(dir string) (*os.File, error) {
	if f, err := os.OpenFile(dir, os.O_RDWR|unix.O_TMPFILE, 0o600); err == nil {
		return f, nil
	}
	// NFS and older overlay file systems lack O_TMPFILE. There the file has a name for a moment.
	f, err := os.CreateTemp(dir, "tmp.reserve.")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
