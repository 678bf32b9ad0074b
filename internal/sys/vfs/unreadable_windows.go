package vfs

import "syscall"

const (
	errorCRC         = syscall.Errno(23)
	errorFileCorrupt = syscall.Errno(1392)
)

// lostContents are the errors of a read that mean damage.
var lostContents = []error{syscall.EIO, errorCRC, errorFileCorrupt}
