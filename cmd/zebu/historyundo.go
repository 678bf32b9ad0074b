package main

import (
	"context"
	"strings"

	"zebu/cmd/zebu/internal/connect"
	"zebu/cmd/zebu/internal/timeline"
	"zebu/internal/text/ui"
)

// undoFlags returns the flags with which 'zebu restore' reaches the named servers, or else the
// server of the directory. It returns nil if there is neither, because a guess could name another
// ensemble.
func (f *historyFlags) undoFlags(ctx context.Context, etcd bool) (flags []string) {
	o := f.servers.options
	o.Local = f.servers.config.sources()
	o.ReadVariables()
	if len(o.Servers) == 0 && !f.nameOwnServer(&o) {
		return nil
	}
	add := func(flag, value string) {
		if value != "" {
			flags = append(flags, flag, value)
		}
	}
	authFlag, identities := "--auth", o.Auth
	if etcd {
		to := etcdLocation(ctx, o)
		if to == "" {
			return nil
		}
		add("--to", to)
		authFlag, identities = "--etcd-user", []string{o.EtcdUser}
	} else {
		for _, server := range o.Servers {
			server, _ = connect.CutChroot(server) // --path is the whole path
			add("--server", server)
		}
		add("--config", o.Local.File)
	}
	for _, identity := range identities {
		if strings.HasPrefix(identity, "@") { // passwords are not printed
			add(authFlag, identity)
		}
	}
	add("--cacert", o.TLS.CACert)
	add("--cert", o.TLS.Cert)
	add("--key", o.TLS.Key)
	add("--client-configuration", o.Properties)
	return flags
}

// nameOwnServer adds the server of the directory to o, and reports whether it is known.
func (f *historyFlags) nameOwnServer(o *connect.Options) bool {
	if f.config != "" {
		o.Local.File = f.config
		return true
	}
	if c := connect.LocalServer(); c != nil && ui.AbsPath(c.DataDir) == ui.AbsPath(f.job.Dir) {
		o.Local.File = c.File
		return true
	}
	addr := timeline.RunningServer(f.job.Dir)
	o.Servers = []string{addr}
	return addr != ""
}

// etcdLocation returns the etcd API of the first server that has one, as --to takes it, or "".
func etcdLocation(ctx context.Context, o connect.Options) string {
	o.Only = true
	t, err := o.Target()
	if err != nil {
		return ""
	}
	for _, m := range t.Find(ctx) {
		if rest, ok := strings.CutPrefix(m.Etcd, "http"); ok {
			return "etcd" + rest
		}
	}
	return ""
}
