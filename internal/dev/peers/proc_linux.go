package peers

import (
	"os/exec"
	"syscall"
)

// KillWithParent makes the kernel kill cmd when the test process ends without cleaning up, for
// example after a test timeout.
func KillWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
