//go:build !linux && !darwin && !dragonfly && !freebsd && !netbsd && !openbsd && !windows

package vfs

import (
	"errors"
	"os"
)

func flock(*os.File) error { return os.NewSyscallError("flock", errors.ErrUnsupported) }
