package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/backups"
	"zebu/conf"
	"zebu/internal/data/survivor"
)

const recoverHelp = `Make a stopped server the only member of a new ensemble. Use it
after the majority is lost for good, on the server with the highest zxid in
'zebu status'.

The server keeps all that its log has, for both APIs. Writes that only the other
members have are lost. The epoch jumps by 1000, and the etcd revision by 1000000000.
Older revisions count as compacted. All sessions and leases end.

The command changes zoo.cfg and keeps the old files. It refuses while the server runs
or a quorum answers. If it is interrupted, run it again. The other members must stay
off until they are emptied. docs/recovery.md has the steps.

Exit codes: 0 success, 1 error, 2 invalid command line or configuration.`

func newRecoverCommand() *cobra.Command {
	var output outputFlag
	var config configFlags
	var dataDir string
	var o survivor.Options
	cmd := &cobra.Command{
		Use:   "recover [ZOO.CFG]",
		Short: "Continue with one server after the majority is lost",
		Long:  recoverHelp,
		Example: `  zebu recover --config /etc/zookeeper/conf/zoo.cfg --dry-run
  zebu recover --config /etc/zookeeper/conf/zoo.cfg
  zebu recover --data-dir /var/lib/etcd`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			var cfg *conf.Config
			switch hasConfig := config.file != "" || len(args) > 0; {
			case hasConfig == (dataDir != ""):
				return usage(cmd, errors.New("expected either "+
					"--config with the server's zoo.cfg, or --data-dir of 'zebu etcd'"))
			case hasConfig:
				o.Ask = survivor.AskByElection
				cfg, err = config.load(cmd, args)
			default:
				o.Ask = survivor.AskByConnecting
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
	cmd.Flags().BoolVarP(&o.DryRun, "dry-run", "n", false, "check and report, but change nothing")
	output.add(cmd, "text", "")
	return cmd
}
