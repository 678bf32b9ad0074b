package main

import (
	"errors"
	"fmt"
	"math"
	"os"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/lockrun"
	"zebu/internal/client"
	"zebu/recipes"
)

const lockHelp = `Acquire the lock at PATH, run a command, and release the lock when all processes
in the command's process group have exited. It is the same lock as that of the Go
recipes and Curator's InterProcessMutex.

The command gets the fencing token in ZEBU_LOCK_TOKEN, and the path of the holder's
znode in ZEBU_LOCK_NODE. Signals are forwarded to its process group. If the lock is
lost, the group gets SIGTERM, and SIGKILL after a twelfth of the session timeout.
Only the token protects against a suspended host, a session that was ended, or an
Apache ZooKeeper server that is cut off from its leader.
See docs/reference/cli.md#locks.

The exit code is the command's, 128 plus the signal that killed it, or:

    2  invalid command line
   75  the lock is still held by another client after --wait
   76  the lock was lost
  125  no server is reachable, permission denied, or any other error
  126  the command cannot be executed
  127  the command was not found

` + serversHelp

var lockLayouts = map[string]recipes.Layout{"curator": recipes.Curator, "kazoo": recipes.Kazoo}

func newLockCommand() *cobra.Command {
	var layout string
	var o lockrun.Options
	servers := serverFlags{noFallback: true}
	servers.options.AppliesChroot = true
	cmd := &cobra.Command{
		Use:   "lock [flags] PATH -- COMMAND...",
		Short: "Run a command while holding a lock",
		Long:  lockHelp,
		Example: `  zebu lock /locks/billing -- ./send-invoices --all
  zebu lock --wait 0 /locks/report -- sh -c 'report --token "$ZEBU_LOCK_TOKEN"'`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.ArgsLenAtDash() != 1 || len(args) < 2 || args[1] == "" {
				return usage(cmd, errors.New("expected PATH -- COMMAND"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := checkLockOptions(o, args[0], layout); err != nil {
				return usage(cmd, err)
			}
			if o.Target, err = servers.target(cmd, nil); err != nil {
				return err
			}
			if o.Path, err = o.Target.FullPath(args[0]); err != nil {
				return usage(cmd, err)
			}
			if !cmd.Flags().Changed("wait") {
				o.Wait = math.MaxInt64
			}
			if o.Lock.ID == "" {
				host, _ := os.Hostname() // the id is only informative
				o.Lock.ID = fmt.Sprintf("%s:%d", host, os.Getpid())
			}
			o.Command, o.Lock.Layout = args[1:], lockLayouts[layout]
			return lockrun.Run(cmd.Context(), o)
		},
	}
	flags := cmd.Flags()
	flags.DurationVar(&o.Wait, "wait", 0,
		"give up after this time, or immediately with 0 (default: wait forever)")
	flags.DurationVar(&o.SessionTimeout, "session-timeout", 10*time.Second,
		"session timeout to request; the lock outlasts a crashed holder by this time")
	flags.StringVar(&o.Lock.ID, "id", "", "`TEXT` for the holder's znode (default HOST:PID)")
	flags.StringVar(&layout, "layout", "curator",
		"`NAME`: curator, or kazoo to share the lock with kazoo's own Lock instead")
	servers.add(cmd, adminTimeout)
	return cmd
}

func checkLockOptions(o lockrun.Options, path, layout string) error {
	switch _, isLayout := lockLayouts[layout]; {
	case !isLayout:
		return fmt.Errorf("--layout %s: expected curator or kazoo", layout)
	case o.Wait < 0:
		return fmt.Errorf("--wait %v: expected 0 or a positive duration", o.Wait)
	case o.SessionTimeout < 100*time.Millisecond || o.SessionTimeout > 24*time.Hour:
		return fmt.Errorf("--session-timeout %v: expected 100ms to 24h", o.SessionTimeout)
	case path == "/":
		return errors.New("a lock needs a znode of its own, such as /locks/billing")
	}
	return client.CheckPath(path)
}
