package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/migrate"
	"zebu/internal/sys/interrupt"
)

const migrateHelp = `Replace the ZooKeeper server running on this host with zebu. Run it as root, on
one host at a time, and on the leader last.

The command reads the configuration, the -D options, the user and the systemd unit
from the running process. It prints a plan and asks for confirmation. It refuses to
proceed if stopping this server would cause quorum loss, if another host holds the
migration lock, or if a setting would be lost.

Then it stops ZooKeeper, copies the data, starts zebu in ZooKeeper's unit, and waits
until it is serving and in sync. If this fails, it rolls back to ZooKeeper. If the
command is killed, run it again. The unit keeps its name, ordering and sandbox, and
gets the alias zebu.service. Without systemd, the command only prints the steps.

--config selects one of several servers on this host. --server lists members whose
client ports the command cannot discover. See docs/replace-zookeeper.md.

Exit codes: 0 done, or ready with --dry-run; 1 not done; 2 invalid command line.`

func newMigrateCommand() *cobra.Command {
	var servers serverFlags
	var output outputFlag
	var o migrate.Options
	var agreed bool
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Replace this host's ZooKeeper server with zebu",
		Long:  migrateHelp,
		Example: `  sudo zebu migrate --dry-run
  sudo zebu migrate
  sudo zebu migrate --undo`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			o.Config, o.Servers, o.Out = servers.config.file, servers.options, output.results(cmd)
			o.Servers.ReadVariables()
			if err := checkMigrateFlags(&o, servers.config.define); err != nil {
				return usage(cmd, err)
			}
			o.Confirm = func(ctx context.Context, question string) error {
				if agreed {
					return nil
				}
				return confirm(ctx, cmd, question)
			}
			ctx, stop := migrateContext(cmd.Context())
			defer stop()
			defer catchClosedPipe()() // Ctrl-C also ends a tee that reads the output
			return migrate.Run(ctx, o)
		},
	}
	flags := cmd.Flags()
	flags.BoolVar(&o.Undo, "undo", false, "roll back to ZooKeeper, keeping the current data")
	flags.BoolVarP(&o.DryRun, "dry-run", "n", false, "print the plan, but change nothing")
	flags.BoolVarP(&agreed, "yes", "y", false, "do not ask for confirmation")
	flags.StringVar(&o.CopyTo, "copy-to", "/var/backups", "keep the copy of the data in `DIR`")
	flags.DurationVar(&o.Wait, "wait", migrate.DefaultWait,
		"how long to wait for the server to sync")
	flags.IntVar(&o.MaxNodes, "max-nodes", 100_000,
		"examine at most this many nodes; 0 skips the tree")
	output.add(cmd, "text", perLine)
	servers.add(cmd, adminTimeout)
	cmd.Flag("define").Hidden = true
	return cmd
}

// migrateContext keeps signals from ending the process while no server runs.
func migrateContext(parent context.Context) (context.Context, context.CancelFunc) {
	if signal.Ignored(syscall.SIGHUP) { // by nohup
		return interrupt.Once(parent, interrupt.Stop)
	}
	return interrupt.Once(parent, interrupt.StopOrHangup)
}

func checkMigrateFlags(o *migrate.Options, define []string) error {
	switch {
	case len(define) > 0:
		return errors.New("-D has no effect: zebu gets the options of the running ZooKeeper")
	case o.Wait <= 0 || o.Servers.Timeout <= 0:
		return errors.New("--wait and --timeout: expected positive durations")
	case o.MaxNodes < 0:
		return fmt.Errorf("--max-nodes %d: expected 0 or more", o.MaxNodes)
	case o.CopyTo == "":
		return errors.New("--copy-to: expected a directory")
	}
	// A mistake in these flags must not come to light after a server has been stopped.
	credentials := o.Servers
	credentials.OnlyCredentials = true
	_, err := credentials.Target()
	return err
}

// confirm returns an error unless the user answers yes.
func confirm(ctx context.Context, cmd *cobra.Command, question string) error {
	fmt.Fprint(cmd.ErrOrStderr(), question, " [y/N] ")
	answers := make(chan string, 1)
	go func() { // a read of the terminal cannot be cancelled; the process ends instead
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
		answers <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case answer := <-answers:
		if answer == "y" || answer == "yes" {
			return nil
		}
	case <-ctx.Done():
	}
	return errors.New("nothing was changed. To confirm, answer y or use --yes")
}
