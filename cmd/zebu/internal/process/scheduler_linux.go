package process

import (
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	schedulerSlots = 8
	timerSlack     = 500 * time.Microsecond
)

// configureScheduler adapts Go's scheduler to a process that may use two or three processors. Go
// derives its default number of slots from the machine and from the container's limit, and counts a
// lower limit as two. GOMAXPROCS in the environment turns all this off.
//
// A goroutine that syncs the log or writes a snapshot keeps its slot in the scheduler, and so does
// the garbage collector. Badger merges tables with five or more goroutines. Additional slots let
// requests run meanwhile.
//
// While a goroutine is in a system call, a thread of the runtime wakes up every 20 µs. That takes
// about a seventh of the processor time of writes. The timer slack lets it sleep longer. In return,
// all timers can be that much late.
func configureScheduler() {
	if n := runtime.GOMAXPROCS(0); n < 2 || n > 3 || os.Getenv("GOMAXPROCS") != "" {
		return
	}
	runtime.GOMAXPROCS(schedulerSlots)
	// This fails in a binary with cgo, which then is only slower.
	slack := uintptr(timerSlack)
	_, _, _ = syscall.AllThreadsSyscall(unix.SYS_PRCTL, unix.PR_SET_TIMERSLACK, slack, 0)
}
