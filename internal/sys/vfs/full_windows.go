package vfs

import (
	"syscall"

	"golang.org/x/sys/windows"
)

// Windows never returns ENOSPC or EDQUOT, but zebu's own checks of the free space do.
var diskFullErrors = []error{
	windows.ERROR_DISK_FULL,
	windows.ERROR_HANDLE_DISK_FULL,
	windows.ERROR_DISK_QUOTA_EXCEEDED,
	syscall.ENOSPC,
	syscall.EDQUOT,
}
