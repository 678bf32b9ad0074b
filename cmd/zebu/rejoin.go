package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/backups"
	"zebu/cmd/zebu/internal/rejoin"
	"zebu/proto"
)

const rejoinHelp = `Wipe a stopped member, so that it resyncs from the ensemble at its next startup.
Use this if the member is corrupt, has diverged, or was removed, for example by
'zebu recover'. The command retains the old files. It changes nothing unless a
quorum is available without this member. If it is interrupted, run it again.

If the member was removed, the command adds it back. This requires
reconfigEnabled=true and administrator credentials in --auth or, with --data-dir,
the same access as 'etcdctl member add'. Otherwise it prints the step for you to
run. To add a second voter, it runs the server briefly; start the server immediately
afterwards. A running non-member that follows a leader is added without being wiped.

The command queries the servers in this member's configuration. If that belongs to
another ensemble, specify a member of the right one with --server. ZEBU_SERVER has
no effect. See docs/recovery.md.

Exit codes: 0 success, 1 error, 2 invalid command line or configuration.`

// rejoinFlags are the flags of 'zebu rejoin'.
type rejoinFlags struct {
	rejoin.Options
	servers serverFlags
	output  outputFlag
	dataDir string
	id      int64
}

func newRejoinCommand() *cobra.Command {
	var f rejoinFlags
	cmd := &cobra.Command{
		Use:   "rejoin [ZOO.CFG]",
		Short: "Wipe a member and resync it from the ensemble",
		Long:  rejoinHelp,
		Example: `  zebu rejoin --config /etc/zebu/zoo.cfg --dry-run
  zebu rejoin --config /etc/zebu/zoo.cfg --auth @super.auth
  zebu rejoin --data-dir /var/lib/etcd`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.parse(cmd, args); err != nil {
				return err
			}
			return f.output.run(cmd, func(ctx context.Context, _ *backups.Output) error {
				if f.dataDir != "" {
					return rejoin.Etcd(ctx, f.dataDir, f.Options)
				}
				return rejoin.ZooCfg(ctx, f.Options)
			})
		},
	}
	f.servers.add(cmd, adminTimeout)
	flags := cmd.Flags()
	flags.Lookup("server").Usage = "`HOST[:PORT]` of a member of the ensemble to join"
	flags.StringVar(&f.dataDir, "data-dir", "", "the --data-dir of a 'zebu etcd' member")
	flags.Int64Var(&f.id, "id", 0, "server id `N`, if the myid file is lost")
	flags.StringSliceVar(&f.PeerURLs, "peer-urls", nil,
		"the peer `URLS` of this member, if --data-dir no longer has them")
	flags.BoolVarP(&f.DryRun, "dry-run", "n", false, "check and report, but change nothing")
	f.output.add(cmd, "text", "")
	return cmd
}

// parse checks the flags, and completes f.Options.
func (f *rejoinFlags) parse(cmd *cobra.Command, args []string) (err error) {
	o, hasID := &f.Connect, cmd.Flags().Changed("id")
	*o = f.servers.options
	if o.Local, err = f.servers.config.options(cmd, args); err != nil {
		return err
	}
	switch isEtcd := f.dataDir != ""; {
	case isEtcd == (o.Local.File != ""):
		err = errors.New("expected either --config with the server's zoo.cfg, or --data-dir of " +
			"'zebu etcd'")
	case isEtcd && hasID, !isEtcd && len(f.PeerURLs) > 0:
		err = errors.New("--id is only for a zoo.cfg, and --peer-urls only for --data-dir")
	case f.id < 0:
		err = fmt.Errorf("--id %d: expected 0 or more", f.id)
	case o.Timeout <= 0:
		err = fmt.Errorf("--timeout %v: expected a positive duration", o.Timeout)
	}
	if err != nil {
		return usage(cmd, err)
	}
	// The variable may name any ensemble that the operator has worked with.
	named := o.Servers
	o.ReadVariables()
	o.Servers, o.OnlyCredentials = named, true
	if _, err := o.Target(); err != nil {
		return usage(cmd, err)
	}
	f.ID, f.Results, f.Progress = proto.NoServer, f.output.results(cmd), cmd.ErrOrStderr()
	if hasID {
		f.ID = proto.ServerID(f.id)
	}
	return nil
}
