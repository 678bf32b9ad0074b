package lockrun

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// groupAttributes also makes this process adopt the command's orphans. Otherwise they would stay
// in the group as zombies in a container whose first process reaps nothing.
func groupAttributes() *syscall.SysProcAttr {
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // after an error, init adopts them
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
