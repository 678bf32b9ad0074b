//go:build linux || darwin

package lockrun

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"
)

var errUnsupported error

// pollInterval is for what no signal announces: the exit of a process that is no child, and the
// shell's fg.
const pollInterval = 100 * time.Millisecond

// group is the process group of the command.
type group struct {
	id        int // also the command's process id
	status    syscall.WaitStatus
	hasExited bool // the command itself has; status is set
	isStopped bool
	// gotInterrupt says that this process has forwarded SIGINT, so it was not typed for the group.
	gotInterrupt bool
}

// supervise runs a command in a new process group, and returns its status when the group is gone.
// It forwards signals, and kills the group within the margin after lease has ended. Nothing in it
// may block, so messages are printed by other goroutines.
func supervise(
	lease context.Context, cmd *exec.Cmd, signals chan os.Signal, margin func() time.Duration,
) (syscall.WaitStatus, error) {
	notify(signals, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH)
	children := make(chan os.Signal, 1)
	signal.Notify(children, syscall.SIGCHLD)
	// A suspended or dead supervisor would lose the lock while the command runs. These signals are
	// caught, because the command would inherit ignored ones.
	notify(make(chan os.Signal, 1), syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU, syscall.SIGPIPE)
	guard, stopGuard := startGuard()
	defer stopGuard()
	runtime.LockOSThread() // Pdeathsig is sent when the thread exits
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = groupAttributes()
	if err := lease.Err(); err != nil {
		return 0, err
	}
	tty := openTerminal()
	defer tty.file.Close()
	if err := tty.start(cmd); err != nil {
		return 0, err
	}
	g := &group{id: cmd.Process.Pid}
	fmt.Fprintln(guard, g.id)
	defer fmt.Fprintln(guard, "gone")
	defer tty.takeBack(g)

	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	lost := lease.Done()
	var kill, lingers <-chan time.Time
	for g.reap(); !g.isGone(); g.reap() {
		if g.isStopped && tty.lend(g) {
			g.resume()
		}
		if g.hasExited && lingers == nil {
			lingers = time.After(time.Second)
		}
		select {
		case s := <-signals:
			number, _ := s.(syscall.Signal)
			g.gotInterrupt = g.gotInterrupt || number == syscall.SIGINT
			g.signal(number)
		case <-lost:
			lost, kill = nil, time.After(margin()/2)
			g.signal(syscall.SIGTERM)
		case <-kill:
			g.signal(syscall.SIGKILL)
		case <-lingers:
			go messages.Printf("the command has exited; waiting for the rest of process group %d", g.id)
		case <-children:
		case <-poll.C:
		}
	}
	return g.status, nil
}

// reap collects the changes of state of all children.
func (g *group) reap() {
	for {
		var status syscall.WaitStatus
		switch pid, _ := syscall.Wait4(-1, &status, syscall.WNOHANG|syscall.WUNTRACED, nil); {
		case pid <= 0:
			return
		case pid != g.id:
		case status.Exited() || status.Signaled():
			g.status, g.hasExited, g.isStopped = status, true, false
		default:
			g.isStopped = true
		}
	}
}

func (g *group) isGone() bool {
	return g.hasExited && errors.Is(syscall.Kill(-g.id, 0), syscall.ESRCH)
}

// signal sends a signal to the group, and to the command if that has left it.
func (g *group) signal(s syscall.Signal) {
	if err := syscall.Kill(-g.id, s); errors.Is(err, syscall.EPERM) {
		go messages.Printf("warning: cannot signal process group %d: %v", g.id, err)
	}
	if current, err := syscall.Getpgid(g.id); err == nil && current != g.id && !g.hasExited {
		_ = syscall.Kill(g.id, s) // it may be exiting
	}
	if g.isStopped {
		g.resume() // otherwise the signal stays pending
	}
}

func (g *group) resume() {
	g.isStopped = false
	g.signal(syscall.SIGCONT)
}

// guardScript reads the id of a group, and kills it if the input ends without a second line.
const guardScript = `trap '' HUP INT QUIT TERM
read -r group && ! read -r gone && kill -s KILL -- "-$group"`

// startGuard starts a process that kills the group if this process dies, and returns its input.
// Pdeathsig reaches only the command itself, not its children.
func startGuard() (_ io.Writer, stop func()) {
	guard := exec.Command("/bin/sh", "-c", guardScript)
	guard.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	input, err := guard.StdinPipe()
	if err == nil {
		err = guard.Start()
	}
	if err != nil {
		messages.Printf("warning: the command's children would outlive a killed 'zebu lock': %v", err)
		return io.Discard, func() {}
	}
	return input, func() {
		input.Close()
		_ = guard.Wait() // its exit code means nothing
	}
}

// dieOfInterrupt ends this process with SIGINT. A shell stops its script after Ctrl-C only then.
// It returns if the signal has no effect, as for the first process of a container.
func dieOfInterrupt() {
	if os.Getpid() == 1 {
		return
	}
	signal.Reset(syscall.SIGINT)
	_ = syscall.Kill(os.Getpid(), syscall.SIGINT) // a process may signal itself
	time.Sleep(time.Second)                       // another thread may get the signal
}
