package main

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/moveleader"
	"zebu/internal/text/userinput"
)

const moveLeaderHelp = `Transfer leadership to another voter. Writes pause for a few milliseconds.

The command finds the leader and uses its AdminServer, or its local socket when run
on the leader's host. A server argument defaults to port 8080.

Without --to, the leader chooses a fully caught-up follower. A leader that is
stopped with SIGTERM does this automatically.

From another host, authenticate as an administrator, such as super. See
docs/reference/adminserver.md#access-control.

` + serversHelp + `

Exit codes: 0 success, 1 error, 2 invalid command line.`

func newMoveLeaderCommand() *cobra.Command {
	var servers serverFlags
	var output outputFlag
	var o moveleader.Options
	var to string
	cmd := &cobra.Command{
		Use:   "move-leader [SERVER...]",
		Short: "Transfer leadership to another server",
		Long:  moveLeaderHelp,
		Example: `  zebu move-leader
  zebu move-leader --server zk1 --to 2 --auth @/etc/zebu/admin.auth`,
		Args: anyServers,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			for _, arg := range args {
				if id, err := strconv.Atoi(arg); err == nil {
					return usage(cmd, fmt.Errorf("%d is not an address; did you mean --to %d?",
						id, id))
				}
			}
			if o.Target, err = servers.adminTarget(cmd, args); err != nil {
				return err
			}
			o.JSON = output.json()
			o.To = userinput.IDs(to)
			if cmd.Flags().Changed("to") && o.To == nil {
				return usage(cmd, fmt.Errorf("--to %q: expected the id of a member", to))
			}
			return moveleader.Run(cmd.Context(), o, cmd.OutOrStdout())
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "`ID` of the next leader (default: the leader chooses)")
	cmd.Flags().StringVar(&o.CommandURL, "command-url", "",
		"URL `PATH` of AdminServer commands (default: as reported by each server)")
	output.add(cmd, "text", "")
	servers.add(cmd, adminTimeout)
	return cmd
}
