package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/windows"
)

const sharedLock, exclusiveLock = 0, windows.LOCKFILE_EXCLUSIVE_LOCK

// flock locks one byte far beyond the end of the file. Nobody else can read a locked byte, so a
// lock at the beginning would make a copy of the directory fail.
func flock(f *os.File, mode uint32) error {
	flags := mode | windows.LOCKFILE_FAIL_IMMEDIATELY
	at := windows.Overlapped{Offset: 1 << 30}
	err := windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, &at)
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrLocked
	}
	return os.NewSyscallError("LockFileEx", err)
}
