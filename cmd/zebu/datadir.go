package main

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/connect"
	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/internal/text/ui"
	"zebu/storage"
	"zebu/storage/convert"
	"zebu/storage/datadir"
	"zebu/storage/inuse"
	"zebu/storage/purge"
	"zebu/storage/repair"
)

func newDatadirCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "datadir",
		Short: "Clean up or convert data directories",
	}
	cmd.AddCommand(newPurgeCommand(), newForZooKeeperCommand(), newFromEtcdCommand(),
		newFromKeysCommand(), newCheckStoppedCommand(), newInitializeCommand())
	return cmd
}

func newCheckStoppedCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "check-stopped DIR",
		Short:  "Fail if a server is running on a directory",
		Hidden: true, // only zkServer-initialize.sh uses it
		Args:   arguments(1, 1, "DIR"),
		RunE:   func(_ *cobra.Command, args []string) error { return inuse.Check(args[0]) },
	}
}

func newInitializeCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "initialize DIR LOGDIR [MYID]",
		Short:  "Wipe and initialise a server's data directories",
		Hidden: true, // only zkServer-initialize.sh uses it
		Args:   arguments(2, 3, "DIR LOGDIR [MYID]"),
		RunE: func(_ *cobra.Command, args []string) error {
			id := ""
			if len(args) > 2 {
				id = args[2]
			}
			return datadir.Initialize(args[0], args[1], id)
		},
	}
}

