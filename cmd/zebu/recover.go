package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/backups"
	"zebu/conf"
	"zebu/storage/repair"
)

const recoverHelp = `Recover with the data of one stopped server, when an ensemble cannot elect a
leader or a server does not start. 'zebu status' shows which server to use.

With --accept-loss, the server keeps its membership, and becomes leader once it has
a quorum. Corrupt data is truncated. Empty, corrupt or outdated members resync from
it automatically. This also works on a standalone server, and on all members
simultaneously.

Without --accept-loss, the server becomes the only member of a new ensemble, and the
command rewrites zoo.cfg. Use this if the other hosts are permanently lost. Add
members back with 'zebu rejoin'.

Writes missing from this server are lost, for both APIs. All sessions and leases are
terminated. The epoch jumps by 1000, and the etcd revision by 1000000000. Older
revisions are treated as compacted.

--end-sessions=false keeps sessions and leases, for a planned split of an ensemble.
If writes were lost, a lock can then have two holders.

The command retains the old files. It refuses to run if the server is running, a
quorum is available, or a running member has more data. If it is interrupted, run it
again. See docs/recovery.md.

Exit codes: 0 success, 1 error, 2 invalid command line or configuration.`

func newRecoverCommand() *cobra.Command {
	var output outputFlag
	var config configFlags
	var dataDir string
	var o repair.Options
	var endSessions bool
	cmd := &cobra.Command{
		Use:   "recover [ZOO.CFG | PORT DATADIR]",
		Short: "Recover from quorum loss or data corruption",
		Long:  recoverHelp,
		Example: `  zebu recover --accept-loss --config /etc/zookeeper/conf/zoo.cfg --dry-run
  zebu recover --accept-loss --config /etc/zookeeper/conf/zoo.cfg
  zebu recover --config /etc/zookeeper/conf/zoo.cfg
  zebu recover --accept-loss --data-dir /var/lib/etcd`,
		Args: maxArgs(2),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var cfg *conf.Config
			switch hasConfig := config.file != "" || len(args) > 0; {
			case hasConfig == (dataDir != ""):
				return usage(cmd, errors.New("expected either "+
					"--config with the server's zoo.cfg, or --data-dir of 'zebu etcd'"))
			case o.AcceptAuthLoss && !o.AcceptLoss:
				return usage(cmd, errors.New("--accept-auth-loss needs --accept-loss"))
			case hasConfig:
				o.Ask = repair.AskByElection
				cfg, err = config.load(cmd, args)
			default:
				o.Ask = backups.AskEtcdMembers(o.AcceptLoss)
				cfg, err = backups.LoadEtcdDir(dataDir)
			}
			if err != nil {
				return err
			}
			o.KeepSessions = !endSessions
			return output.run(cmd, func(ctx context.Context, out *backups.Output) error {
				return backups.Recover(ctx, cfg, o, out)
			})
		},
	}
	config.add(cmd)
	cmd.Flags().StringVar(&dataDir, "data-dir", "",
		"the --data-dir of a 'zebu etcd' member")
	cmd.Flags().BoolVar(&o.AcceptLoss, "accept-loss", false,
		"accept data loss: keep the membership and use this server's data, even if corrupt")
	cmd.Flags().BoolVar(&o.AcceptAuthLoss, "accept-auth-loss", false,
		"also accept losing etcd users and roles, or etcd authentication being disabled")
	cmd.Flags().BoolVar(&endSessions, "end-sessions", true, "terminate all sessions and leases")
	cmd.Flags().BoolVarP(&o.DryRun, "dry-run", "n", false, "check and report, but change nothing")
	output.add(cmd, "text", "")
	return cmd
}
