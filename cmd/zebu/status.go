package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/tool/statusreport"
)

type statusFlags struct {
	connectFlags
	output  outputFlag
	timeout time.Duration
	watch   time.Duration // 0: only once
}

const statusHelp = `Query zebu or Apache ZooKeeper servers and print a row for each. An argument may
also be a connect string (host:port,host:port/chroot). The default port is 2181.

Without arguments, query the server of this machine. Its zoo.cfg is that of
--config, or zoo.cfg in the directory ZOOCFGDIR (default /etc/zookeeper/conf). If
there is none, the address is 127.0.0.1:2181.

  ROLE      leader, follower, observer or standalone;
            read-only: serves reads without a quorum;
            looking: elects or joins a leader, and serves no clients;
            down: does not answer
  EPOCH     epoch of the zxid; servers show a new epoch from its first write on
  ZXID      last transaction applied; without a leader, the last one in the log
  LAG       number of transactions of the leader's epoch that the server has not applied yet. Under
            load it is not exact, because the servers do not answer at the same moment
  CONNS     client connections, including that of this command
  SESSIONS  sessions of the whole ensemble, as this server reports them
  LATENCY   minimum/average/maximum latency of requests in ms, since the start or the last srst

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
and conf (ID). All servers answer srvr. If 4lw.commands.whitelist does not allow the
others, their values are "-". A zebu server without a leader answers the word zxid.

With --cacert or --cert, the command uses TLS, as it does with the property
zookeeper.client.secure=true of ZooKeeper's client in CLIENT_JVMFLAGS, JVMFLAGS or
--client-configuration. On a server's machine these are not needed: for the port that
is secureClientPort in its zoo.cfg, the command uses the server's certificates.

Exit codes: 0 all servers are serving, and exactly one leads or the only one is
standalone; without arguments, the server of this machine is serving; 1 there is a
problem, which is printed below the table; 2 invalid command line. With --watch the
exit code is that of the last query.`

func newStatusCommand() *cobra.Command {
	var f statusFlags
	cmd := &cobra.Command{
		Use:   "status [HOST:PORT…]",
		Short: "Show the state of every server of an ensemble",
		Long:  statusHelp,
		Example: `  zebu status zk1 zk2 zk3
  zebu status zk1:2181,zk2:2181,zk3:2181 --watch
  zebu status zk1:2281 --cacert ca.pem --cert me.pem --key me.key
  zebu status --config /etc/zookeeper/zoo.cfg
  zebu status 127.0.0.1:2181 127.0.0.1:2182 127.0.0.1:2183 -o json | jq -r .leader`,
		RunE: func(cmd *cobra.Command, args []string) error {
			q, err := f.query(args, f.timeout)
			if err == nil {
				err = f.check()
			}
			if err != nil {
				return usage(cmd, err)
			}
			p := statusreport.Printer{Out: cmd.OutOrStdout(), JSON: f.output.json(), Every: f.watch}
			return p.Run(cmd.Context(), q)
		},
	}
	f.output.add(cmd, "table", " (with --watch: one object per line)")
	cmd.Flags().DurationVar(&f.timeout, "timeout", 2*time.Second, "timeout for each server")
	cmd.Flags().DurationVarP(&f.watch, "watch", "w", 0,
		"repeat until Ctrl-C, every 2s or --watch=INTERVAL")
	cmd.Flags().Lookup("watch").NoOptDefVal = "2s"
	f.add(cmd)
	return cmd
}

func (f *statusFlags) check() error {
	if err := f.output.check(); err != nil {
		return err
	}
	switch {
	case f.timeout <= 0:
		return fmt.Errorf("--timeout %v: expected a time above 0", f.timeout)
	case f.watch < 0:
		return fmt.Errorf("--watch=%v: expected a time above 0", f.watch)
	}
	return nil
}
