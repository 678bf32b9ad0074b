package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/backups"
	"zebu/conf"
	"zebu/internal/data/survivor"
)

const recoverHelp = `Go on with the data of one stopped server, when an ensemble cannot
elect a leader or a server does not start. 'zebu status' names the server.

With --accept-loss, the server keeps its membership, and leads when it has a quorum.
Damage is cut off. Members that are empty, damaged or older follow it by themselves.
This also works for a standalone server, and on all members at once.

Without --accept-loss, the server becomes the only member of a new ensemble, and the
command changes zoo.cfg. Use that if the other machines are gone for good. They come
back with 'zebu rejoin'.

Writes that the server lacks are lost, for both APIs. All sessions and leases end. The
epoch jumps by 1000, and the etcd revision by 1000000000. Older revisions count as
compacted.

The command keeps the old files. It refuses while the server runs, a quorum works, or
a running member has more data. If it is interrupted, run it again. docs/recovery.md
has the steps.

Exit codes: 0 success, 1 error, 2 invalid command line or configuration.`

func newRecoverCommand() *cobra.Command {
	var output outputFlag
	var config configFlags
	var dataDir string
	var o survivor.Options
	cmd := &cobra.Command{
		Use:   "recover [ZOO.CFG | PORT DATADIR]",
		Short: "Go on with the data of one server after a loss",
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
				o.Ask = survivor.AskByElection
				cfg, err = config.load(cmd, args)
			default:
				o.Ask = backups.AskEtcdMembers(o.AcceptLoss)
				cfg, err = backups.LoadEtcdDir(dataDir)
			}
			if err != nil {
				return err
			}
			return output.run(cmd, func(ctx context.Context, out *backups.Output) error {
				return backups.Recover(ctx, cfg, o, out)
			})
		},
	}
	config.add(cmd)
	cmd.Flags().StringVar(&dataDir, "data-dir", "",
		"the --data-dir of a member that 'zebu etcd' runs")
	cmd.Flags().BoolVar(&o.AcceptLoss, "accept-loss", false,
		"keep the membership, and go on with what this server has, even if it is damaged")
	cmd.Flags().BoolVar(&o.AcceptAuthLoss, "accept-auth-loss", false,
		"also accept that etcd's users and roles are lost, or its authentication is off")
	cmd.Flags().BoolVarP(&o.DryRun, "dry-run", "n", false, "check and report, but change nothing")
	output.add(cmd, "text", "")
	return cmd
}
