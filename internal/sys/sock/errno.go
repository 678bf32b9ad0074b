package sock

import (
	"errors"
	"syscall"
)

// Is is [errors.Is] for the error of a socket. On Windows, constants such as
// [syscall.ECONNREFUSED] exist, but the system reports other numbers.
func Is(err error, errno syscall.Errno) bool {
	return errors.Is(err, errno) || errors.Is(err, native(errno))
}
