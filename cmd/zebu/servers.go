package main

import (
	"fmt"
	"math"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/connect"
	"zebu/internal/text/terminal"
)

// serversHelp is a paragraph in the help of each command that has serverFlags.
const serversHelp = `One server is enough: the command discovers the other members and their ports.
Specify it by its client port, HOST[:PORT], or by the URL of its AdminServer or etcd
API. Without --server, the command uses ZEBU_SERVER, or the local zoo.cfg with its
certificates, or 127.0.0.1:2181. See docs/cli.md#servers-and-credentials.`

// adminTimeout is the default of --timeout for commands that do more than report.
const adminTimeout = 5 * time.Second

// serverFlags name servers and credentials. Every command that talks to servers has them.
type serverFlags struct {
	options connect.Options
	config  configFlags // selects the server on this machine
	// noFallback says that the default server must not stand in for a zoo.cfg that the variables
	// name and that is missing. It is for commands that change or save data.
	noFallback bool
}

func (f *serverFlags) add(cmd *cobra.Command, timeout time.Duration) {
	flags, o := cmd.Flags(), &f.options
	o.Warn = warnOnce(cmd)
	flags.StringArrayVar(&o.Servers, "server", nil,
		"`HOST[:PORT]` of a member, or a comma-separated list [ZEBU_SERVER]")
	flags.BoolVar(&o.Only, "only", false,
		"use only the specified servers; do not discover other members")
	flags.DurationVar(&o.Timeout, "timeout", timeout, "timeout per request")
	flags.StringArrayVar(&o.Auth, "auth", nil,
		"an `IDENTITY`: digest:USER:PASSWORD or @FILE; repeatable [ZEBU_AUTH]")
	flags.StringVar(&o.EtcdUser, "etcd-user", "",
		"`USER:PASSWORD` or @FILE of an etcd user [ZEBU_ETCD_USER]")
	flags.StringVar(&o.TLS.CACert, "cacert", "",
		"use TLS, and trust the CA certificates in `FILE` [ZEBU_CACERT]")
	flags.StringVar(&o.TLS.Cert, "cert", "",
		"use TLS with the client certificate in `FILE` [ZEBU_CERT]")
	flags.StringVar(&o.TLS.Key, "key", "",
		"`FILE` with the private key, if --cert does not contain it [ZEBU_KEY]")
	flags.StringVar(&o.Properties, "client-configuration", "",
		"`FILE` with ZooKeeper client TLS properties")
	f.config.add(cmd)
	markConnectionFlags(cmd, "server", "only", "timeout", "auth", "etcd-user", "cacert", "cert",
		"key", "client-configuration", "config", "define")
}

// warnOnce returns a function that prints each distinct warning once.
func warnOnce(cmd *cobra.Command) func(text string) {
	var mu sync.Mutex
	printed := map[string]bool{}
	return func(text string) {
		mu.Lock()
		defer mu.Unlock()
		if !printed[text] {
			printed[text] = true
			fmt.Fprintln(cmd.ErrOrStderr(), "zebu: warning:", terminal.Line(text))
		}
	}
}

// warnOfChroot is for a command that takes a path, but uses no server and so no ZEBU_SERVER.
func warnOfChroot(cmd *cobra.Command) {
	o := connect.Options{Warn: warnOnce(cmd)}
	o.ReadVariables()
	o.WarnOfChroot()
}

// target returns the servers that the flags, args and the variables name. It does not connect.
func (f *serverFlags) target(cmd *cobra.Command, args []string) (*connect.Target, error) {
	o := f.options
	if o.Timeout <= 0 {
		return nil, usage(cmd, fmt.Errorf("--timeout %v: expected a positive duration", o.Timeout))
	}
	o.Servers, o.Local = slices.Concat(args, o.Servers), f.config.sources()
	o.ReadVariables()
	t, err := o.Target()
	if err != nil {
		return nil, usage(cmd, err)
	}
	if !t.Local || f.config.file != "" {
		return t, nil
	}
	if err := connect.CheckLocalFile(); err != nil && f.noFallback {
		return nil, usage(cmd, fmt.Errorf("%w; correct that, or use --server", err))
	}
	warnOfLocalFile(cmd.ErrOrStderr())
	return t, nil
}

// adminTarget is like target for a command that needs AdminServers. args name these.
func (f *serverFlags) adminTarget(cmd *cobra.Command, args []string) (*connect.Target, error) {
	f.options.AdminServers, f.noFallback = args, true
	t, err := f.target(cmd, nil)
	if err != nil {
		return nil, err
	}
	if _, err := t.Authorization(); err != nil {
		return nil, usage(cmd, err)
	}
	return t, nil
}

// namesServer reports whether --server or its variable is set.
func namesServer(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("server") || os.Getenv("ZEBU_SERVER") != ""
}

// anyServers accepts the arguments [SERVER...].
var anyServers = arguments(0, math.MaxInt, "servers: HOST[:PORT]")