func newForZooKeeperCommand() *cobra.Command {
	var output outputFlag
	var config configFlags
	var data string
	cmd := &cobra.Command{
		Use:   "for-zookeeper DIR",
		Short: "Create a data directory for Apache ZooKeeper, without the etcd keys",
		Long: `Create DIR as a data directory for Apache ZooKeeper 3.8 or 3.9. DIR must not exist.
It will contain a snapshot of all znodes and sessions at the last zxid, and the
files myid, acceptedEpoch and currentEpoch. It has no transaction log and no etcd
data. The command first prints what it does not copy.

Stop the server first. The command does not modify the server's directories, which
it takes from --config, --data or the default configuration.

If an ensemble has used the etcd API, ZooKeeper servers cannot join it. Replace all
servers together: stop the clients, wait until 'zebu status' shows no lag, stop all
servers, convert the data of each, and start ZooKeeper with the new directories.

If the etcd API was never written to, ZooKeeper can open the original directory.

Exit codes: 0 success, 1 error, DIR was not created, 2 invalid command line or
configuration.`,
		Example: `  zebu datadir for-zookeeper /var/lib/zookeeper/back --config /etc/zookeeper/zoo.cfg
  zebu datadir for-zookeeper ./for-zookeeper --data ./zebu-data`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return usage(cmd, errors.New("expected DIR"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := offlineConfig(cmd, &config, data)
			if err != nil {
				return err
			}
			return convert.ForZooKeeper(output.results(cmd), cfg, args[0])
		},
	}
	config.add(cmd)
	cmd.Flags().Lookup("config").Usage = "zoo.cfg of the server to convert"
	cmd.Flags().StringVar(&data, "data", "",
		"data directory to convert, including its logs (instead of --config)")
	output.add(cmd, "text", "")
	return cmd
}

// offlineConfig returns the configuration that the flags select. With --data, that is the default
// configuration with this data directory.
func offlineConfig(cmd *cobra.Command, flags *configFlags, data string) (*conf.Config, error) {
	if data == "" {
		return flags.load(cmd, nil)
	}
	if flags.file != "" {
		return nil, usage(cmd, fmt.Errorf("--config %s and --data "+
			"%s cannot be combined", flags.file, data))
	}
	return flags.load(cmd, []string{connect.DefaultPort, data})
}

func newFromKeysCommand() *cobra.Command {
	var output outputFlag
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "from-keys KEYS DIR",
		Short: "Create a data directory from a member's retained etcd keys",
		Long: `Create DIR for a standalone server, with a copy of the etcd keys in KEYS. DIR must
not exist. KEYS is a directory in version-2/etcd, such as the old keys that
'zebu status' reports after a repair. The command does not change it.

Exit codes: 0 success, 1 error, DIR was not created, 2 invalid command line.`,
		Example: `  zebu datadir from-keys /var/lib/zebu/version-2/etcd/0 ./old-keys`,
		Args:    arguments(2, 2, "KEYS DIR"),
		RunE: func(cmd *cobra.Command, args []string) error {
			dir := args[1]
			if err := repair.FromKeys(cmd.Context(), args[0], dir, dryRun); err != nil {
				return err
			}
			text := "Created " + dir + ". Start a server with this dataDir and an etcd.clientPort.\n"
			if dryRun {
				text = "Would create " + dir + ".\n"
			}
			return output.results(cmd).Print(ui.Object{"dir": dir, "dryRun": dryRun}, text)
		},
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only check KEYS and DIR")
	output.add(cmd, "text", "")
	return cmd
}

func newFromEtcdCommand() *cobra.Command {
	var output outputFlag
	var config configFlags
	cmd := &cobra.Command{
		Use:   "from-etcd SNAPSHOT DIR",
		Short: "Create a data directory from an etcd snapshot",
		Long: `Create a data directory from SNAPSHOT, a file saved from an etcd or zebu server with
'etcdctl snapshot save'. The command imports all keys with their revisions since the
last compaction, leases, users and roles. It does not import members or znodes. The
file's checksum must be valid.

DIR may exist if no server has used it, so it can be the dataDir of zoo.cfg. Without
--config, the default configuration is assumed.

For an ensemble, run the command for each server with its own zoo.cfg and the same
SNAPSHOT. It writes myid if that file does not exist. Create all directories before
you start the first server. If all voters start with empty directories, they form a
new ensemble without the keys. Apache ZooKeeper servers cannot join this ensemble.

For 'zebu etcd', DIR is the zebu subdirectory of --data-dir, and --config is not
needed.

Exit codes: 0 success, 1 error, 2 invalid command line or configuration.`,
		Example: `  etcdctl snapshot save etcd.db
  zebu datadir from-etcd etcd.db /var/lib/zookeeper --config /etc/zookeeper/zoo.cfg
  zebu datadir from-etcd etcd.db ./zebu-data`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 || args[0] == "" || args[1] == "" {
				return usage(cmd, errors.New("expected SNAPSHOT DIR"))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := config.load(cmd, nil)
			if err != nil {
				return err
			}
			return convert.FromEtcd(output.results(cmd), cfg, args[0], args[1])
		},
	}
	config.add(cmd)
	cmd.Flags().Lookup("config").Usage = "zoo.cfg of the server that will use the directory"
	output.add(cmd, "text", "")
	return cmd
}

func newPurgeCommand() *cobra.Command {
	var output outputFlag
	var config configFlags
	keep, dryRun, kept := storage.MinRetain, false, false
	cmd := &cobra.Command{
		Use:   "purge [LOGDIR [DIR]]",
		Short: "Remove old snapshots and transaction logs",
		Long: `Keep the newest valid snapshots and the transaction logs that they need, and remove
all older ones. ZooKeeper's PurgeTxnLog and zkCleanup.sh do the same. The server may
be running. With autopurge.purgeInterval, the server purges automatically.

The directories come from the configuration or the arguments: LOGDIR is the
dataLogDir and DIR the dataDir, both without version-2. A single argument sets both.
If there are fewer valid snapshots than -n, nothing is removed.

With --kept, remove only the files retained by a recovery, rejoin or repair. They
may contain the only copy of some writes. The command refuses to run while the
server's history is incomplete, or a recovery is not finished.

Exit codes: 0 success, 1 error, 2 invalid command line or configuration.`,
		Example: `  zebu datadir purge --config /etc/zookeeper/zoo.cfg -n 5
  zebu datadir purge /var/lib/zookeeper
  zebu datadir purge --kept --dry-run /var/lib/etcd/zebu`,
		Args: arguments(0, 2, "[LOGDIR [DIR]]"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if keep < storage.MinRetain {
				return usage(cmd, fmt.Errorf("-n %d: expected at "+
					"least %d", keep, storage.MinRetain))
			}
			if kept && cmd.Flags().Changed("count") {
				return usage(cmd, errors.New("--kept and -n cannot be combined"))
			}
			var opt storage.Options
			if len(args) > 0 { // zkCleanup.sh passes --config too
				opt = storage.DefaultOptions(args[len(args)-1])
				opt.LogDir = args[0]
			} else {
				cfg, err := config.inspect()
				if err != nil {
					return err
				}
				opt = storage.DefaultOptions(cfg.DataDir)
				opt.LogDir = cmp.Or(cfg.DataLogDir, cfg.DataDir)
			}
			for _, dir := range []string{opt.DataDir, opt.LogDir} {
				if err := vfs.CheckDir(datadir.VersionDir(dir)); err != nil && !dryRun {
					return err
				}
			}
			if kept {
				return purge.Kept(output.results(cmd), opt, dryRun)
			}
			return purge.Snapshots(output.results(cmd), opt, keep, dryRun)
		},
	}
	config.add(cmd)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the files, but remove nothing")
	cmd.Flags().BoolVar(&kept, "kept", false,
		"remove only the files retained by recoveries and repairs")
	cmd.Flags().IntVarP(&keep, "count", "n", keep, "number of snapshots to keep")
	output.add(cmd, "text", "")
	return cmd
}
