package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/top"
	"zebu/internal/monitor/traffic"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
)

const minTopInterval = 100 * time.Millisecond

const topHelp = `Monitor an ensemble in the terminal; press q to quit. The command does not modify
znodes or keys. Tab or a digit selects a view:

  1 Ensemble  roles, lag, problems and the busiest client; graphs of one server
  2 Sessions  sessions of the selected server, and their ephemeral znodes
  3 Znodes    children, data and ACLs; search in paths and data
  4 Changes   znodes that are created, changed or deleted while the view is shown
  5 Watches   data watches on the selected server, by path or by session
  6 etcd      keys and values at --etcd-endpoint; search in keys
  7 Traffic   the busiest clients, addresses, paths, prefixes and identities

With --once, it prints a traffic report and exits. Use it to find a flooding client
or a hot path, up to ten minutes later: each row shows its peak five-second rates
and when they occurred.

Views 2, 5 and 7 use the AdminServers, or the local socket on a server's host. Run
the command there as root, or pass the credentials of super with --auth. All views
except 7 also work with Apache ZooKeeper. View 1 needs the four-letter word srvr, and
shows more if 4lw.commands.whitelist allows mntr and conf. Set NO_COLOR to disable
colours.

`

type topFlags struct {
	servers  serverFlags
	output   outputFlag
	once     bool
	query    top.TrafficQuery
	interval time.Duration
	etcd     top.EtcdFlags
}

func newTopCommand() *cobra.Command {
	var f topFlags
	cmd := &cobra.Command{
		Use:   "top [SERVER...]",
		Short: "Monitor an ensemble, and find the busiest clients and paths",
		Long:  topHelp + serversHelp,
		Example: `  zebu top zk1
  zebu top zk1 --once
  zebu top zk1 --since 0 --sort bytes -o json
  zebu top zk1 --etcd-endpoint zk1:2379 --etcd-user @user.txt`,
		Args: anyServers,
		RunE: f.run,
	}
	flags := cmd.Flags()
	flags.BoolVar(&f.once, "once", false,
		"print a traffic report and exit; implied by -o, --since and --limit")
	flags.DurationVar(&f.query.Since, "since", traffic.History,
		"time range to report; 0 shows only the current rates")
	acceptTime(cmd, "since")
	flags.IntVar(&f.query.Limit, "limit", 5, "rows per list")
	flags.StringVar((*string)(&f.query.Order), "sort", string(traffic.ByLoad),
		"`MEASURE`: requests, bytes, events, or load (a KiB counts as a request)")
	flags.DurationVar(&f.interval, "interval", time.Second, "refresh interval")
	f.output.add(cmd, "text", "")
	f.servers.add(cmd, 2*time.Second)
	f.addEtcd(cmd)
	return cmd
}

func (f *topFlags) run(cmd *cobra.Command, args []string) error {
	f.once = f.once || slices.ContainsFunc([]string{"output", "since", "limit"}, cmd.Flags().Changed)
	t, err := f.servers.target(cmd, args)
	if err != nil {
		return err
	}
	if f.etcd.Endpoint != "" {
		f.etcd.User = t.EtcdUser
	}
	etcd, err := f.etcd.Resolve(t.Timeout)
	if err == nil {
		err = f.check(cmd)
	}
	if err != nil {
		return usage(cmd, err)
	}
	if f.once {
		return f.printTraffic(cmd, t)
	}
	o := top.NewOptions(cmd.Context(), t, f.interval, etcd)
	o.Order = f.query.Order
	return top.RunOnTerminal(cmd.Context(), o)
}

func (f *topFlags) check(cmd *cobra.Command) error {
	switch {
	case f.interval < minTopInterval:
		return fmt.Errorf("--interval %v: expected at least %v", f.interval, minTopInterval)
	case f.query.Since < 0:
		return fmt.Errorf("--since %v: expected a duration such as 30s, or 0", f.query.Since)
	case f.query.Limit < 1:
		return fmt.Errorf("--limit %d: expected at least 1", f.query.Limit)
	case !slices.Contains(traffic.Orders, f.query.Order):
		return fmt.Errorf("--sort %q: expected load, requests, bytes or events", f.query.Order)
	case !f.once && !terminal.Is(cmd.OutOrStdout()):
		return errors.New("the output is not a terminal: use --once for the busiest clients and " +
			"paths, or 'zebu status --watch'")
	}
	return f.output.check()
}

func (f *topFlags) printTraffic(cmd *cobra.Command, t *connect.Target) error {
	members := connect.SkipSilent(t.Find(cmd.Context()))
	result, err := top.QueryTraffic(cmd.Context(), t, members, f.query)
	if err != nil {
		return err
	}
	if f.output.json() {
		return ui.IndentedJSON(terminal.Writer(cmd.OutOrStdout())).Encode(result)
	}
	_, err = io.WriteString(cmd.OutOrStdout(), result.Text(f.query))
	return err
}

func (f *topFlags) addEtcd(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.etcd.Endpoint, "etcd-endpoint", "", "`[https://]HOST:PORT` of the etcd API")
	flags.StringVar(&f.etcd.CACert, "etcd-cacert", "",
		"`FILE` with the CA certificates of the etcd API (default: the system's)")
	flags.StringVar(&f.etcd.Cert, "etcd-cert", "",
		"`FILE` with a client certificate for the etcd API")
	flags.StringVar(&f.etcd.Key, "etcd-key", "",
		"`FILE` with the private key, if --etcd-cert does not contain it")
}
