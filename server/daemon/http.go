package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"runtime"
	"time"

	"go.uber.org/zap"

	"zebu/conf/samehost"
	"zebu/internal/client"
	"zebu/internal/security/certs"
	"zebu/internal/sys/sock"
	"zebu/server/admin"
	"zebu/server/configcheck"
	"zebu/server/console"
	"zebu/server/httpaccess"
	"zebu/storage/filenames"
)

const httpPortFailed = "HTTP port failed; the server runs without it"

// openHTTPPorts opens the AdminServer and the Prometheus endpoint, if they are configured. If a
// port cannot be opened, the server logs a warning and runs without it, because serving clients is
// more important.
func (d *Daemon) openHTTPPorts(level *zap.AtomicLevel) {
	add := func(s *admin.Server, err error, setting string) {
		if err != nil {
			d.log.Warn(httpPortFailed, zap.Error(sock.ListenError(err, setting)))
			return
		}
		d.httpPorts = append(d.httpPorts, s)
	}
	c := d.cfg
	if c.Admin.Profiling {
		sampleContention()
	}
	if c.Admin.Enabled {
		s, err := d.openAdmin(level)
		add(s, err, "admin.serverPort, or turn off the AdminServer with admin.enableServer=false")
	}
	if c.Metrics.Prometheus && c.Metrics.Addr.IsSet() {
		s, err := admin.NewMetrics(d.metricsOptions(c.Metrics.Addr.String()))
		add(s, err, "metricsProvider.httpPort")
	}
	if c.Metrics.Prometheus && c.Metrics.SecureAddr.IsSet() {
		s, err := admin.NewMetrics(d.metricsOptions(c.Metrics.SecureAddr.String()))
		if err == nil {
			err = d.useHTTPS(s, configcheck.MetricsCerts(c), false)
		}
		add(s, err, "metricsProvider.httpsPort")
	}
}

// sampleContention fills the mutex and block profiles of the process. It samples one in 100
// contended locks, and on average one wait per millisecond of blocking.
func sampleContention() {
	runtime.SetMutexProfileFraction(100)
	runtime.SetBlockProfileRate(int(time.Millisecond))
}

// adminOptions returns the options that the AdminServer and the local sockets share.
func (d *Daemon) adminOptions(level *zap.AtomicLevel) admin.Options {
	c := &d.cfg.Admin
	return admin.Options{
		Node:         d.server,
		Report:       d.server.Report(),
		Log:          d.log,
		Level:        level,
		Pprof:        c.Profiling,
		ExportJVM:    d.cfg.Metrics.ExportJVM,
		NoSnapshot:   !c.Snapshot,
		NoRestore:    !c.Restore,
		RateInterval: rateInterval(c.RateInterval),
		TempDir:      filenames.Dir(d.cfg.DataDir),
		Guard:        d.newGuard(),
	}
}

func (d *Daemon) openAdmin(level *zap.AtomicLevel) (*admin.Server, error) {
	c, o := &d.cfg.Admin, d.adminOptions(level)
	o.Addr, o.CommandURL, o.IdleTimeout = c.Addr.String(), c.CommandURL, c.IdleTimeout
	o.Console = d.newConsole(o.Guard)
	s, err := admin.New(o)
	if err != nil {
		return nil, err
	}
	if configcheck.AdminUsesHTTPS(d.cfg) {
		if err := d.useHTTPS(s, configcheck.AdminCerts(d.cfg), !c.ForceHTTPS); err != nil {
			return nil, err
		}
	}
	d.adminAddr = s.Addr()
	return s, nil
}

// rateInterval converts the configuration's value for no limit, 0, to that of package admin.
func rateInterval(d time.Duration) time.Duration {
	if d == 0 {
		return -1
	}
	return d
}

// newConsole returns the handler of the console, which the AdminServer serves.
func (d *Daemon) newConsole(g *httpaccess.Guard) http.Handler {
	o := console.Options{
		Server: d.server,
		Config: d.cfg,
		Log:    d.log,
		Guard:  g,
		Dial:   client.DialPlain,
	}
	if d.cfg.Client.SecureAddr.IsSet() {
		o.Dial = samehost.Dialer(d.cfg)
	}
	if d.etcd != nil {
		o.Etcd = d.etcd.gateway.LocalConn()
	}
	return console.New(o)
}

func (d *Daemon) metricsOptions(addr string) admin.MetricsOptions {
	return admin.MetricsOptions{
		Report:    d.server.Report(),
		Log:       d.log,
		Addr:      addr,
		ExportJVM: d.cfg.Metrics.ExportJVM,
	}
}

// useHTTPS gives an HTTP server its certificates. If they cannot be used, it closes the server.
func (d *Daemon) useHTTPS(s *admin.Server, o certs.Options, acceptPlain bool) error {
	source, err := certs.New(o, d.log)
	if err != nil {
		return errors.Join(fmt.Errorf("%s: %w", o.Link, err), s.Close())
	}
	report := d.server.Report()
	report.TLS.Add(source)
	s.UseHTTPS(admin.HTTPS{
		Source:      source,
		AcceptPlain: acceptPlain,
		PlainCount:  report.Metrics.InsecureAdmin,
	})
	return nil
}

// runHTTPPort serves a port until ctx ends.
func (d *Daemon) runHTTPPort(ctx context.Context, port *admin.Server) {
	if err := port.Run(ctx); err != nil {
		d.log.Error(httpPortFailed, zap.Error(err))
	}
}
