//go:build !windows

package sock

import "syscall"

func native(errno syscall.Errno) syscall.Errno { return errno }
