//go:build !linux && !darwin && !dragonfly && !freebsd && !netbsd && !openbsd && !windows

package vfs

import (
	"errors"
	"os"
)

const sharedLock, exclusiveLock = 0, 1

func flock(*os.File, int) error { return os.NewSyscallError("flock", errors.ErrUnsupported) }
