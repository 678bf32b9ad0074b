package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/admin"
	"zebu/conf"
	"zebu/internal/access/guard"
	"zebu/internal/security/certs"
	"zebu/internal/sys/sock"
	"zebu/status"
)

// openPorts opens the AdminServer and the Prometheus endpoint, if they are configured. If a port
// cannot be opened, the server logs a warning and runs without it, because serving clients is more
// important.
func (l launch) openPorts(
	report *status.Report, g *guard.Guard, console http.Handler,
) []*admin.Server {
	var open []*admin.Server
	c := l.cfg
	add := func(s *admin.Server, err error, setting string) {
		if err != nil {
			l.log.Warn("HTTP port failed; the server runs without it",
				zap.Error(sock.ListenError(err, setting)))
			return
		}
		open = append(open, s)
	}
	if c.Admin.Enabled {
		s, err := admin.New(admin.Options{
			Report: report, Log: l.log, Level: &l.level, Addr: c.Admin.Addr.String(), CommandURL: c.Admin.CommandURL,
			IdleTimeout: c.Admin.IdleTimeout, Pprof: c.Admin.Profiling, NoSnapshot: !c.Admin.Snapshot,
			NoRestore: !c.Admin.Restore, RateInterval: rateInterval(c.Admin.RateInterval),
			TempDir: filepath.Join(c.DataDir, "version-2"), Guard: g, Console: console,
		})
		if err == nil && adminUsesHTTPS(c) {
			err = l.useHTTPS(s, report, adminCerts(c), !c.Admin.ForceHTTPS)
		}
		if err == nil {
			l.reportOpenAdmin(report, g, s.Addr())
		}
		add(s, err, "admin.serverPort, or turn off the AdminServer with admin.enableServer=false")
	}
	metrics := admin.MetricsOptions{Report: report, Log: l.log, ExportJVM: c.Metrics.ExportJVM}
	if c.Metrics.Prometheus && c.Metrics.Addr.IsSet() {
		metrics.Addr = c.Metrics.Addr.String()
		s, err := admin.NewMetrics(metrics)
		add(s, err, "metricsProvider.httpPort")
	}
	if c.Metrics.Prometheus && c.Metrics.SecureAddr.IsSet() {
		metrics.Addr = c.Metrics.SecureAddr.String()
		s, err := admin.NewMetrics(metrics)
		if err == nil {
			err = l.useHTTPS(s, report, metricsCerts(c), false)
		}
		add(s, err, "metricsProvider.httpsPort")
	}
	return open
}

// useHTTPS gives an HTTP server its certificates. If they cannot be used, it closes the server.
func (l launch) useHTTPS(s *admin.Server, report *status.Report, o certs.Options, acceptPlain bool) error {
	source, err := certs.New(o, l.log)
	if err != nil {
		return errors.Join(fmt.Errorf("%s: %w", o.Link, err), s.Close())
	}
	report.TLS.Add(source)
	s.UseHTTPS(admin.HTTPS{
		Source: source, AcceptPlain: acceptPlain, PlainCount: report.Metrics.InsecureAdmin,
	})
	return nil
}

func adminUsesHTTPS(c *conf.Config) bool {
	return c.Admin.Enabled && (c.Admin.ForceHTTPS || c.Admin.PortUnification)
}

// adminCerts returns the AdminServer's certificates. As in ZooKeeper, they are those of the links
// between servers.
func adminCerts(c *conf.Config) certs.Options {
	o := c.QuorumSSL.Options("AdminServer", "ssl.quorum.", certs.Server)
	o.Keys["clientAuth"], o.ClientAuth = "admin.needClientAuth", certs.None
	if c.Admin.NeedClientAuth {
		o.ClientAuth = certs.Need
	}
	return o
}

func metricsCerts(c *conf.Config) certs.Options {
	o := c.Metrics.SSL.Options("metrics", "metricsProvider.ssl.", certs.Server)
	o.Keys["clientAuth"] = "metricsProvider.ssl.need.client.auth"
	return o
}

// rateInterval converts the configuration's value for no limit, 0, to that of package admin.
func rateInterval(d time.Duration) time.Duration {
	if d == 0 {
		return -1
	}
	return d
}

// runPorts serves the open ports until ctx ends.
func (l launch) runPorts(ctx context.Context, ports []*admin.Server) {
	var running sync.WaitGroup
	for _, p := range ports {
		running.Go(func() {
			if err := p.Run(ctx); err != nil {
				l.log.Error("HTTP port failed; the server runs without it", zap.Error(err))
			}
		})
	}
	running.Wait()
}
