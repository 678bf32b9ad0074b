package localensemble

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// endWithParent ties a server to this process. The kernel kills the server when this process dies
// without cleaning up. Ctrl-C does not reach the server, so that only this process stops it.
func endWithParent(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// terminate asks a server to stop, even if it is suspended.
func terminate(p *os.Process) {
	_ = p.Signal(syscall.SIGTERM) // fails only if the process is gone
	_ = p.Signal(syscall.SIGCONT)
}

// allowBackground prevents the shell's job control from suspending this process when it reads
// commands in the background. The read then fails, and there are no commands.
func allowBackground() { signal.Ignore(syscall.SIGTTIN) }
