// Package localensemble runs the servers of a test ensemble as child processes, for 'zebu
// ensemble'. It writes their configurations and certificates, prints each change of a role, and
// kills, stops and starts servers on command.
package localensemble

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"zebu/internal/sys/exit"
	"zebu/internal/sys/interrupt"
	"zebu/internal/sys/vfs"
)

// Options are the flags of 'zebu ensemble'.
type Options struct {
	Servers, Observers int
	Dir                string
	BasePort           int // 0 selects free ports
	TLS, Admin         bool
	// Given reports whether the user has set the flag with a name. The others keep their values
	// from the last run in Dir.
	Given func(flag string) bool
}

// Check returns an error if the numbers of servers or the ports are out of range.
func (o *Options) Check() error {
	switch {
	case o.Servers < 1:
		return fmt.Errorf("--servers %d: expected 1 or more", o.Servers)
	case o.Observers < 0:
		return fmt.Errorf("--observers %d: expected 0 or more", o.Observers)
	case o.Servers > maxServers || o.Observers > maxServers-o.Servers:
		return fmt.Errorf("%d servers and %d observers: expected at most %d in total",
			o.Servers, o.Observers, maxServers)
	}
	l := layout{voters: o.Servers, observers: o.Observers, admin: o.Admin}
	if last := 65536 - l.portCount(); o.BasePort < 0 || o.BasePort > last {
		return fmt.Errorf("--base-port %d: expected 1 to %d, for %d ports",
			o.BasePort, last, l.portCount())
	}
	return nil
}

// Run runs an ensemble until a signal arrives, ctx ends, or in has the command quit. The options
// must have passed [Options.Check]. The servers are processes of this program.
func (o *Options) Run(ctx context.Context, in io.Reader, out io.Writer) error {
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return err
	}
	if err := vfs.MkdirAll(dir, 0o750); err != nil {
		return exit.With(exit.DataDir, err)
	}
	lock, err := vfs.Guarded.Lock(filepath.Join(dir, "ensemble.lock"))
	if errors.Is(err, vfs.ErrLocked) {
		return exit.With(exit.DataDir, fmt.Errorf("%s is used by another 'zebu ensemble'; choose "+
			"another directory with --dir", dir))
	} else if err != nil {
		return exit.With(exit.DataDir, err)
	}
	defer lock.Close()
	l, err := o.createLayout(dir)
	if err != nil {
		return err
	}
	if err := l.write(); err != nil {
		return exit.With(exit.DataDir, err)
	}
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	ctx, stop := interrupt.Context(ctx, interrupt.StopOrHangup)
	defer stop()
	allowBackground()
	server := func(config string) *exec.Cmd {
		return exec.Command(binary, "server", "--config", config)
	}
	return newEnsemble(l, server, out).run(ctx, readLines(ctx, in))
}

// createLayout returns the layout. Values for which no flag is given come from the last run in dir,
// if there was one.
func (o *Options) createLayout(dir string) (*layout, error) {
	before, err := previousLayout(dir)
	if err != nil {
		return nil, exit.With(exit.DataDir, err)
	}
	l := &layout{dir: dir, voters: o.Servers, observers: o.Observers, tls: o.TLS, admin: o.Admin}
	port := 0
	if before != nil {
		port = before.base
		if !o.Given("servers") {
			l.voters = before.voters
		}
		if !o.Given("observers") {
			l.observers = before.observers
		}
		if !o.Given("tls") {
			l.tls = before.tls
		}
		if l.voters != before.voters {
			return nil, exit.With(exit.Invalid, fmt.Errorf("%s has the data of %d voting "+
				"servers, not %d: with another number, acknowledged writes could be lost; choose "+
				"another --dir, or delete this one", dir, before.voters, l.voters))
		}
	}
	if err := l.choosePorts(o.BasePort, port); err != nil {
		return nil, exit.With(exit.Port, err)
	}
	return l, nil
}
