// Package interrupt turns the signals that stop a program into the end of a context.
package interrupt

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// Signals is a set of signals that stop something.
type Signals int

const (
	// Stop is SIGINT and SIGTERM. Most commands end on them.
	Stop Signals = iota
	// StopOrHangup adds SIGHUP, for a command that must clean up when its terminal is closed.
	StopOrHangup
	// CtrlC is only SIGINT. It cancels one command of a shell, and SIGTERM still ends the shell.
	CtrlC
)

var sets = [...][]os.Signal{
	Stop:         {os.Interrupt, syscall.SIGTERM},
	StopOrHangup: {os.Interrupt, syscall.SIGTERM, syscall.SIGHUP},
	CtrlC:        {os.Interrupt},
}

// Context returns a context that ends when one of the signals arrives. Further signals are ignored
// until stop is called, so they cannot cut a shutdown short.
func Context(parent context.Context, s Signals) (ctx context.Context, stop context.CancelFunc) {
	return signal.NotifyContext(parent, sets[s]...)
}

// echoTime is how long further signals count as copies of the first one. timeout(1) sends its
// signal to the process, and again to its group.
const echoTime = 250 * time.Millisecond

// Once is like Context, but catches only the first signal. A later one ends the process.
func Once(parent context.Context, s Signals) (ctx context.Context, stop context.CancelFunc) {
	ctx, release := Context(parent, s)
	context.AfterFunc(ctx, func() { time.AfterFunc(echoTime, release) })
	return ctx, func() {
		if ctx.Err() == nil {
			release()
		}
	}
}

// Again is for a shutdown that a signal may just have begun. Its context ends on a further signal,
// but not on a copy of that one.
func Again(parent context.Context, s Signals) (ctx context.Context, stop context.CancelFunc) {
	began := time.Now()
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, sets[s]...)
	ctx, cancel := context.WithCancel(parent)
	go func() {
		for {
			select {
			case <-signals:
				if time.Since(began) >= echoTime {
					cancel()
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() {
		signal.Stop(signals)
		cancel()
	}
}
