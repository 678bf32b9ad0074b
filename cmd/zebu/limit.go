package main

import (
	"context"
	"net/url"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/clientactions"
	"zebu/internal/text/ui"
	"zebu/proto/adminaction"
	"zebu/server/clientlimit"
)

const ordersHelp = `On a member's host, root and the server's user need no password. Other callers
must connect to an AdminServer as super. With zebu.admin.superOnly=false, an identity
listed in the ACL of / also qualifies.

Exit codes: 0 success, 1 error, 2 invalid command line.`

const setLimitHelp = `Rate-limit an address or an identity, as shown by 'zebu top', on all members
and in both APIs. Each server enforces the rate independently. Excess requests are
delayed, or rejected if they would wait for more than a second. A single ZooKeeper
delete is never rejected, so locks can be released. The client keeps its session.

The limit survives elections and restarts, and expires automatically. It replaces
any earlier limit for the same client. The command lists the members that do not
enforce it.

` + ordersHelp

// orderFlags are the flags of 'zebu limit' and 'zebu end-session'.
type orderFlags struct {
	servers serverFlags
	output  outputFlag
}

func (f *orderFlags) add(cmd *cobra.Command) {
	f.output.add(cmd, "text", "")
	f.servers.add(cmd, adminTimeout)
}

func (f *orderFlags) command(cmd *cobra.Command) (*clientactions.Command, error) {
	target, err := f.servers.adminTarget(cmd, nil)
	return &clientactions.Command{
		Target:   target,
		Results:  ui.Results{W: cmd.OutOrStdout(), JSON: f.output.json()},
		Warnings: cmd.ErrOrStderr(),
	}, err
}

func newLimitCommand() *cobra.Command {
	set := &cobra.Command{
		Use:   "set",
		Short: "Set a temporary rate limit for an address or an identity",
		Long:  setLimitHelp,
		Example: `  zebu limit set --address 10.0.0.7 --requests 100 --for 30m
  zebu limit set --identity billing --bytes 1MiB --for 2h`,
	}
	set.Flags().String("requests", "", "`NUMBER` of requests per second")
	set.Flags().String("bytes", "", "total `SIZE` of requests and responses per second")
	set.Flags().String("for", "", "`DURATION` of the limit, from 1s to 30d (required)")
	addLimitAction(set, adminaction.SetLimit, (*clientactions.Command).SetLimit)
	lift := &cobra.Command{
		Use:   "lift",
		Short: "Lift a rate limit before it expires",
		Long: "Lift a rate limit created with 'zebu limit set' before it " +
			"expires.\n\n" + ordersHelp,
		Example: "  zebu limit lift --address 10.0.0.7",
	}
	addLimitAction(lift, adminaction.LiftLimit, (*clientactions.Command).LiftLimit)
	cmd := &cobra.Command{Use: "limit", Short: "Manage temporary client rate limits"}
	cmd.AddCommand(set, newListLimitsCommand(), lift)
	return cmd
}

// addLimitAction completes a command that changes the limit of one client.
func addLimitAction(
	cmd *cobra.Command, action adminaction.Action,
	run func(*clientactions.Command, context.Context, url.Values) error,
) {
	var flags orderFlags
	cmd.Flags().String("address", "", "`IP` address of the client")
	cmd.Flags().String("identity", "", "user `NAME` or certificate subject")
	flags.add(cmd)
	cmd.Args = arguments(0, 0, "only flags, such as --address")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		query := url.Values{}
		_, err := clientlimit.ParseRequest(action, func(name string) string {
			query.Set(name, cmd.Flag(name).Value.String())
			return query.Get(name)
		})
		if err != nil {
			return usage(cmd, err)
		}
		c, err := flags.command(cmd)
		if err != nil {
			return err
		}
		return run(c, cmd.Context(), query)
	}
}

func newListLimitsCommand() *cobra.Command {
	var flags orderFlags
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List the active rate limits",
		Long: "List the rate limits created with 'zebu limit set'. Limits in zoo.cfg also " +
			"apply.\n\n" + ordersHelp,
		Example: "  zebu limit list",
		Args:    arguments(0, 0, "no arguments"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := flags.command(cmd)
			if err != nil {
				return err
			}
			return c.ListLimits(cmd.Context())
		},
	}
	flags.add(cmd)
	return cmd
}
