package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"zebu/internal/sys/exit"
	"zebu/internal/text/ui"
	"zebu/server/daemon"
)

func newRootCommand() *cobra.Command {
	root := &cobra.Command{
		Use:   "zebu",
		Short: "A coordination server that replaces Apache ZooKeeper",
		Long: `zebu is a coordination server that replaces Apache ZooKeeper. It works with the same
clients, the same zoo.cfg and the same data directory. It also serves the etcd v3
API.`,
		Example: `  zebu server                          # serves 127.0.0.1:2181, with data in ./zebu-data
  zebu server /etc/zookeeper/zoo.cfg   # replaces a ZooKeeper server
  zebu config check zoo.cfg            # checks a zoo.cfg and prints its settings
  zebu status --server zk1             # shows all members of zk1's ensemble`,
		Version:           daemon.Version,
		SilenceUsage:      true,
		SilenceErrors:     true,
		PersistentPreRunE: checkOutputFlag,
	}
	root.SetVersionTemplate(versionText())
	root.SetFlagErrorFunc(flagError)
	addGroup(root, "Run a server", newServerCommand(), newEtcdCommand(), newConfigCommand(),
		newMigrateCommand(), newFenceEtcdCommand())
	addGroup(root, "Work with a running ensemble", newCLICommand(), newStatusCommand(),
		newTopCommand(), newEventsCommand(), newDoctorCommand(), newLimitCommand(),
		newEndSessionCommand(), newMoveLeaderCommand(), newLockCommand())
	addGroup(root, "Back up, restore and migrate data", newBackupCommand(), newRestoreCommand(),
		newRecoverCommand(), newRejoinCommand(), newCopyCommand())
	addGroup(root, "Work with a server's files", newHistoryCommand(), newTxnlogCommand(),
		newSnapshotCommand(), newDatadirCommand())
	addGroup(root, aboutGroup, newVersionCommand(), newEntrypointCommand(), newLaunchCommand(),
		newJavaClassCommand())
	addGroup(root, "Try, learn and test", newEnsembleCommand(), newLabCommand(), newSimCommand())
	acceptDurations(root)
	addHelp(root)
	refuseUnknownCommands(root)
	return root
}

// checkOutputFlag checks -o for every command that has it.
func checkOutputFlag(cmd *cobra.Command, _ []string) error {
	if flag := cmd.Flags().Lookup("output"); flag != nil {
		if err := ui.CheckOutput("--output", flag.Value.String()); err != nil {
			return usage(cmd, err)
		}
	}
	return nil
}

// usageError reports a wrong command line and refers to the command's help.
type usageError struct {
	cmd *cobra.Command
	err error
}

func (e usageError) Error() string {
	return e.err.Error() + "\nSee '" + e.cmd.CommandPath() + " --help'."
}

func (e usageError) Unwrap() error { return e.err }

// maxArgs is cobra.MaximumNArgs with exit code 2.
func maxArgs(n int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := cobra.MaximumNArgs(n)(cmd, args); err != nil {
			return usage(cmd, err)
		}
		return nil
	}
}

// usage returns the error for a wrong command line.
func usage(cmd *cobra.Command, err error) error {
	return exit.With(exit.Invalid, usageError{cmd, err})
}

// arguments accepts from least to most arguments, none of them empty. names describes them.
func arguments(least, most int, names string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) < least || len(args) > most || slices.Contains(args, "") {
			return usage(cmd, errors.New("expected "+names))
		}
		return nil
	}
}

// oneFile is cobra.ExactArgs(1) with exit code 2.
func oneFile(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return usage(cmd, fmt.Errorf("expected one file, got %d", len(args)))
	}
	return nil
}

// atLeastOneFile is cobra.MinimumNArgs(1) with exit code 2.
func atLeastOneFile(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return usage(cmd, errors.New("expected at least one file"))
	}
	return nil
}
