package main

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/internal/sys/terminal"
	"zebu/internal/tool/top"
)

const minTopInterval = 100 * time.Millisecond

const topHelp = `Show zebu or Apache ZooKeeper servers in the terminal until q is pressed. The
arguments and the flags for TLS are those of 'zebu status'. The command changes no
znodes or keys. Tab or a digit selects a view:

  1 Ensemble  roles, lag and problems; graphs of the selected server
  2 Sessions  sessions of the selected server, and their ephemeral znodes
  3 Znodes    children, data and ACLs; search in paths and data
  4 Changes   znodes that are created, changed or deleted while the view is shown
  5 Watches   data watches on the selected server, by path or by session
  6 etcd      keys and values at --etcd-endpoint; search in keys

The first view needs the four-letter word srvr, which all servers answer. It shows
more if 4lw.commands.whitelist allows mntr and conf. The second view needs cons and
dump, and the fifth needs wchp or wchc.

If NO_COLOR is set, the command uses no colours.`

type topFlags struct {
	connectFlags
	interval, timeout time.Duration
	auth              string
	etcd              top.EtcdFlags
}

func newTopCommand() *cobra.Command {
	var f topFlags
	cmd := &cobra.Command{
		Use:   "top [HOST:PORT…]",
		Short: "Watch an ensemble, its sessions and its znodes in the terminal",
		Long:  topHelp,
		Example: `  zebu top zk1 zk2 zk3
  zebu top zk1:2281 --cacert ca.pem --interval 5s
  zebu top zk1 --etcd-endpoint zk1:2379 --etcd-user @user.txt`,
		RunE: func(cmd *cobra.Command, args []string) error {
			var etcd *top.Etcd
			q, err := f.query(args, f.timeout)
			if err == nil {
				etcd, err = f.etcd.Resolve(f.timeout)
			}
			if err == nil {
				err = f.check(cmd)
			}
			if err != nil {
				return usage(cmd, err)
			}
			return top.RunOnTerminal(cmd.Context(), top.NewOptions(q, f.interval, f.auth, etcd))
		},
	}
	cmd.Flags().DurationVar(&f.interval, "interval", time.Second, "time between two queries")
	cmd.Flags().DurationVar(&f.timeout, "timeout", 2*time.Second, "timeout for each server")
	cmd.Flags().StringVar(&f.auth, "auth", "",
		"`SCHEME:CREDENTIALS` for znodes, such as digest:user:password")
	f.add(cmd)
	f.addEtcd(cmd)
	return cmd
}

func (f *topFlags) check(cmd *cobra.Command) error {
	switch {
	case f.interval < minTopInterval:
		return fmt.Errorf("--interval %v: expected at least %v", f.interval, minTopInterval)
	case f.timeout <= 0:
		return fmt.Errorf("--timeout %v: expected a time above 0", f.timeout)
	case f.auth != "" && !strings.Contains(f.auth, ":"):
		return errors.New("--auth: expected SCHEME:CREDENTIALS")
	case !terminal.Is(cmd.OutOrStdout()):
		return errors.New("the output is not a terminal: use 'zebu status --watch' for pipes and files")
	}
	return nil
}

func (f *topFlags) addEtcd(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.etcd.Endpoint, "etcd-endpoint", "", "`[https://]HOST:PORT` of the etcd API")
	flags.StringVar(&f.etcd.User, "etcd-user", "", "`USER:PASSWORD` or @FILE of an etcd user")
	flags.StringVar(&f.etcd.CACert, "etcd-cacert", "",
		"`FILE` with the CA certificates of the etcd API (default: the system's)")
	flags.StringVar(&f.etcd.Cert, "etcd-cert", "",
		"`FILE` with a client certificate for the etcd API")
	flags.StringVar(&f.etcd.Key, "etcd-key", "",
		"`FILE` with the private key, if --etcd-cert does not contain it")
}
