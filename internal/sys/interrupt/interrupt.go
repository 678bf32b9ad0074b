// Package interrupt turns the signals that stop a program into the end of a context.
package interrupt

import (
	"context"
	"os"
	"os/signal"
	"syscall"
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

// Once is like Context, but catches only the first signal. A second one ends the process.
func Once(parent context.Context, s Signals) (ctx context.Context, stop context.CancelFunc) {
	ctx, stop = Context(parent, s)
	context.AfterFunc(ctx, stop)
	return ctx, stop
}
