package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"

	"zebu/cmd/zebu/internal/shell"
	"zebu/internal/text/terminal"
)

// signalExit plus the number of a signal is the exit code of a process that the signal has ended.
const signalExit = 128

// runShell runs the shell and returns its exit code. If a signal or a closed pipe ends the process,
// it closes the session first, which would otherwise keep its ephemeral nodes until it expires.
func runShell(ctx context.Context, o shell.Options) int {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		signal.Notify(signals, syscall.SIGHUP)
	}
	if !o.Terminal && len(o.Command) == 0 && !signal.Ignored(os.Interrupt) {
		signal.Notify(signals, os.Interrupt) // otherwise it ends only a command
	}
	defer signal.Stop(signals)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if !terminal.Is(o.Out) {
		defer catchClosedPipe()()
		o.Out = &pipeWriter{o.Out, signals}
	}
	// The shell cannot be woken while it reads its input, so it may never return.
	ended, closed := make(chan int, 1), make(chan struct{})
	o.Cancelled = func() { close(closed) }
	go func() { ended <- shell.Run(ctx, o) }()
	select {
	case code := <-ended:
		return code
	case s := <-signals:
		cancel()
		select {
		case <-ended:
		case <-closed:
		}
		number, _ := s.(syscall.Signal)
		return signalExit + int(number)
	}
}

// pipeWriter turns a closed pipe into a signal. SIGPIPE itself also comes from sockets.
type pipeWriter struct {
	w       io.Writer
	signals chan<- os.Signal
}

func (p *pipeWriter) Write(b []byte) (int, error) {
	n, err := p.w.Write(b)
	if !errors.Is(err, syscall.EPIPE) {
		return n, err
	}
	select {
	case p.signals <- syscall.SIGPIPE:
	default:
	}
	return len(b), nil
}
