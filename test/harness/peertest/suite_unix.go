//go:build unix

package peertest

import (
	"os/exec"
	"syscall"
	"testing"
)

// RunSuite runs another project's test suite and returns what it printed. It kills the processes
// that the suite leaves behind.
func RunSuite(t *testing.T, cmd *exec.Cmd) (string, error) {
	t.Helper()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	out, err := cmd.CombinedOutput()
	if cmd.Process != nil {
		// This fails if all processes have ended, as they should.
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
	}
	return string(out), err
}
