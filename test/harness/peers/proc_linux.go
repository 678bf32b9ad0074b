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

// killWithChildren is KillWithParent, and also returns a function that kills cmd and its children.
// That must be called between Start and Wait.
func killWithChildren(cmd *exec.Cmd) (kill func()) {
	KillWithParent(cmd)
	cmd.SysProcAttr.Setpgid = true
	return func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // all may have ended
}
