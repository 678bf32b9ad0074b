package main

import (
	"strings"

	"github.com/spf13/cobra"

	"zebu/internal/text/userinput"
	"zebu/proto/adminaction"
	"zebu/server/clientlimit"
)

const endSessionHelp = `Force a session to expire, for example to release the lock of a hung client.
Specify the session id, or the path of one of its ephemeral nodes. The path is
relative to any chroot in --server or ZEBU_SERVER.

All members close the session's connection and reject reconnects. The session
expires only after its timeout, because the client relies on that interval. Its
ephemeral nodes are then deleted. The command waits for the expiry. This action
cannot be undone.

A hung process may resume and act as if it still held its locks. Resources are
protected only if they check a fencing token.

The command refuses to run while a connected member, such as ZooKeeper, cannot
enforce the action. It warns about members that are down and may not enforce it.

` + ordersHelp

func newEndSessionCommand() *cobra.Command {
	var flags orderFlags
	var noWait, dryRun bool
	cmd := &cobra.Command{
		Use:   "end-session SESSION|PATH",
		Short: "Expire a client session and release its locks",
		Long:  endSessionHelp,
		Example: `  zebu end-session 0x1a2c21c3e0f0000
  zebu end-session /locks/billing/lock-0000000007`,
		Args: arguments(1, 1, "SESSION or PATH"),
		RunE: func(cmd *cobra.Command, args []string) error {
			session := args[0]
			field := func(string) string { return session }
			isPath := strings.HasPrefix(session, "/")
			_, err := clientlimit.ParseRequest(adminaction.EndSession, field)
			if err != nil && !isPath {
				return usage(cmd, err)
			}
			flags.servers.options.AppliesChroot = isPath
			c, err := flags.command(cmd)
			if err != nil {
				return err
			}
			if isPath {
				if session, err = c.Target.FullPath(userinput.Path(session)); err != nil {
					return usage(cmd, err)
				}
			}
			if dryRun {
				return c.PreviewEnd(cmd.Context(), session)
			}
			return c.EndSession(cmd.Context(), session, !noWait)
		},
	}
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "do not wait until the session has expired")
	cmd.Flags().BoolVarP(&dryRun, "dry-run", "n", false,
		"only show the session's client and ephemeral nodes")
	flags.add(cmd)
	return cmd
}
