package vfs

import "syscall"

// lostContents are the errors of a read that mean damage.
// ext4 and XFS use the last two for damage in their own records of a file.
var lostContents = []error{syscall.EIO, syscall.EBADMSG, syscall.EUCLEAN}
