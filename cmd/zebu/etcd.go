package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/spf13/cobra"
	etcdversion "go.etcd.io/etcd/api/v3/version"

	"zebu/cmd/zebu/internal/process"
	"zebu/conf/etcdflags"
	"zebu/server/daemon"
)

func newEtcdCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "etcd [flags]",
		Short: "Run a server with etcd's flags",
		Long: `Run a server with the flags, ETCD_* variables or --config-file of etcd 3.6. A link
to zebu named etcd does the same.

The server keeps its files in DATA-DIR/zebu. If DATA-DIR contains the data of a
single etcd member, the first startup imports it. At the first write, etcd's files
move to DATA-DIR/member.before-zebu, and etcd can no longer start.
There is no port for ZooKeeper clients unless --zookeeper-config sets one. The exit
codes are those of 'zebu server'.

The following flags are supported. Other etcd flags are ignored, with a warning that
explains why.

` + etcdflags.Help(),
		Example: `  zebu etcd
  zebu etcd --config-file /etc/etcd/etcd.yaml
  zebu etcd --name a --data-dir /var/lib/etcd \
    --listen-client-urls http://10.0.0.1:2379 --listen-peer-urls http://10.0.0.1:2380 \
    --initial-cluster a=http://10.0.0.1:2380,b=http://10.0.0.2:2380,c=http://10.0.0.3:2380`,
		DisableFlagParsing: true, // etcd also accepts long flags with one dash
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := etcdflags.Parse(args, os.Environ())
			switch {
			case errors.Is(err, flag.ErrHelp):
				return cmd.Help()
			case err != nil:
				return usage(cmd, err)
			case f.PrintVersion:
				_, err := fmt.Fprintf(cmd.OutOrStdout(),
					"etcd Version: %s\nzebu Version: %s\nGo Version: %s\nGo OS/Arch: %s/%s\n",
					etcdversion.Version, daemon.Version, runtime.Version(),
					runtime.GOOS, runtime.GOARCH)
				return err
			}
			return process.RunEtcd(cmd.Context(), f)
		},
	}
}

// commandLine returns the arguments for the root command. Under the name etcd, the program runs the
// command with that name.
func commandLine(args []string) []string {
	if strings.TrimSuffix(filepath.Base(args[0]), ".exe") == "etcd" {
		return append([]string{"etcd"}, args[1:]...)
	}
	return args[1:]
}
