//go:build linux || darwin

package lockrun

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"

	"zebu/internal/text/terminal"
)

// controllingTerminal is lent to the command, which otherwise could not read it from its own
// process group.
type controllingTerminal struct {
	file *os.File // nil if there is none, as under systemd or cron
}

func openTerminal() controllingTerminal {
	file, _ := os.Open("/dev/tty") // nil after an error
	return controllingTerminal{file}
}

// start starts the command. In a pipeline, another program may need the terminal, so the command
// gets it only when it has been stopped for using it.
func (t controllingTerminal) start(cmd *exec.Cmd) error {
	own := syscall.Getpgrp()
	lends := terminal.Is(cmd.Stdin) && terminal.Is(cmd.Stdout) && t.foreground() == own
	if lends {
		cmd.SysProcAttr.Foreground, cmd.SysProcAttr.Ctty = true, int(t.file.Fd())
	}
	err := cmd.Start()
	signal.Ignore(syscall.SIGTTOU) // so that this process can use the terminal from the background
	if err != nil && lends {
		_ = t.setForeground(own) // the error of the start matters more
	}
	return err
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

// takeBack takes the terminal back from a group that is gone.
func (t controllingTerminal) takeBack(g *group) {
	if t.foreground() != g.id || t.setForeground(syscall.Getpgrp()) != nil {
		return
	}
	_ = syscall.Kill(0, syscall.SIGCONT) // the rest of a pipeline may be waiting for the terminal
	if g.status.Signaled() && g.status.Signal() == syscall.SIGINT && !g.gotInterrupt {
		_ = syscall.Kill(0, syscall.SIGINT) // the calling script has missed Ctrl-C
	}
}
