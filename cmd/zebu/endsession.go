package main

import (
	"strings"

	"github.com/spf13/cobra"

	"zebu/internal/access/limit"
	"zebu/internal/orders"
	"zebu/internal/sys/userinput"
)

const endSessionHelp = `End a session, such as that of a hung holder of a lock. Give its id, or the path of one
of its ephemeral nodes.

All members close the session's connection, and accept no new one. The session expires
when its timeout has passed, because its client counts on that time. Only then are its
ephemeral nodes deleted. The command waits for that. The order cannot be taken back.

A process that hangs may wake up and act as if it still had its locks. Resources are
safe from that only if they check a fencing token.

The command refuses while a connected member runs ZooKeeper or zebu up to 0.3.0. It
warns about members that are down and may not enforce it.

` + ordersHelp

func newEndSessionCommand() *cobra.Command {
	var flags orderFlags
	var noWait, dryRun bool
	cmd := &cobra.Command{
		Use:   "end-session SESSION|PATH",
		Short: "End a client's session, and so free its locks",
		Long:  endSessionHelp,
		Example: `  zebu end-session 0x1a2c21c3e0f0000
  zebu end-session /locks/billing/lock-0000000007`,
		Args: arguments(1, 1, "SESSION or PATH"),
		RunE: func(cmd *cobra.Command, args []string) error {
			session := args[0]
			field := func(string) string { return session }
			if strings.HasPrefix(session, "/") {
				session = userinput.Path(session)
			} else if _, err := limit.ParseRequest(orders.EndSession, field); err != nil {
				return usage(cmd, err)
			}
			c, err := flags.command(cmd)
			if err != nil {
				return err
			}
			if dryRun {
				return c.PreviewEnd(cmd.Context(), session)
			}
			return c.EndSession(cmd.Context(), session, !noWait)
		},
	}
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "do not wait until the session has expired")
	cmd.Flags().BoolVarP(&dryRun, "dry-run", "n", false,
		"only show whose session it is, and what it would lose")
	flags.add(cmd)
	return cmd
}
