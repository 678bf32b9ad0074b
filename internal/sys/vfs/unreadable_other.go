//go:build !linux && !windows

package vfs

import "syscall"

// lostContents are the errors of a read that mean damage.
var lostContents = []error{syscall.EIO}
