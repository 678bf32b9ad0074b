package shell

import (
	"context"
	"fmt"
	"io"
	"time"

	"zebu/internal/client"
	"zebu/internal/sys/interrupt"
	"zebu/internal/text/terminal"
)

// Options configure a shell.
type Options struct {
	Server   string        // connect string; defaultServer if empty
	Timeout  time.Duration // session timeout; 30 s if zero
	ReadOnly bool          // also accept a server that has lost its quorum
	Wait     bool          // wait for the connection, up to Timeout, before the first command
	JSON     bool          // print results as JSON lines
	Compat   bool          // use the banners, messages and exit codes of zkCli
	MaxFrame int           // largest response to accept, in bytes; 0 for the client's default
	TLS      client.TLSSettings
	// Dial opens connections. If it is nil, TLS decides how.
	Dial client.DialFunc
	// Login, if set, authenticates each connection with SASL.
	Login client.Login
	// Identities are added to each session on Server, as addauth does.
	Identities []Identity
	// Cancelled, if it is set, is called when the end of the context has closed the session. [Run]
	// may still be waiting for In then.
	Cancelled func()
	Version   string // printed by the version command
	History   string // history file; "" for none
	In        io.Reader
	Out, Err  io.Writer
	Terminal  bool     // In and Out are the process's own terminal: edit lines
	Command   []string // the only command to run; if empty, commands are read from In
}

// Identity is a scheme, such as digest, and its credentials.
type Identity struct{ Scheme, Credentials string }

// defaultServer is zkCli's default connect string.
const defaultServer = "localhost:2181"

// closeTimeout is the timeout for closing a session or removing a watch.
const closeTimeout = 2 * time.Second

// Run runs the shell and returns the exit code of the process. It prints errors itself.
func Run(ctx context.Context, o Options) int {
	if o.Server == "" {
		o.Server = defaultServer
	}
	if o.Timeout <= 0 {
		o.Timeout = 30 * time.Second
	}
	o.Out, o.Err = terminal.Writer(o.Out), terminal.Writer(o.Err)
	s := newShell(o)
	if o.Dial == nil {
		dial, err := o.TLS.Dialer()
		if err != nil {
			return s.fail(&usageError{err.Error()})
		}
		s.o.Dial = dial
	}
	defer func() {
		s.ending.Store(true)
		s.close()
	}()
	if o.Compat {
		fmt.Fprintln(o.Out, "Connecting to "+o.Server)
	}
	if err := s.connect(o.Server); err != nil {
		return s.fail(&usageError{err.Error()})
	}
	if o.Cancelled != nil {
		defer context.AfterFunc(ctx, func() {
			s.ending.Store(true)
			s.close()
			o.Cancelled()
		})()
	}
	if o.Wait {
		waiting, cancel := context.WithTimeout(ctx, o.Timeout)
		defer cancel()
		if err := s.client().Connected(waiting); err != nil {
			return s.fail(err)
		}
	}
	switch {
	case len(o.Command) > 0:
		ctx, stop := interrupt.Context(ctx, interrupt.CtrlC)
		defer stop()
		s.finish(s.execute(ctx, o.Command))
		return s.lastExitCode
	case o.Terminal:
		return s.runInteractive(ctx)
	}
	return s.runScript(ctx)
}
