package main

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/sys/interrupt"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/internal/text/userinput"
	"zebu/storage/dump"
	"zebu/storage/inuse"
)

const historyHelp = `Print every change to a znode or an etcd key, with its time, operation and
session. This includes multis, closed or expired sessions, revoked or expired
leases, expired containers and TTL nodes, etcd transactions and deleted ranges. A
PATH that ends with * matches all paths and keys with that prefix.

DIR is a data directory or a backup directory. The default is the data directory of
--config, of the local server, or ./zebu-data. The command is read-only, so the
server may be running.

Transaction logs do not record client addresses or users. The command looks them up
per session in the events in DIR. It also queries the members, if a server is
running on DIR or --server is set. Audit logs identify etcd clients too: pass every
member's log with --audit. See docs/history.md.

Exit codes: 0 success, 1 error or a corrupt log, 2 invalid command line.`

// historyFlags are the flags of 'zebu history'.
type historyFlags struct {
	job     dump.History
	format  dumpFlags
	times   timeFlags
	servers serverFlags
	config  string // the zoo.cfg from which the directory comes, or ""
}

func newHistoryCommand() *cobra.Command {
	var f historyFlags
	cmd := &cobra.Command{
		Use:   "history PATH [DIR]",
		Short: "Show who changed a znode or an etcd key, and when",
		Long:  historyHelp,
		Example: `  zebu history /app/config
  zebu history /app/queues /backup/zebu --recursive --since 2h
  zebu history /app/config /var/lib/zebu --audit zk1.log --audit zk2.log --audit zk3.log`,
		Args: arguments(1, 2, "PATH [DIR]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.parse(args); err != nil {
				return usage(cmd, err)
			}
			if f.job.Dir == "" {
				if err := f.chooseDir(cmd); err != nil {
					return err
				}
			}
			return f.run(cmd)
		},
	}
	flags := cmd.Flags()
	flags.BoolVarP(&f.job.Only.Below, "recursive", "r", false,
		"also print the changes below PATH")
	flags.StringArrayVar(&f.job.AuditFiles, "audit", nil,
		"identify clients from this audit `FILE` or server log; repeatable")
	addLogDirFlag(cmd, &f.job.LogDir)
	f.format.add(cmd)
	f.times.add(cmd)
	f.servers.add(cmd, 2*time.Second)
	return cmd
}

// defaultDataDir is the data directory of a server without a zoo.cfg.
const defaultDataDir = "./zebu-data"

// chooseDir selects the data directory of --config or of this machine's server. A zoo.cfg may be
// left over from ZooKeeper, so it loses against a server that runs in the default directory.
func (f *historyFlags) chooseDir(cmd *cobra.Command) error {
	f.job.IsDefault = f.servers.config.file == ""
	if f.job.IsDefault {
		warnOfLocalFile(cmd.ErrOrStderr())
	}
	c, err := connect.LocalConfig(f.servers.config.sources())
	if err != nil {
		return err
	}
	_, err = os.Stat(defaultDataDir)
	if f.job.IsDefault && err == nil && ui.AbsPath(c.DataDir) != ui.AbsPath(defaultDataDir) {
		const warning = "zebu: warning: reading %s, not %s; choose with DIR or --config\n"
		isChosen := os.Getenv("ZOOCFGDIR")+os.Getenv("ZOOCFG") != ""
		if !isChosen && inuse.CheckLocks(defaultDataDir) != nil && inuse.Check(c.DataDir) == nil {
			fmt.Fprintf(cmd.ErrOrStderr(), warning, defaultDataDir, c.DataDir)
			f.job.Dir = defaultDataDir
			return nil
		}
		fmt.Fprintf(cmd.ErrOrStderr(), warning, c.DataDir, defaultDataDir)
	}
	f.job.Dir, f.config = c.DataDir, c.File
	if f.job.LogDir == "" && c.DataLogDir != c.DataDir {
		f.job.LogDir = c.DataLogDir
	}
	return nil
}

func (f *historyFlags) run(cmd *cobra.Command) (err error) {
	if err := f.applyChroot(cmd); err != nil {
		return usage(cmd, err)
	}
	if f.job.Clients, err = f.clientSources(cmd); err != nil {
		return err
	}
	f.job.Sudo = os.Getenv("SUDO_USER") != "" && os.Geteuid() == 0
	f.job.Destination = f.undoFlags
	ctx, stop := interrupt.Once(cmd.Context(), interrupt.Stop)
	defer stop()
	defer catchClosedPipe()()
	err = f.job.Run(ctx, terminal.Writer(cmd.OutOrStdout()))
	if errors.Is(err, syscall.EPIPE) {
		return nil
	}
	return err
}

// catchClosedPipe makes a write to a closed pipe fail instead of ending the process, which could
// then not clean up. For example, it would leave temporary files with etcd keys behind.
func catchClosedPipe() (stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGPIPE)
	return func() { signal.Stop(signals) }
}

func (f *historyFlags) parse(args []string) (err error) {
	switch {
	case len(args) == 2 && f.servers.config.file != "":
		return errors.New("DIR and --config cannot be combined")
	case len(args) == 2:
		f.job.Dir = args[1]
	}
	f.job.Only.Path = args[0]
	if f.job.Format, err = f.format.format(); err != nil {
		return err
	}
	return f.times.parse(&f.job.Only)
}

func addLogDirFlag(cmd *cobra.Command, dir *string) {
	cmd.Flags().StringVar(dir, "log-dir", "",
		"the server's dataLogDir, if its logs are not in DIR")
}

// applyChroot makes PATH relative to the chroot of --server or ZEBU_SERVER, as in the shell.
func (f *historyFlags) applyChroot(cmd *cobra.Command) error {
	f.servers.options.AppliesChroot = true
	o := f.servers.options
	o.Local = f.servers.config.sources()
	o.ReadVariables()
	root, err := o.Chroot()
	if err != nil {
		return err
	}
	only := &f.job.Only
	if _, err := userinput.BelowRoot(root, only.ForZnodes().Path); err != nil {
		fmt.Fprintf(cmd.ErrOrStderr(), "zebu: warning: %v; assuming that it does not\n", err)
		return nil
	}
	only.Chroot = root
	return nil
}
