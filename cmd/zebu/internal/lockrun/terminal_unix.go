//go:build linux || darwin

package lockrun

import (
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
)

// controllingTerminal is lent to the command only when that has been stopped for using it. Until
// then, the rest of a pipeline can read it, and Ctrl-C also reaches the calling script.
type controllingTerminal struct {
	file *os.File // nil if there is none, as under systemd or cron
}

// openTerminal must be called after the command has started.
func openTerminal() controllingTerminal {
	signal.Ignore(syscall.SIGTTOU) // so that this process can use the terminal from the background
	file, _ := os.Open("/dev/tty") // nil after an error
	return controllingTerminal{file}
}

// foreground returns the process group that has the terminal, or 0.
func (t controllingTerminal) foreground() int {
	id, _ := unix.IoctlGetInt(int(t.file.Fd()), unix.TIOCGPGRP)
	return id
}

func (t controllingTerminal) setForeground(id int) error {
	return unix.IoctlSetPointerInt(int(t.file.Fd()), unix.TIOCSPGRP, id)
}

// lend gives the terminal to the group, unless this process is a background job. It reports whether
// the group has it.
func (t controllingTerminal) lend(g *group) bool {
	id := t.foreground()
	return id == g.id || (id != 0 && id == syscall.Getpgrp() && t.setForeground(g.id) == nil)
}

// close takes the terminal back from a group that is gone.
func (t controllingTerminal) close(g *group) {
	defer t.file.Close()
	if t.foreground() != g.id || t.setForeground(syscall.Getpgrp()) != nil {
		return
	}
	_ = syscall.Kill(0, syscall.SIGCONT) // the rest of a pipeline may be waiting for the terminal
	if g.status.Signaled() && g.status.Signal() == syscall.SIGINT {
		_ = syscall.Kill(0, syscall.SIGINT) // the calling script has missed Ctrl-C
	}
}
