package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

// Exchange swaps two names atomically. It fails at a mount point, and on file systems such as NFS.
func Exchange(a, b string) error {
	return os.NewSyscallError("renamex_np", unix.RenamexNp(a, b, unix.RENAME_SWAP))
}
