package main

import (
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/statusreport"
)

const statusHelp = `Query the servers of a zebu or Apache ZooKeeper ensemble, and print one row per
server. All members are discovered and shown, unless you add --only.

  ROLE      leader, follower, observer or standalone;
            read-only: serves reads without a quorum;
            looking: electing or joining a leader, not serving clients;
            unknown: responding, but this command lacks a certificate or credentials;
            down: not responding
  EPOCH     the leader's epoch if the server has a LAG; otherwise, and in JSON, that of its zxid
  ZXID      last transaction applied; without a leader, the last one in the log
  LAG       number of transactions of the leader's epoch that the server has not applied yet. Under
            load it is approximate, because the servers respond at different times
  CONNS     client connections, including that of this command
  SESSIONS  sessions of the whole ensemble, as this server reports them
  LATENCY   minimum/average/maximum request latency in ms, since startup or the last srst

Servers with the etcd API have a second row:

  REVISION  revision of the key space. It is the same on all servers without LAG
  COMPACTED revision of the last compaction
  DB SIZE   size of the files on this server's disk
  IN USE    size of keys, values and their history. QUOTA is its limit
  WATCHERS  watchers of this server's etcd clients
  LEASES    leases of the whole ensemble

Servers with certificates have another row:

  DAYS LEFT        until the first of the server's certificates expires
  SSLQUORUM        whether it connects to the other servers with TLS
  PLAIN TEXT WITH  servers to which it has a connection without TLS

The values come from the four-letter words srvr, mntr (SESSIONS, the etcd API, TLS)
and conf (ID). All servers allow srvr. If 4lw.commands.whitelist does not allow the
others, their values are "-". A zebu server without a leader also responds to the
zxid command.

` + serversHelp + `

Exit codes: 0 all servers are serving, and exactly one is the leader or the only
server is standalone (if no server is specified, the local server is serving); 1 a
problem was found, and is printed below the table; 2 invalid command line. A
discovered member that may just be unreachable from this host causes only a warning.
With --watch the exit code is that of the last query.`

func newStatusCommand() *cobra.Command {
	var servers serverFlags
	var output outputFlag
	var watch watchFlag
	cmd := &cobra.Command{
		Use:   "status [SERVER...]",
		Short: "Show the status of every server in an ensemble",
		Long:  statusHelp,
		Example: `  zebu status
  zebu status --server zk1 --watch 1s
  zebu status --server zk1:2281 --cacert ca.pem --cert me.pem --key me.key
  zebu status --server zk1 -o json | jq -r .leader`,
		Args: anyServers,
		RunE: func(cmd *cobra.Command, args []string) error {
			args, err := watch.parse(args)
			if err != nil {
				return usage(cmd, err)
			}
			t, err := servers.target(cmd, args)
			if err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			p := statusreport.Printer{Out: out, JSON: output.json(), Every: watch.every}
			q := statusreport.NewClientPortQuery(cmd.Context(), t).AlsoByHTTP(t)
			return p.Run(cmd.Context(), q)
		},
	}
	output.add(cmd, "text", " (with --watch: one object per line)")
	watch.add(cmd)
	servers.add(cmd, 2*time.Second)
	return cmd
}
