package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	etcdversion "go.etcd.io/etcd/api/v3/version"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"zebu/conf"
	"zebu/internal/etcd/etcdflags"
	"zebu/internal/etcd/etcdmember"
	"zebu/internal/etcd/peerport"
	"zebu/internal/security/etcdtls"
)

func newEtcdCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "etcd [flags]",
		Short: "Run a server with etcd's flags",
		Long: `Run a server with the flags, ETCD_* variables or --config-file of etcd 3.6. A link to
zebu with the name etcd does the same.

The server keeps its files in DATA-DIR/zebu. If DATA-DIR has the data of a single etcd
member, the first start imports it. etcd's files are never changed. There is no port
for ZooKeeper clients unless --zookeeper-config sets one. The exit codes are those of
'zebu server'.

These flags have an effect. For etcd's other flags, a warning says why they have none.

` + etcdflags.Help(),
		Example: `  zebu etcd
  zebu etcd --config-file /etc/etcd/etcd.yaml
  zebu etcd --name a --data-dir /var/lib/etcd \
    --listen-client-urls http://10.0.0.1:2379 --listen-peer-urls http://10.0.0.1:2380 \
    --initial-cluster a=http://10.0.0.1:2380,b=http://10.0.0.2:2380,c=http://10.0.0.3:2380`,
		DisableFlagParsing: true, // etcd also accepts long flags with one dash
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := etcdflags.Parse(args, os.Environ())
			switch {
			case errors.Is(err, flag.ErrHelp):
				return cmd.Help()
			case err != nil:
				return &exitError{exitInvalid, usageError{cmd, err}}
			case f.PrintVersion:
				_, err := fmt.Fprintf(cmd.OutOrStdout(),
					"etcd Version: %s\nzebu Version: %s\nGo Version: %s\nGo OS/Arch: %s/%s\n",
					etcdversion.Version, version, runtime.Version(), runtime.GOOS, runtime.GOARCH)
				return err
			}
			return runEtcd(cmd.Context(), f)
		},
	}
}

// commandLine returns the arguments for the root command. Under the name etcd, the program runs the
// command with that name.
func commandLine(args []string) []string {
	if strings.TrimSuffix(filepath.Base(args[0]), ".exe") == "etcd" {
		return append([]string{"etcd"}, args[1:]...)
	}
	return args[1:]
}

// runEtcd checks the configuration before it imports or creates any data, and runs the server.
func runEtcd(ctx context.Context, f *etcdflags.Flags) error {
	l := launch{member: &etcdMember{flags: f}, out: os.Stdout, json: true}
	var err error
	if l.log, l.level, err = openEtcdLog(f); err != nil {
		return &exitError{exitInvalid, err}
	}
	f.Server.DataDir = etcdmember.Dir(f.DataDir)
	if err := createSelfSigned(f); err != nil {
		return &exitError{exitDataDir, err}
	}
	if err := l.checkEtcdFlags(); err != nil {
		return &exitError{exitInvalid, configError{err}}
	}
	m := l.member
	if m.Member, err = etcdmember.Open(ctx, f, m.tls, l.log); err != nil {
		return &exitError{exitDataDir, err}
	}
	m.port, l.cfg = peerport.New(m.ClusterID(), m.tls, l.log), m.Config
	for _, w := range f.Warnings {
		l.cfg.Warn(w)
	}
	if err = serve(ctx, l); errors.Is(err, etcdmember.ErrRemoved) {
		l.log.Warn(err.Error())
		return nil // as in etcd
	}
	return err
}

// checkEtcdFlags checks the values and files that the flags name, and loads the peer certificates.
func (l launch) checkEtcdFlags() (err error) {
	f := l.member.flags
	if l.cfg, err = conf.LoadEtcdMember(f.Server); err != nil {
		return err
	}
	if _, err := l.newAuthKeeper(); err != nil {
		return err
	}
	if err := l.checkEtcd(); err != nil || f.PeerTLS == nil {
		return err
	}
	f.PeerTLS.Policy.Protocol = l.cfg.Etcd.TLSPolicy.Protocol
	l.member.tls, err = peerport.NewTLS(*f.PeerTLS, l.log)
	return err
}

// createSelfSigned creates the certificates of --auto-tls and --peer-auto-tls, and adds them to f.
func createSelfSigned(f *etcdflags.Flags) (err error) {
	dir := filepath.Join(f.Server.DataDir, "fixtures")
	if f.AutoTLS {
		urls := slices.Concat(f.ListenClient, f.ListenHTTP, f.AdvertiseClient)
		cert, key, err := etcdtls.SelfSigned(filepath.Join(dir, "client"), urls, f.SelfSignedYears)
		if err != nil {
			return err
		}
		f.Server.Settings["etcd.certFile"] = conf.Setting{Value: cert}
		f.Server.Settings["etcd.keyFile"] = conf.Setting{Value: key}
	}
	if p := f.PeerTLS; p != nil && p.SelfSigned {
		dir = filepath.Join(dir, "peer")
		p.CertFile, p.KeyFile, err = etcdtls.SelfSigned(dir, f.AdvertisePeer, f.SelfSignedYears)
	}
	return err
}

// openEtcdLog returns the logger of the flags --log-*. Its files stay open until the process ends.
func openEtcdLog(f *etcdflags.Flags) (*zap.Logger, zap.AtomicLevel, error) {
	level, err := zap.ParseAtomicLevel(f.LogLevel)
	if err != nil {
		return nil, level, fmt.Errorf("--log-level: %w", err)
	}
	encoder, err := logEncoder(f.LogFormat)
	if err != nil {
		return nil, level, err
	}
	if f.LogFormat == "json" { // with etcd's keys: level, ts, caller and msg
		c := zap.NewProductionEncoderConfig()
		c.EncodeTime = zapcore.TimeEncoderOfLayout("2006-01-02T15:04:05.000000Z0700")
		encoder = zapcore.NewJSONEncoder(c)
	}
	var outputs []string
	for _, name := range f.LogOutputs {
		if name == "default" || name == "systemd/journal" {
			name = "stderr"
		}
		outputs = append(outputs, name)
	}
	out, _, err := zap.Open(outputs...)
	if err != nil {
		return nil, level, fmt.Errorf("--log-outputs: %w", err)
	}
	return newLog(encoder, out, level, zap.AddCaller()), level, nil
}
