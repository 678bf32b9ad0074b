package main

import (
	"github.com/spf13/cobra"

	"zebu/internal/tool/backups"
	"zebu/internal/tool/moveleader"
)

const moveLeaderHelp = `Make another voter the leader. Writes wait for some milliseconds.

SERVER is the AdminServer of a zebu server: [https://]HOST[:PORT], by default on port
8080. One of them must be the leader, so name all members. The default is 127.0.0.1.

Without --to, the leader chooses a follower that has all its transactions. A leader
that is stopped with SIGTERM does that by itself.

From another machine, the command needs an identity that the ACL of / names, or super,
unless a client could move the leader too: with reconfig or with the etcd API.

Exit codes: 0 success, 1 error, 2 invalid command line.`

func newMoveLeaderCommand() *cobra.Command {
	var access backups.Access
	var o moveleader.Options
	var to int64
	cmd := &cobra.Command{
		Use:   "move-leader [SERVER...]",
		Short: "Make another server the leader",
		Long:  moveLeaderHelp,
		Example: `  zebu move-leader
  zebu move-leader zk1 zk2 zk3 --to 2 --auth @/etc/zebu/admin.auth`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				args = []string{"127.0.0.1"}
			}
			client, err := access.Client(args)
			if err != nil {
				return usage(cmd, err)
			}
			o.Client = client
			if cmd.Flags().Changed("to") {
				o.To = &to
			}
			return moveleader.Run(cmd.Context(), o, cmd.OutOrStdout())
		},
	}
	cmd.Flags().Int64Var(&to, "to", 0, "`ID` of the next leader (default: the leader chooses)")
	cmd.Flags().StringVar(&o.CommandURL, "command-url", "/commands",
		"`PATH` of the AdminServer's commands, as in admin.commandURL")
	addAccessFlags(cmd, &access)
	return cmd
}
