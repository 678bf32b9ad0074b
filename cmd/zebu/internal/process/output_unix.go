//go:build unix

package process

import (
	"os"

	"golang.org/x/sys/unix"
)

// isOverwritten reports whether out is a regular file that has been opened as by the shell's >.
func isOverwritten(out *os.File) bool {
	info, err := out.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return false
	}
	flags, err := unix.FcntlInt(out.Fd(), unix.F_GETFL, 0)
	return err == nil && flags&unix.O_APPEND == 0
}
