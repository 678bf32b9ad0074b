package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/shell"
	"zebu/conf"
	"zebu/conf/samehost"
	"zebu/internal/client"
	"zebu/internal/sys/exit"
	"zebu/internal/text/terminal"
	"zebu/internal/text/ui"
	"zebu/internal/text/userinput"
	"zebu/server/daemon"
)

const cliHelp = `Run one command on a ZooKeeper or zebu server. Without a command, start a shell. On
a terminal the shell is interactive; otherwise it reads one command per line from
standard input, and stops at the first error. It supports all commands and flags of
ZooKeeper's zkCli, and more. 'zebu cli help' lists them.

Flags take one or two dashes, and must precede the command:

  -server HOST:PORT,…[/chroot]   the servers (default: the local server, or localhost:2181)
  -auth SCHEME:CREDENTIALS       an identity, such as digest:USER:PASSWORD, or @FILE; repeatable
  -timeout DURATION              session timeout; a plain number is in milliseconds (default 30s)
  -r, --read-only                also accept a server without a quorum
  -waitforconnection             wait for the connection before the first command, up to the timeout
  -cacert FILE                   use TLS, and trust the CA certificates in FILE (default: the system's)
  -cert FILE, -key FILE          client certificate and its private key; both can be in one file
  -client-configuration FILE     read ZooKeeper client properties: jute.maxbuffer, TLS and SASL
  -config FILE                   use the address and the certificates in a server's zoo.cfg
  -o, --output text|json         output format; every command also accepts -o
  -zkcli                         use zkCli's messages and exit codes (dist/zkCli.sh sets this)

ZEBU_SERVER, ZEBU_AUTH, ZEBU_CACERT, ZEBU_CERT and ZEBU_KEY set the corresponding
flags. CLIENT_JVMFLAGS and JVMFLAGS can contain ZooKeeper client TLS properties,
such as -Dzookeeper.client.secure=true. FILE can be in PEM, PKCS#12 or JKS format.
With -Djava.security.auth.login.config=FILE, the shell authenticates with SASL,
using the Client section of that JAAS file.

The environment variable ZEBU_HISTORY sets the history file. If it is empty, no
history is saved.

Exit codes:

    0  success
    1  diff found differences, or find or grep found nothing
    2  invalid command line
    3  the node does not exist
    4  conflict: the node exists, has children or has a different version
    5  permission denied
    6  no server is reachable, or the connection or session was lost
    7  any other error
  127  unknown command
  130  interrupted

With -zkcli, the only exit codes are 0, 1, 127 and 130.`

// defaultMaxFrame is the size of the largest reply that the shell accepts, in bytes. The
// jute.maxbuffer in Java's options only raises it, because JVMFLAGS also has that of the server.
const defaultMaxFrame = 64 << 20

func newCLICommand() *cobra.Command {
	return &cobra.Command{
		Use:   "cli [flags] [command [argument…]]",
		Short: "Run commands on a ZooKeeper server, or start a shell",
		Long:  cliHelp,
		Example: `  zebu cli                                          # a shell on the local server
  zebu cli -server zk1:2181,zk2:2181/app ls -s /    # one command, with a chroot
  zebu cli -o json get /config | jq -r .data
  echo 'create /a hello' | zebu cli`,
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			o := shell.Options{
				TLS:     client.TLSSettings{Properties: conf.ClientProperties(os.Getenv)},
				In:      cmd.InOrStdin(),
				Out:     cmd.OutOrStdout(),
				Err:     cmd.ErrOrStderr(),
				Version: daemon.ZooKeeperVersion + " (zebu " + daemon.Version + revision() + ")",
			}
			if n, err := strconv.ParseInt(o.TLS.Properties["jute.maxbuffer"], 0, 32); err == nil {
				o.MaxFrame = max(int(n), defaultMaxFrame)
			}
			server := connect.Options{AppliesChroot: true, Warn: warnOnce(cmd)}
			help, err := parseCLIFlags(&o, &server, args)
			if err != nil {
				return usage(cmd, err)
			}
			if help {
				return cmd.Help()
			}
			if err := checkClientOptions(o.Err); err != nil {
				return err
			}
			if err := nameShellServer(cmd.Context(), &o, server); err != nil {
				return err
			}
			o.Terminal = terminal.Is(o.In) && terminal.Is(o.Out) && os.Getenv("TERM") != "dumb"
			o.History = historyFile()
			if code := runShell(cmd.Context(), o); code != 0 {
				return exit.With(code, exit.ErrReported)
			}
			return nil
		},
	}
}

