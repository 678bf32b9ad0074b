// Package lockrun is 'zebu lock': it runs a command while it holds a lock of package recipes.
package lockrun

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"github.com/go-zookeeper/zk"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/sys/exit"
	"zebu/internal/text/terminal"
	"zebu/recipes"
)

// The exit codes that are not the command's. Those from 125 are as in env, timeout and the shell.
const (
	ExitBusy          = 75
	ExitLost          = 76
	ExitFailed        = 125
	ExitNotExecutable = 126
	ExitNotFound      = 127
	exitSignal        = 128 // plus the signal's number
)

// Options are the arguments of [Run].
type Options struct {
	Target         *connect.Target
	Path           string // with the chroot
	Lock           recipes.LockOptions
	Wait           time.Duration // for other holders
	SessionTimeout time.Duration
	Command        []string
}

var messages = log.New(terminal.Writer(os.Stderr), "zebu: ", 0)

// Run returns nil or an error with an exit code. The command uses the standard streams of this
// process. Run takes over the signals and the children of the process, which must exit afterwards.
func Run(ctx context.Context, o Options) error {
	if errUnsupported != nil {
		return exit.With(ExitFailed, errUnsupported)
	}
	if _, err := exec.LookPath(o.Command[0]); err != nil {
		return startError(err)
	}
	signals := make(chan os.Signal, 16)
	notify(signals, syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM)
	defer signal.Stop(signals)
	killedBy, err := holdAndRun(ctx, o, signals)
	if killedBy == 0 {
		return err
	}
	if killedBy == syscall.SIGINT {
		dieOfInterrupt()
	}
	return exit.With(exitSignal+int(killedBy), exit.ErrReported)
}

// notify is signal.Notify for the signals that are not ignored, as SIGHUP is under nohup. The
// command then ignores those too.
func notify(ch chan<- os.Signal, signals ...os.Signal) {
	for _, s := range signals {
		if !signal.Ignored(s) {
			signal.Notify(ch, s)
		}
	}
}

// holdAndRun returns the signal that has ended the wait or the command, or else the result of Run.
func holdAndRun(ctx context.Context, o Options, signals chan os.Signal) (syscall.Signal, error) {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	var c *recipes.Client
	var lease *recipes.Lease
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		if c, err = open(waiting, o); err == nil {
			lease, err = acquire(waiting, c, o)
		}
	}()
	defer func() {
		if c != nil {
			c.Close() // it releases the lock
		}
	}()
	select {
	case s := <-signals:
		cancel()
		<-done
		number, _ := s.(syscall.Signal)
		return number, nil
	case <-done:
		if errors.Is(err, recipes.ErrNotAcquired) {
			return 0, exit.With(ExitBusy, fmt.Errorf("another client holds the lock %s", o.Path))
		} else if err != nil {
			return 0, exit.With(ExitFailed, err)
		}
	}
	lease.KeepUntilRelease()
	cmd := exec.Command(o.Command[0], o.Command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), fmt.Sprint("ZEBU_LOCK_TOKEN=", lease.Token()),
		"ZEBU_LOCK_NODE="+lease.Path())
	status, err := supervise(lease.Context(), cmd, signals, c.SafetyMargin)
	switch {
	case lease.Context().Err() != nil:
		return 0, exit.With(ExitLost, fmt.Errorf("lost the lock %s, and stopped the command: no "+
			"server responded in time, the session expired, or its znode was deleted", o.Path))
	case err != nil:
		return 0, startError(err)
	}
	releasing, stop := context.WithTimeout(ctx, o.Target.Timeout)
	defer stop()
	if err := lease.Release(releasing); err != nil { // unlike Close, it outlasts a failover
		messages.Printf("warning: the lock may stay until the session expires: %v", err)
	}
	switch {
	case status.Signaled():
		return status.Signal(), nil
	case status.ExitStatus() != 0:
		return 0, exit.With(status.ExitStatus(), exit.ErrReported)
	}
	return 0, nil
}

var errWaitOver = errors.New("--wait is over")

// acquire returns recipes.ErrNotAcquired if it has waited in vain for another holder. If it is
// disconnected when the wait ends, the error says why instead.
func acquire(ctx context.Context, c *recipes.Client, o Options) (*recipes.Lease, error) {
	mutex := recipes.NewMutex(c, o.Path, o.Lock)
	waiting, stopWaiting := context.WithTimeoutCause(ctx, o.Wait, errWaitOver)
	defer stopWaiting()
	if o.Wait < o.SessionTimeout { // however short the wait is, there is time to get a free lock
		trying, stopTrying := context.WithTimeout(ctx, o.SessionTimeout)
		defer stopTrying()
		lease, err := mutex.TryLock(trying)
		if !errors.Is(err, recipes.ErrNotAcquired) {
			return lease, err
		}
	}
	if terminal.Is(os.Stderr) { // cron would mail it
		note := time.AfterFunc(time.Second, func() { messages.Print("waiting for the lock ", o.Path) })
		defer note.Stop()
	}
	lease, err := mutex.Lock(waiting)
	if errors.Is(err, errWaitOver) && c.Conn().State() == zk.StateHasSession {
		return nil, recipes.ErrNotAcquired
	}
	return lease, err
}

func startError(err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return exit.With(ExitNotFound, err)
	}
	return exit.With(ExitNotExecutable, err)
}
