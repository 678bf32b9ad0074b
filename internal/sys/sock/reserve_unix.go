//go:build unix

package sock

import (
	"math"
	"syscall"
)

// descriptorLimit returns the number of file descriptors that the process may have.
func descriptorLimit() int64 {
	var limit syscall.Rlimit
	err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit)
	if err != nil || uint64(limit.Cur) > math.MaxInt32 {
		return math.MaxInt64
	}
	return int64(limit.Cur) //nolint:unconvert // unsigned on some systems
}
