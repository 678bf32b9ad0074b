package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"zebu/conf"
	"zebu/conf/etcdflags"
	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/memory"
	"zebu/internal/sys/sock"
	"zebu/mvcc"
	"zebu/server"
	"zebu/server/admin"
	"zebu/server/configcheck"
	"zebu/server/gateway"
	"zebu/server/httpaccess"
	"zebu/storage/etcdfile"
)

// etcdStopTimeout is how long pending requests of etcd clients may take when the server stops.
const etcdStopTimeout = 2 * time.Second

// etcdNode adapts a server for the gateway.
type etcdNode struct {
	*server.Server
	metrics func(io.Writer) error
}

var _ gateway.Node = (*etcdNode)(nil)

// OpenWatches implements [gateway.Node].
func (n *etcdNode) OpenWatches() gateway.Watches { return n.Server.OpenWatches() }

// Metrics implements [gateway.Node].
func (n *etcdNode) Metrics(w io.Writer) error {
	return errors.Join(n.metrics(w), n.WriteEtcdMetrics(w))
}

// etcdAPI has the open ports of the etcd API.
type etcdAPI struct {
	gateway *gateway.Server
	clients []etcdPort
	metrics []etcdPort
	log     *zap.Logger
}

// etcdPort is an open address for clients, peers or metrics.
type etcdPort struct {
	listener net.Listener
	secure   bool
	mixed    bool // it accepts both TLS and plain text, so it is not secure
}

func closeEtcdPorts(ports []etcdPort) {
	for _, p := range ports {
		_ = p.listener.Close()
	}
}

// newAuthKeeper returns the part of etcd's authentication that is not replicated. m may be nil.
func newAuthKeeper(c *conf.Config, m *EtcdMember, log *zap.Logger) (*etcdauth.Keeper, error) {
	o := etcdauth.Options{Tokens: c.Etcd.AuthToken, Log: log.Named("auth")}
	if m != nil {
		o.TokenTTL, o.Cost = m.flags.TokenTTL, m.flags.BcryptCost
	}
	k, err := etcdauth.New(o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", m.setting("etcd.authToken"), err)
	}
	return k, nil
}

// openEtcd opens the port of the etcd API, if it is configured.
func (d *Daemon) openEtcd(keeper *etcdauth.Keeper) (*etcdAPI, error) {
	c, s := &d.cfg.Etcd, d.server
	if !c.Addr.IsSet() {
		return nil, nil
	}
	flags := &etcdflags.Flags{}
	if d.member != nil {
		flags = d.member.flags
	}
	node := &etcdNode{s, admin.MetricsWriter(d.metricsOptions(""))}
	clients, err := d.listenEtcd()
	if err != nil {
		return nil, fmt.Errorf("etcd API: %w", err)
	}
	options := gateway.Options{
		Node:            node,
		TLS:             configcheck.EtcdTLS(d.cfg),
		ClientURLs:      s.EtcdURLs,
		Log:             d.log.Named("etcd"),
		Authenticator:   keeper.Authenticator(node),
		MaxRequestBytes: c.MaxRequest,
		MaxTxnOps:       c.MaxTxnOps,
		TLSPolicy:       c.TLSPolicy,
		CORS:            c.CORS,
		HostNames:       etcdHostNames(httpaccess.Names(d.cfg), flags),
		Limits:          s.Limits(),
		Admission:       s.Admission(),
		Traffic:         s.Traffic(),
		MaxUnread:       memory.Current().ForResponses(),
		Audit:           s.AuditLog(),
		JournalOptions: gateway.JournalOptions{
			Journal:   s.Journal(),
			SlowAfter: d.cfg.Log.SlowRequest,
			Explain:   s.ExplainEtcdCall,
		},
		SnapshotFile: func(v mvcc.View, send func(io.Reader, int64) error) error {
			return etcdfile.Send(v, d.cfg.DataDir, send)
		},
	}
	if d.member != nil {
		d.member.configure(s, &options)
		options.Routes = d.memberRoutes()
	} else {
		options.Routes, options.PermitReconfig = d.rosterRoute(), s.PermitReconfig
		s.SetEtcdURL(d.etcdURL(clients[0].listener.Addr()))
	}
	g, err := gateway.New(options)
	if err != nil {
		closeEtcdPorts(clients)
		return nil, fmt.Errorf("etcd API: %w", err)
	}
	if source := g.Certificates(); source != nil {
		s.Report().TLS.Add(source)
	}
	return &etcdAPI{g, clients, d.openEtcdMetrics(), d.log}, nil
}

