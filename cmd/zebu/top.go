package main

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/gdamore/tcell/v2"
	"github.com/spf13/cobra"

	"zebu/internal/client"
	"zebu/internal/client/fourletter"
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
	etcdFlags         topEtcdFlags
	etcd              *top.Etcd // from etcdFlags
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
			q, err := f.query(cmd, args)
			if err == nil {
				f.etcd, err = f.etcdFlags.resolve(f.timeout)
			}
			if err == nil {
				err = f.check(cmd)
			}
			if err != nil {
				return &exitError{exitInvalid, usageError{cmd, err}}
			}
			q.timeout = f.timeout
			return f.run(cmd.Context(), q)
		},
	}
	cmd.Flags().DurationVar(&f.interval, "interval", time.Second, "time between two queries")
	cmd.Flags().DurationVar(&f.timeout, "timeout", 2*time.Second, "timeout for each server")
	cmd.Flags().StringVar(&f.auth, "auth", "",
		"`SCHEME:CREDENTIALS` for znodes, such as digest:user:password")
	f.add(cmd)
	f.etcdFlags.add(cmd)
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

func (f *topFlags) run(ctx context.Context, q *query) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	screen, err := tcell.NewScreen()
	if err == nil {
		err = screen.Init()
	}
	if err != nil {
		return fmt.Errorf("open the terminal that TERM names: %w", err)
	}
	defer screen.Fini()
	top.Run(ctx, screen, f.options(q))
	return nil
}

func (f *topFlags) options(q *query) top.Options {
	return top.Options{
		Interval: f.interval,
		Etcd:     f.etcd,
		Query:    func(ctx context.Context) top.Sample { return topSample(ctx, q) },
		Connect:  func(ctx context.Context) (*client.Client, error) { return f.connect(ctx, q) },
		Ask: func(ctx context.Context, addr, word string) (string, error) {
			ctx, cancel := context.WithTimeout(ctx, q.timeout)
			defer cancel()
			text, err := fourletter.AskWith(ctx, q.dial, addr, word)
			switch {
			case errors.Is(err, fourletter.ErrNoAnswer) && text != "": // an empty list is an empty line
			case errors.Is(err, fourletter.ErrNotAllowed):
				return "", fmt.Errorf("%s on %s: %w", word, addr, err)
			case err != nil:
				return "", fmt.Errorf("%s on %s: %s", word, addr, failureReason(err, q.timeout))
			}
			return text, nil
		},
	}
}

func (f *topFlags) connect(ctx context.Context, q *query) (*client.Client, error) {
	c, err := client.New(client.Options{
		Servers: strings.Join(q.addrs, ","), Dial: q.dial, ReconnectTimeout: q.timeout,
	})
	if err != nil || f.auth == "" {
		return c, err
	}
	scheme, credentials, _ := strings.Cut(f.auth, ":")
	if err := c.AddAuth(ctx, scheme, []byte(credentials)); err != nil {
		return nil, errors.Join(fmt.Errorf("--auth: %w", err), c.Close(ctx))
	}
	return c, nil
}

func topSample(ctx context.Context, q *query) top.Sample {
	sample := top.Sample{Time: time.Now()}
	e := q.run(ctx)
	sample.Problems = slices.Concat(e.Problems, e.Warnings)
	for i := range e.Servers {
		s := &e.Servers[i]
		sample.Servers = append(sample.Servers, top.Server{
			Address: s.Address, Role: s.Role, Lag: formatOptional(s.Lag), Version: shortVersion(s.Version),
			Summary: s.srvr, Monitor: s.mntr, Config: s.conf,
		})
	}
	return sample
}
