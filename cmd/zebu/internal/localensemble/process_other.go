//go:build !linux

package localensemble

import (
	"os"
	"os/exec"
	"syscall"
)

// endWithParent does nothing: this system cannot end a server when this process dies without
// cleaning up.
func endWithParent(*exec.Cmd) {}

// terminate asks a server to stop. If the system does not support that, it kills the server.
func terminate(p *os.Process) {
	if p.Signal(syscall.SIGTERM) != nil {
		_ = p.Kill() // fails only if the process is gone
	}
}

func allowBackground() {}
