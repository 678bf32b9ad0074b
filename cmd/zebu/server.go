package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/certs"
	"zebu/internal/sys/terminal"
)

func newServerCommand() *cobra.Command {
	var config configFlags
	var logs logFlags
	cmd := &cobra.Command{
		Use:   "server [FILE | PORT DATADIR [TICKTIME [MAXCLIENTCNXNS]]]",
		Short: "Run a server",
		Long: `Run a server with the configuration file FILE, usually called zoo.cfg, until it
receives SIGTERM or SIGINT.

Without a file the server listens on 127.0.0.1:2181 and keeps its data in
./zebu-data. 'zebu config default' prints this configuration. PORT and DATADIR are
the arguments of ZooKeeper's ZooKeeperServerMain.

The server reads all settings and Java system properties of ZooKeeper 3.9. It logs a
warning for each one that has no effect. Set properties with -Dname=value, with the
environment variables SERVER_JVMFLAGS and JVMFLAGS, or in the file, without the
prefix "zookeeper.". As in ZooKeeper, the file takes precedence.

Exit codes:

   0  stopped
   1  unexpected error
   2  invalid command line or configuration
   3  the data directory cannot be used
  10  the transaction log or the etcd keys are damaged or cannot be written
  14  a port cannot be opened: client, etcd, election or discovery port`,
		Example: `  zebu server
  zebu server /etc/zookeeper/zoo.cfg
  zebu server zoo.cfg -Dzookeeper.snapCount=10000 -Djute.maxbuffer=4194304
  SERVER_JVMFLAGS=-Dzookeeper.extendedTypesEnabled=true zebu server --config zoo.cfg --log-format json
  zebu server 2181 /var/lib/zookeeper`,
		Args: maxArgs(4),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := config.loadForServer(cmd, args)
			if err != nil {
				return err
			}
			log, level, err := logs.open()
			if err != nil {
				return err
			}
			return serve(cmd.Context(), launch{cfg: cfg, log: log, level: level, out: cmd.OutOrStdout(), json: logs.format == "json"})
		},
	}
	config.add(cmd)
	logs.add(cmd)
	return cmd
}

// launch has everything that is needed to start a server.
type launch struct {
	cfg    *conf.Config
	log    *zap.Logger
	level  zap.AtomicLevel // of log
	out    io.Writer       // for messages to the user who starts the server
	json   bool            // the log is JSON: write those messages to it
	member *etcdMember     // nil unless the command is 'zebu etcd'
}

// serve runs a server until it receives a signal.
func serve(ctx context.Context, l launch) error {
	defer func() { _ = l.log.Sync() }() // some lines may still be in memory
	for _, c := range l.cfg.Causes() {
		l.log.Warn("configuration: "+c.Message, zap.String("key", c.Keys()), zap.String("source", c.Sources()))
	}
	if ctx == nil {
		ctx = context.Background()
	}
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	var toggling sync.WaitGroup
	toggling.Go(func() { toggleDebug(ctx, l.level, l.log) })
	defer toggling.Wait()
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	if err := l.run(ctx); err != nil {
		return err
	}
	l.log.Info("stopped")
	return nil
}

// logAddresses prints how to connect to the server, and where its data is.
func (l launch) logAddresses(addr, etcd net.Addr) {
	if addr == nil {
		return // 'zebu etcd' logs its URLs when it is ready
	}
	c := l.cfg
	address, hint := connectString(c.Client.Addr.Host, addr), ""
	if !c.Client.Addr.IsSet() {
		address, hint = connectString(c.Client.SecureAddr.Host, addr), secureClientHint(c)
	}
	data := absolute(c.DataDir)
	if l.json {
		l.log.Info("serving", zap.String("address", address), zap.String("dataDir", data), zap.String("dataLogDir", absolute(c.DataLogDir)))
		if etcd != nil && l.member == nil {
			l.log.Info("serving the etcd API", zap.String("address", etcdEndpoint(c, etcd)))
		}
		return
	}
	fmt.Fprintf(l.out, "Serving ZooKeeper clients at %v, data in %s.\nConnect with: zebu cli --server %s\n",
		addr, data, address+hint)
	if etcd != nil {
		fmt.Fprintf(l.out, "Serving etcd clients at %v.\nConnect with: etcdctl --endpoints %s\n",
			etcd, etcdEndpoint(c, etcd)+etcdTLSFlags(c))
	}
	if c.File == "" {
		fmt.Fprintf(l.out,
			"Press Ctrl-C to stop. 'zebu server --help' explains how to use a zoo.cfg.\n")
	}
}

// exampleTLSFlags returns the flags that 'zebu cli' and etcdctl need for TLS, with placeholders.
func exampleTLSFlags(needCert bool) string {
	if needCert {
		return " --cacert CA_FILE --cert CERT_FILE --key KEY_FILE"
	}
	return " --cacert CA_FILE"
}

func etcdTLSFlags(c *conf.Config) string {
	if c.Etcd.CertFile == "" {
		return ""
	}
	return exampleTLSFlags(c.Etcd.TrustedCAFile != "" || c.Etcd.ClientCertAuth)
}

// secureClientHint returns the flags for secureClientPort. It adds a second command if the port
// and the key store can be read from zoo.cfg.
func secureClientHint(c *conf.Config) string {
	hint := exampleTLSFlags(c.SSL.ClientAuth == certs.Need)
	if c.Client.SecureAddr.Port != 0 && c.SourceOf("ssl.keyStore.location").Kind == conf.FromFile {
		hint += "\nOr, if the server's certificate is also valid for clients: zebu cli --config " +
			terminal.ShellWord(absolute(c.File))
	}
	return hint
}

// etcdEndpoint returns the URL for an etcd client on this machine.
func etcdEndpoint(c *conf.Config, addr net.Addr) string {
	endpoint := connectString(c.Etcd.Addr.Host, addr)
	if c.Etcd.CertFile != "" {
		return "https://" + endpoint
	}
	return endpoint
}

// connectString returns the address for a client on this machine: the configured host and the port
// that was opened.
func connectString(host string, addr net.Addr) string {
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	_, port, err := net.SplitHostPort(addr.String())
	if err != nil {
		return addr.String()
	}
	return net.JoinHostPort(host, port)
}

func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
