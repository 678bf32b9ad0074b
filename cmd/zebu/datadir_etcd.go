package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/etcd/etcdmember"
	"zebu/server"
)

func newFromEtcdCommand() *cobra.Command {
	var config configFlags
	cmd := &cobra.Command{
		Use:   "from-etcd SNAPSHOT DIR",
		Short: "Create a data directory from an etcd snapshot",
		Long: `Create a data directory with the etcd keys of SNAPSHOT, a file that 'etcdctl
snapshot save' has written for an etcd or zebu server. DIR gets all keys with their
revisions since the last compaction, leases, users and roles. It gets no members and
no znodes. The checksum at the end of the file must be correct.

DIR may exist if no server has used it, so it can be the dataDir of zoo.cfg. Without
--config the directory is for a server that is started without a file.

For an ensemble, run the command for each server with its own zoo.cfg and the same
SNAPSHOT. It writes myid if that file does not exist. Create all directories before
you start the first server. Otherwise a majority of servers with empty directories
could elect a leader without the keys. Apache ZooKeeper servers cannot join this
ensemble.

For 'zebu etcd', DIR is the subdirectory zebu of --data-dir, and --config is not needed.

Exit codes: 0 success, 1 error, 2 invalid command line or configuration.`,
		Example: `  etcdctl snapshot save etcd.db
  zebu datadir from-etcd etcd.db /var/lib/zookeeper --config /etc/zookeeper/zoo.cfg
  zebu datadir from-etcd etcd.db ./zebu-data`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 2 || args[0] == "" || args[1] == "" {
				return &exitError{exitInvalid, usageError{cmd, errors.New("expected SNAPSHOT DIR")}}
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := config.load(cmd, nil)
			if err != nil {
				return err
			}
			return fromEtcd(cmd.OutOrStdout(), cfg, args[0], args[1])
		},
	}
	config.add(cmd)
	cmd.Flags().Lookup("config").Usage = "zoo.cfg of the server that will use the directory"
	return cmd
}

func fromEtcd(w io.Writer, cfg *conf.Config, file, dir string) error {
	made, err := server.ImportEtcd(cfg, file, dir, zap.NewNop())
	if err != nil {
		return err
	}
	var b strings.Builder
	fmt.Fprintf(&b,
		"Created %s: %d keys at revision %d, %d leases and %d users at zxid %v; %s with the "+
			"history.\n",
		dir, made.Keys, made.Revision, made.Leases, made.Users, made.Zxid, bytesText(made.Size))
	if parent := filepath.Dir(absolute(dir)); hasEtcdMember(parent) && etcdmember.Dir(parent) == absolute(dir) {
		fmt.Fprintf(&b, "When all members have their directories, start 'zebu etcd' with --data-dir=%s\n", parent)
	} else if absolute(cfg.DataDir) != absolute(dir) {
		fmt.Fprintf(&b, "In zoo.cfg set dataDir=%s\n", absolute(dir))
	}
	if !cfg.Etcd.Addr.IsSet() {
		b.WriteString("In zoo.cfg set etcd.clientPort, so that clients can reach the keys.\n")
	}
	if cfg.Distributed() {
		b.WriteString("Create the directories of the other servers from the same file before you " +
			"start any server.\n")
	}
	b.WriteString("The user that zebu runs as must own the directory.\n")
	_, err = io.WriteString(w, b.String())
	return err
}

func hasEtcdMember(dataDir string) bool {
	_, err := os.Stat(filepath.Join(dataDir, "member"))
	return err == nil
}
