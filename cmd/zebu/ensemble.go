package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"zebu/internal/sys/vfs"
)

type ensembleFlags struct {
	servers, observers int
	dir                string
	basePort           int
	tls, admin         bool
}

func newEnsembleCommand() *cobra.Command {
	var f ensembleFlags
	cmd := &cobra.Command{
		Use:   "ensemble",
		Short: "Run a test ensemble on this machine",
		Long: `Run several servers as an ensemble on the loopback address of this machine, each in
its own process. Ctrl-C or SIGTERM stops them all. Use this to test clients and
failures. In production, run each server on its own machine.

The command prints the connect string and each change of a server's role. It reads
these commands from standard input. N is the number of a server, or "leader":

  status     show role, zxid, lag and load of every server, like 'zebu status'
  kill N     kill server N with SIGKILL
  stop N     stop server N with SIGTERM
  start N    start server N again with its data
  quit       stop all servers

You can also signal the printed process ids: kill -STOP suspends a server, and kill
-CONT resumes it.

A majority of the servers must run: an ensemble of 3 can lose 1, and an ensemble of
5 can lose 2. Observers serve clients but do not vote.

With --tls, all ports use TLS. All except those of --admin require client
certificates, so with --admin every user of this machine reaches the data. The
command creates the certificates; the client's is in DIR/client.

DIR/N has the files of server N: zoo.cfg, data and zebu.log. If you run the command
again with the same DIR, it uses the same data, the same number of servers and, if
they are free, the same ports. The ports are consecutive. Without --base-port they
start at 2181, or at the first of 2281, 2381, ... from which all ports are free. As
for 'zebu server', the environment variable SERVER_JVMFLAGS sets Java system
properties (-Dname=value) for all servers.`,
		Example: `  zebu ensemble
  zebu ensemble --tls
  zebu ensemble --servers 5 --observers 1 --dir "$(mktemp -d)"
  zebu ensemble --servers 1 --base-port 21810   # a standalone server
  zebu cli --server 127.0.0.1:2181,127.0.0.1:2182,127.0.0.1:2183`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return f.run(cmd)
		},
	}
	cmd.Flags().IntVar(&f.servers, "servers", 3, "number of voting servers")
	cmd.Flags().IntVar(&f.observers, "observers", 0, "number of observers")
	cmd.Flags().StringVar(&f.dir, "dir", "zebu-ensemble",
		"directory for configurations, data and logs")
	cmd.Flags().IntVar(&f.basePort, "base-port", 0,
		"first port (default: 2181, or the next that is free)")
	cmd.Flags().BoolVar(&f.admin, "admin", false, "start AdminServers, for the console and for backups")
	cmd.Flags().BoolVar(&f.tls, "tls", false,
		"use TLS on all ports (default: as in the last run with this directory)")
	return cmd
}

func (f *ensembleFlags) run(cmd *cobra.Command) error {
	dir, err := filepath.Abs(f.dir)
	if err != nil {
		return err
	}
	if err := f.check(); err != nil {
		return &exitError{exitInvalid, usageError{cmd, err}}
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return &exitError{exitDataDir, err}
	}
	lock, err := vfs.OS.Lock(filepath.Join(dir, "ensemble.lock"))
	if errors.Is(err, vfs.ErrLocked) {
		return &exitError{exitDataDir, fmt.Errorf("%s is used by another 'zebu ensemble'; choose "+
			"another directory with --dir", dir)}
	} else if err != nil {
		return &exitError{exitDataDir, err}
	}
	defer lock.Close()
	l, err := f.createLayout(dir, cmd.Flags().Changed)
	if err != nil {
		return err
	}
	if err := l.write(); err != nil {
		return &exitError{exitDataDir, err}
	}
	binary, err := os.Executable()
	if err != nil {
		return err
	}
	ctx := cmd.Context()
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	allowBackground()
	server := func(config string) *exec.Cmd { return exec.Command(binary, "server", "--config", config) }
	return newEnsemble(l, server, cmd.OutOrStdout()).run(ctx, readLines(ctx, cmd.InOrStdin()))
}

func (f *ensembleFlags) check() error {
	switch {
	case f.servers < 1:
		return fmt.Errorf("--servers %d: expected 1 or more", f.servers)
	case f.observers < 0:
		return fmt.Errorf("--observers %d: expected 0 or more", f.observers)
	case f.servers > maxServers || f.observers > maxServers-f.servers:
		return fmt.Errorf("%d servers and %d observers: expected at most %d in total",
			f.servers, f.observers, maxServers)
	}
	l := layout{voters: f.servers, observers: f.observers, admin: f.admin}
	if last := 65536 - l.portCount(); f.basePort < 0 || f.basePort > last {
		return fmt.Errorf("--base-port %d: expected 1 to %d, for %d ports", f.basePort, last, l.portCount())
	}
	return nil
}

// createLayout returns the layout. Values for which no flag is given come from the last run in dir,
// if there was one.
func (f *ensembleFlags) createLayout(dir string, given func(flag string) bool) (*layout, error) {
	before, err := previousLayout(dir)
	if err != nil {
		return nil, &exitError{exitDataDir, err}
	}
	l, port := &layout{dir: dir, voters: f.servers, observers: f.observers, tls: f.tls, admin: f.admin}, 0
	if before != nil {
		port = before.base
		if !given("servers") {
			l.voters = before.voters
		}
		if !given("observers") {
			l.observers = before.observers
		}
		if !given("tls") {
			l.tls = before.tls
		}
		if l.voters != before.voters {
			return nil, &exitError{exitInvalid, fmt.Errorf("%s has the data of %d voting "+
				"servers, not %d: with another number, acknowledged writes could be lost; choose "+
				"another --dir, or delete this one", dir, before.voters, l.voters)}
		}
	}
	if err := l.choosePorts(f.basePort, port); err != nil {
		return nil, &exitError{exitPort, err}
	}
	return l, nil
}

// describe returns how many servers there are, and how many of them may fail.
func (l *layout) describe() string {
	text := fmt.Sprintf("An ensemble of %d servers", l.voters)
	if l.voters == 1 {
		text = "One server"
	}
	switch {
	case l.observers == 1:
		text += " and an observer"
	case l.observers > 1:
		text += fmt.Sprintf(" and %d observers", l.observers)
	}
	if l.voters > 1 {
		text += fmt.Sprintf(" (of which %d may be lost)", (l.voters-1)/2)
	}
	return text
}