// parseCLIFlags parses the flags before the command; -server and --server are the same. It returns
// help=true for -h and -help.
func parseCLIFlags(
	o *shell.Options, server *connect.Options, args []string,
) (help bool, err error) {
	for len(args) > 0 && len(args[0]) > 1 && args[0][0] == '-' {
		name, value, given := strings.Cut(strings.TrimPrefix(args[0][1:], "-"), "=")
		if name == "c" {
			name = "config"
		}
		args = args[1:]
		if name == "" { // --
			break
		}
		switch name {
		case "h", "help":
			return true, nil
		case "r", "read-only":
			o.ReadOnly = true
			continue
		case "waitforconnection":
			o.Wait = true
			continue
		case "zkcli":
			o.Compat = true
			continue
		case "server", "timeout", "client-configuration", "config", "o", "output",
			"cacert", "cert", "key", "auth":
		default:
			return false, fmt.Errorf("unknown flag -%s", name)
		}
		if !given {
			if len(args) == 0 {
				return false, fmt.Errorf("-%s needs a value", name)
			}
			value, args = args[0], args[1:]
		}
		switch name {
		case "config":
			server.Local.File = value
		case "auth":
			server.Auth = append(server.Auth, value)
		default:
			if err := setCLIFlag(o, name, value); err != nil {
				return false, err
			}
		}
	}
	o.Command = args
	return false, nil
}

// setCLIFlag sets the option for a flag with a value.
func setCLIFlag(o *shell.Options, name, value string) error {
	switch name {
	case "server":
		o.Server = value
	case "timeout":
		d, err := userinput.Duration(value)
		if ms, merr := strconv.Atoi(value); merr == nil {
			d, err = time.Duration(ms)*time.Millisecond, nil
		}
		if err != nil || d <= 0 || d.Milliseconds() > 1<<31-1 {
			return fmt.Errorf("-timeout %s: expected milliseconds or a duration such as 30s", value)
		}
		o.Timeout = d
	case "o", "output":
		o.JSON = value == "json"
		return ui.CheckOutput("-"+name, value)
	case "client-configuration":
		return o.Configure(value)
	case "cacert":
		o.TLS.CACert = value
	case "cert":
		o.TLS.Cert = value
	case "key":
		o.TLS.Key = value
	}
	return nil
}

// historyFile returns the path of the shell's history file: ZEBU_HISTORY, or else a file below the
// XDG state directory.
func historyFile() string {
	if file, ok := os.LookupEnv("ZEBU_HISTORY"); ok {
		return file
	}
	dir := os.Getenv("XDG_STATE_HOME")
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return ""
		}
		dir = filepath.Join(home, ".local", "state")
	}
	return filepath.Join(dir, "zebu", "cli_history")
}

// nameShellServer completes the shell's options from the variables and from a zoo.cfg. A connect
// string stays as it is: it can have a chroot, and the shell uses no other members.
func nameShellServer(ctx context.Context, o *shell.Options, server connect.Options) error {
	if o.Server != "" {
		server.Servers = []string{o.Server}
	}
	server.TLS, server.Local.Env = o.TLS, os.Getenv
	server.ReadVariables()
	o.Server, o.TLS = strings.Join(server.Servers, ","), server.TLS
	auths, err := connect.ParseAuths(server.Auth)
	if err != nil {
		return exit.With(exit.Invalid, fmt.Errorf("-auth: %w", err))
	}
	for _, a := range auths {
		o.Identities = append(o.Identities, shell.Identity(a))
	}
	o.Login = server.Login(o.TLS.Properties)
	switch {
	case strings.Contains(o.Server, "://"):
		return findClientPorts(ctx, o, server)
	case server.Local.File != "":
		return useServerConfig(o, &configFlags{file: server.Local.File})
	case !o.Compat:
		useLocalServer(o)
	}
	return nil
}

// findClientPorts replaces the URL of an AdminServer with the client ports of its ensemble.
func findClientPorts(ctx context.Context, o *shell.Options, server connect.Options) error {
	server.Timeout = adminTimeout
	t, err := server.Target()
	if err != nil {
		return exit.With(exit.Invalid, err)
	}
	addrs, err := t.ClientPorts(ctx)
	if err != nil {
		return exit.With(shell.ExitConnection, err)
	}
	o.Server, o.Dial = strings.Join(addrs, ",")+t.Chroot, t.Dial
	return nil
}

// useLocalServer gives a shell the address and the certificates of this machine's server, unless
// flags, variables or properties have set them.
func useLocalServer(o *shell.Options) {
	if o.Server == "" {
		warnOfLocalFile(o.Err)
	}
	local := connect.LocalServer()
	if local == nil {
		return
	}
	if !o.TLS.IsSet() && local.Client.SecureAddr.IsSet() {
		o.Dial = samehost.Dialer(local)
	}
	dial, _ := o.TLS.Dialer() // the shell reports the error
	addr := connect.LocalAddress(local, dial != nil)
	// The shell's own default has the name localhost, which certificates and the prompt use.
	if o.Server == "" && addr != "127.0.0.1:"+connect.DefaultPort {
		o.Server = addr
	}
}

// useServerConfig gives a shell the address and the certificates of a server, unless other flags
// or properties have set them.
func useServerConfig(o *shell.Options, server *configFlags) error {
	c, err := server.inspect()
	if err != nil {
		return err
	}
	if o.Dial, err = o.TLS.Dialer(); err != nil {
		return exit.With(exit.Invalid, err)
	}
	if !o.TLS.IsSet() && c.Client.SecureAddr.IsSet() {
		o.Dial = samehost.Dialer(c)
	}
	o.Server = cmp.Or(o.Server, connect.LocalAddress(c, o.Dial != nil))
	if o.Server == "" {
		return exit.With(exit.Invalid, connect.NoClientPort(c))
	}
	return nil
}
