package kdctest

import (
	"os/exec"
	"syscall"
)

// dieWithParent makes the kernel end the process when a test ends without cleaning up.
func dieWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
}
