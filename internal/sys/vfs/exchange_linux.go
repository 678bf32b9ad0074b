package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// Exchange swaps two names atomically. It fails at a mount point, and on file systems such as NFS.
func Exchange(a, b string) error {
	err := unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
	return os.NewSyscallError("renameat2", err)
}
