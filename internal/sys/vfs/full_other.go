//go:build !windows

package vfs

import "syscall"

var diskFullErrors = []error{syscall.ENOSPC, syscall.EDQUOT}