// listenEtcd returns the open addresses for clients.
func (d *Daemon) listenEtcd() ([]etcdPort, error) {
	if d.member != nil {
		return d.member.listen()
	}
	ln, err := net.Listen("tcp", d.cfg.Etcd.Addr.String())
	if err != nil {
		return nil, sock.ListenError(err, "etcd.clientPort")
	}
	return []etcdPort{{listener: ln, secure: d.cfg.Etcd.CertFile != ""}}, nil
}

// openEtcdMetrics opens the addresses of etcd.listenMetricsUrls. If one cannot be opened, the
// server runs without it, as in openHTTPPorts.
func (d *Daemon) openEtcdMetrics() (open []etcdPort) {
	var urls []url.URL
	for _, u := range d.cfg.Etcd.MetricsURLs {
		scheme := "http"
		if u.TLS {
			scheme = "https"
		}
		urls = append(urls, url.URL{Scheme: scheme, Host: u.Addr})
	}
	if d.member != nil {
		urls = append(urls, d.member.flags.MetricsSockets...)
	}
	for _, u := range urls {
		p, err := listenURL(u, d.member.setting("etcd.listenMetricsUrls"))
		if err != nil {
			d.log.Warn("etcd metrics port failed; the server runs without it", zap.Error(err))
			continue
		}
		p.listener = sock.ReserveDescriptors(p.listener, d.log)
		open = append(open, p)
	}
	return open
}

// etcdURL returns the URL at which other machines reach the etcd API that listens at addr. The host
// is the configured one. If that stands for all addresses, it is the host by which the other
// servers know this one.
func (d *Daemon) etcdURL(addr net.Addr) string {
	host := d.cfg.Etcd.Addr.Host
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		m := d.cfg.Quorum.Self()
		if m == nil || len(m.Addrs) == 0 {
			return ""
		}
		host = m.Addrs[0].Host
	}
	scheme := "http"
	if d.cfg.Etcd.CertFile != "" {
		scheme = "https"
	}
	_, port, err := net.SplitHostPort(addr.String())
	if err != nil {
		return ""
	}
	return scheme + "://" + net.JoinHostPort(host, port)
}

func (a *etcdAPI) addr() net.Addr { return a.clients[0].listener.Addr() }

// run serves until ctx ends or the server has stopped. A server that stops by itself waits until
// nothing reads the etcd key space any more, so the API must not wait for it.
func (a *etcdAPI) run(ctx context.Context, serverStopped <-chan struct{}) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tasks.Go(func() {
		select {
		case <-ctx.Done():
		case <-serverStopped:
		}
		a.stop()
	})
	for _, p := range a.metrics {
		tasks.Go(func() {
			if err := a.gateway.ServeMetrics(p.listener, p.secure); err != nil {
				a.log.Error("etcd metrics port failed; the server runs without it", zap.Error(err))
			}
		})
	}
	var clients errgroup.Group
	for _, p := range a.clients {
		serve := a.gateway.ServePlain
		if p.mixed {
			serve = a.gateway.ServeBoth
		} else if p.secure {
			serve = a.gateway.Serve
		}
		clients.Go(func() error {
			defer a.stop() // a port that fails ends the others
			return serve(sock.ReserveDescriptors(p.listener, a.log))
		})
	}
	return clients.Wait()
}

// stop stops the gateway, and gives pending requests etcdStopTimeout to finish.
func (a *etcdAPI) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), etcdStopTimeout)
	defer cancel()
	a.gateway.Stop(ctx)
}
