package main

import (
	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/localensemble"
	"zebu/cmd/zebu/internal/process"
)

func newServerCommand() *cobra.Command {
	var config configFlags
	var logs process.LogFlags
	cmd := &cobra.Command{
		Use:   "server [FILE | PORT DATADIR [TICKTIME [MAXCLIENTCNXNS]]]",
		Short: "Run a server",
		Long: `Run a server with the configuration file FILE, usually called zoo.cfg, until it
receives SIGTERM or SIGINT.

Without a file the server keeps its data in ./zebu-data, and listens on three ports
of 127.0.0.1: 2181 for ZooKeeper clients, 2379 for etcd clients, and 8080 for the
AdminServer and the console. 'zebu config default' prints this configuration. The
password of the administrator, super, is then in ./zebu-data/super.auth. PORT and
DATADIR are the arguments of ZooKeeper's ZooKeeperServerMain.

The server reads all settings and Java system properties of ZooKeeper 3.9. It logs a
warning for each one that has no effect. Set properties with -Dname=value, with the
environment variables SERVER_JVMFLAGS and JVMFLAGS, or in the file, without the
prefix "zookeeper.". As in ZooKeeper, the file takes precedence. Settings in
_JAVA_OPTIONS, JAVA_TOOL_OPTIONS and JDK_JAVA_OPTIONS cause a warning; they take
effect only if zkServer.sh or zebu's java wrapper started the server.

Exit codes:

   0  stopped
   1  unexpected error
   2  invalid command line or configuration
   3  the data directory cannot be used
  10  the transaction log or the etcd keys are corrupt or cannot be written
  14  a port cannot be opened: client, etcd, election or discovery port`,
		Example: `  zebu server
  zebu server /etc/zookeeper/zoo.cfg
  zebu server zoo.cfg -Dzookeeper.snapCount=10000 -Djute.maxbuffer=4194304
  SERVER_JVMFLAGS=-Dzookeeper.extendedTypesEnabled=true zebu server --config zoo.cfg --log-format json
  zebu server 2181 /var/lib/zookeeper`,
		Args: maxArgs(4),
		RunE: func(cmd *cobra.Command, args []string) error {
			localensemble.EndWithParent()
			cfg, err := config.loadForServer(cmd, args)
			if err != nil {
				return err
			}
			return process.RunServer(cmd.Context(), cfg, logs, cmd.OutOrStdout())
		},
	}
	config.add(cmd)
	cmd.Flags().StringVar(&logs.Format, "log-format", "console", "log format: console or json")
	cmd.Flags().StringVar(&logs.Level, "log-level", "info",
		"minimum log level: debug, info, warn or error; SIGUSR1 toggles debug")
	return cmd
}
