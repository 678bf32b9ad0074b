package main

import (
	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/localensemble"
)

const ensembleHelp = `Run an ensemble on the loopback interface, with each server in its own
process. Ctrl-C or SIGTERM stops them all. Use this to test clients and failures. In
production, run each server on its own host.

Each server has a ZooKeeper and an etcd client port. The command prints the connect
string, the etcd endpoints and each role change. It reads these commands from
standard input. N is the number of a server, or "leader":

  status     show role, zxid, lag and load of every server, like 'zebu status'
  kill N     kill server N with SIGKILL
  stop N     stop server N with SIGTERM
  start N    restart server N with its data
  quit       stop all servers

You can also signal the printed process ids: kill -STOP suspends a server, and kill
-CONT resumes it.

A majority of the servers must be running: 3 servers tolerate 1 failure, and 5
tolerate 2. Observers serve clients but do not vote.

With --tls, all ports use TLS. Clients need a certificate, except with --admin,
because a browser has none. The command creates the certificates; the client's is in
DIR/client.

With --admin, the consoles show the data that no ACL protects. Their other pages
need the password of the user super, which is in DIR/super.auth.

DIR/N contains the files of server N: zoo.cfg, data and zebu.log. If you run the
command again with the same DIR, it uses the same data, the same number of servers
and, if they are free, the same ports. The ports are consecutive. Without
--base-port they start at 2181, or at the first of 2281, 2381, ... from which all
ports are free. As for 'zebu server', the environment variable SERVER_JVMFLAGS sets
Java system properties (-Dname=value) for all servers.

The client ports come first, then the quorum ports, the election ports and the etcd
ports. For example, three servers starting at 2181 serve etcd clients on 2190 to
2192. A standalone server has only two ports: 2181, and 2182 for etcd clients.`

func newEnsembleCommand() *cobra.Command {
	var o localensemble.Options
	cmd := &cobra.Command{
		Use:   "ensemble",
		Short: "Run a local test ensemble",
		Long:  ensembleHelp,
		Example: `  zebu ensemble
  zebu ensemble --tls
  zebu ensemble --servers 5 --observers 1 --dir "$(mktemp -d)"
  zebu ensemble --servers 1 --base-port 21810   # a standalone server
  zebu cli --server 127.0.0.1:2181,127.0.0.1:2182,127.0.0.1:2183`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.Check(); err != nil {
				return usage(cmd, err)
			}
			o.Given = cmd.Flags().Changed
			return o.Run(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
	cmd.Flags().IntVar(&o.Servers, "servers", 3, "number of voting servers")
	cmd.Flags().IntVar(&o.Observers, "observers", 0, "number of observers")
	cmd.Flags().StringVar(&o.Dir, "dir", "zebu-ensemble",
		"directory for configurations, data and logs")
	cmd.Flags().IntVar(&o.BasePort, "base-port", 0,
		"first port (default: 2181, or the next that is free)")
	cmd.Flags().BoolVar(&o.Admin, "admin", false,
		"start AdminServers, for the console and for backups")
	cmd.Flags().BoolVar(&o.TLS, "tls", false,
		"use TLS on all ports (default: as in the last run with this directory)")
	return cmd
}
