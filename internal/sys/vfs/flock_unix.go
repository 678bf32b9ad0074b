//go:build linux || darwin || dragonfly || freebsd || netbsd || openbsd

package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

const sharedLock, exclusiveLock = unix.LOCK_SH, unix.LOCK_EX

func flock(f *os.File, mode int) error {
	err := retry(func() error { return unix.Flock(int(f.Fd()), mode|unix.LOCK_NB) })
	if errors.Is(err, unix.EWOULDBLOCK) || errors.Is(err, unix.EACCES) { // the latter on SMB
		return ErrLocked
	}
	return os.NewSyscallError("flock", err)
}

// retry repeats a system call while signals interrupt it.
func retry(f func() error) error {
	for {
		if err := f(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}
