//go:build unix

package status

import (
	"os"
	"syscall"
)

// descriptors returns the number of open file descriptors and their limit. A value is -1 if it is
// not available.
func descriptors() (open, maximum int64) {
	open, maximum = -1, -1
	for _, dir := range []string{"/proc/self/fd", "/dev/fd"} {
		f, err := os.Open(dir)
		if err != nil {
			continue
		}
		names, err := f.Readdirnames(-1)
		_ = f.Close()
		if err == nil {
			open = int64(len(names)) - 1 // without the descriptor of the directory itself
			break
		}
	}
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) == nil {
		maximum = int64(limit.Cur)
	}
	return open, maximum
}
