package main

import (
	"context"
	"net/url"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/stopclient"
	"zebu/internal/access/limit"
	"zebu/internal/orders"
	"zebu/internal/sys/ui"
)

const ordersHelp = `On a member's machine, root and the server's user need no password. Anybody else needs
an AdminServer, and super or an identity that the ACL of / names. With
zebu.admin.superOnly, that ACL does not count.

Exit codes: 0 success, 1 error, 2 invalid command line.`

const setLimitHelp = `Slow down an address or an identity, as 'zebu top' shows it, on all members and in both
APIs. Each server counts for itself. Requests above the rate wait, and are refused if
they would wait for more than a second. The client keeps its session.

The limit lasts through elections and restarts, and ends by itself. It replaces an
earlier one of the same client. The command names the members that do not obey it.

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

func (f *orderFlags) command(cmd *cobra.Command) (*stopclient.Command, error) {
	target, err := f.servers.adminTarget(cmd, nil)
	return &stopclient.Command{
		Target:   target,
		Results:  ui.Results{W: cmd.OutOrStdout(), JSON: f.output.json()},
		Warnings: cmd.ErrOrStderr(),
	}, err
}

func newLimitCommand() *cobra.Command {
	set := &cobra.Command{
		Use:   "set",
		Short: "Limit an address or an identity for a time",
		Long:  setLimitHelp,
		Example: `  zebu limit set --address 10.0.0.7 --requests 100 --for 30m
  zebu limit set --identity billing --bytes 1MiB --for 2h`,
	}
	set.Flags().String("requests", "", "`NUMBER` of requests per second")
	set.Flags().String("bytes", "", "`SIZE` of the requests and replies per second")
	set.Flags().String("for", "", "`DURATION` of the limit, from 1s to 30d (required)")
	addLimitAction(set, orders.SetLimit, (*stopclient.Command).SetLimit)
	lift := &cobra.Command{
		Use:     "lift",
		Short:   "End a limit early",
		Long:    "End a limit of 'zebu limit set' early.\n\n" + ordersHelp,
		Example: "  zebu limit lift --address 10.0.0.7",
	}
	addLimitAction(lift, orders.LiftLimit, (*stopclient.Command).LiftLimit)
	cmd := &cobra.Command{Use: "limit", Short: "Slow down a client for a time"}
	cmd.AddCommand(set, newListLimitsCommand(), lift)
	return cmd
}

// addLimitAction completes a command that changes the limit of one client.
func addLimitAction(
	cmd *cobra.Command, action orders.Action,
	run func(*stopclient.Command, context.Context, url.Values) error,
) {
	var flags orderFlags
	cmd.Flags().String("address", "", "`IP` address of the client")
	cmd.Flags().String("identity", "", "`NAME` of a user, or the subject of a certificate")
	flags.add(cmd)
	cmd.Args = arguments(0, 0, "only flags, such as --address")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		query := url.Values{}
		_, err := limit.ParseRequest(action, func(name string) string {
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
		Use:     "list",
		Short:   "List the limits",
		Long:    "List the limits of 'zebu limit set'. Those of zoo.cfg apply too.\n\n" + ordersHelp,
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
