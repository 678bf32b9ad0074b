package env

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// LowerPriority lowers the priority of the calling goroutine. It gives the goroutine its own thread
// with a higher nice value. The thread ends with the goroutine. Errors are ignored, because this is
// only an optimisation.
func LowerPriority() {
	runtime.LockOSThread() // never unlocked, so that no other goroutine gets this thread
	_ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), 15)
}
