package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"runtime/debug"
	"sync"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"zebu/admin"
	"zebu/auth"
	"zebu/etcdfile"
	"zebu/gateway"
	"zebu/internal/sys/buserror"
	"zebu/internal/sys/sock"
	"zebu/mvcc"
	"zebu/server"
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

// Read implements [gateway.Node].
func (n *etcdNode) Read(f func(*mvcc.Store)) { n.Server.Read(f) }

// Metrics implements [gateway.Node].
func (n *etcdNode) Metrics(w io.Writer) error { return n.metrics(w) }

// etcdAPI has the open ports of the etcd API. It is nil if the API is not configured.
type etcdAPI struct {
	server  *gateway.Server
	clients []etcdPort
	metrics []etcdPort
	log     *zap.Logger
}

// etcdPort is an open address for clients, peers or metrics.
type etcdPort struct {
	listener net.Listener
	secure   bool
}

func closeEtcdPorts(ports []etcdPort) {
	for _, p := range ports {
		_ = p.listener.Close()
	}
}

// newAuthKeeper returns the part of etcd's authentication that is not replicated.
func (l launch) newAuthKeeper() (*auth.Keeper, error) {
	o := auth.Options{Tokens: l.cfg.Etcd.AuthToken, Log: l.log.Named("auth")}
	if m := l.member; m != nil {
		o.TokenTTL, o.Cost = m.flags.TokenTTL, m.flags.BcryptCost
	}
	k, err := auth.New(o)
	if err != nil {
		return nil, fmt.Errorf("etcd.authToken: %w", err)
	}
	return k, nil
}

// openEtcd opens the port of the etcd API, if it is configured.
func (l launch) openEtcd(s *server.Server, keeper *auth.Keeper) (*etcdAPI, error) {
	c := &l.cfg.Etcd
	if !c.Addr.IsSet() {
		return nil, nil
	}
	node := &etcdNode{s, admin.MetricsWriter(admin.MetricsOptions{Report: s.Report(), Log: l.log, ExportJVM: l.cfg.Metrics.ExportJVM})}
	clients, err := l.listenEtcd()
	if err != nil {
		return nil, fmt.Errorf("etcd API: %w", err)
	}
	options := gateway.Options{
		Node: node, TLS: l.etcdTLS(), ClientURLs: s.EtcdURLs, Log: l.log.Named("etcd"), Authenticator: keeper.Authenticator(node), MaxRequestBytes: c.MaxRequest, MaxTxnOps: c.MaxTxnOps,
		TLSPolicy: c.TLSPolicy, CORS: c.CORS, MaxUnread: maxUnread(debug.SetMemoryLimit(-1)),
		Audit: s.AuditLog(),
		SnapshotFile: func(v mvcc.View, send func(io.Reader, int64) error) error {
			return etcdfile.Send(v, l.cfg.DataDir, nil, send)
		},
	}
	if l.member != nil {
		l.member.configure(s, &options)
	} else {
		s.SetEtcdURL(l.etcdURL(clients[0].listener.Addr()))
	}
	g, err := gateway.New(options)
	if err != nil {
		closeEtcdPorts(clients)
		return nil, fmt.Errorf("etcd API: %w", err)
	}
	if source := g.Certificates(); source != nil {
		s.Report().TLS.Add(source)
	}
	return &etcdAPI{g, clients, l.openEtcdMetrics(), l.log}, nil
}

// listenEtcd returns the open addresses for clients.
func (l launch) listenEtcd() ([]etcdPort, error) {
	if l.member != nil {
		return l.member.listen()
	}
	ln, err := net.Listen("tcp", l.cfg.Etcd.Addr.String())
	if err != nil {
		return nil, sock.ListenError(err, "etcd.clientPort")
	}
	return []etcdPort{{ln, l.cfg.Etcd.CertFile != ""}}, nil
}

// openEtcdMetrics opens the addresses of etcd.listenMetricsUrls. If one cannot be opened, the
// server runs without it, as in openPorts.
func (l launch) openEtcdMetrics() (open []etcdPort) {
	for _, u := range l.cfg.Etcd.MetricsURLs {
		ln, err := net.Listen("tcp", u.Addr)
		if err != nil {
			l.log.Warn("etcd metrics port failed; the server runs without it",
				zap.Error(sock.ListenError(err, "etcd.listenMetricsUrls")))
			continue
		}
		open = append(open, etcdPort{sock.ReserveDescriptors(ln, l.log), u.TLS})
	}
	return open
}

// The share of the memory that responses of the etcd API may use until clients have read them.
const (
	unreadShare = 4 // a quarter
	minUnread   = 16 << 20
)

// maxUnread returns the limit for unread responses. It depends on Go's memory limit, or on the
// memory of the machine if there is none.
func maxUnread(limit int64) int64 {
	if limit == math.MaxInt64 {
		total, err := memlimit.FromSystem()
		if err != nil {
			return gateway.DefaultMaxUnread
		}
		limit = int64(min(total, math.MaxInt64))
	}
	return max(minUnread, limit/unreadShare)
}

// etcdURL returns the URL at which other machines reach the etcd API that listens at addr. The host
// is the configured one. If that stands for all addresses, it is the host by which the other
// servers know this one.
func (l launch) etcdURL(addr net.Addr) string {
	host := l.cfg.Etcd.Addr.Host
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		m := l.cfg.Quorum.Config.Member(l.cfg.Quorum.ServerID)
		if m == nil || len(m.Addrs) == 0 {
			return ""
		}
		host = m.Addrs[0].Host
	}
	scheme := "http"
	if l.cfg.Etcd.CertFile != "" {
		scheme = "https"
	}
	_, port, err := net.SplitHostPort(addr.String())
	if err != nil {
		return ""
	}
	return scheme + "://" + net.JoinHostPort(host, port)
}

// etcdTLS returns nil if the port does not use TLS.
func (l launch) etcdTLS() *gateway.TLSOptions {
	c := &l.cfg.Etcd
	if c.CertFile == "" {
		return nil
	}
	return &gateway.TLSOptions{CertFile: c.CertFile, KeyFile: c.KeyFile, TrustedCAFile: c.TrustedCAFile, ClientCertAuth: c.ClientCertAuth}
}

// handleBusErrors makes the process exit with a one-line message on SIGBUS. That signal means that
// the disk cannot read or write a page of a mapped file. The storage of etcd keys reserves space
// for such pages, but other programs may use it up.
func (l launch) handleBusErrors() error {
	if !l.cfg.Etcd.Addr.IsSet() {
		return nil
	}
	return buserror.Exit(exitTxnLog, "zebu: cannot read or write the etcd keys in "+l.cfg.DataDir+
		": the disk is full or faulty. Free some space or check the disk, then start the server "+
		"again. No acknowledged write is lost: the transaction log has them all")
}

// checkEtcd checks the certificates of the etcd API before anything is opened.
func (l launch) checkEtcd() error {
	o := l.etcdTLS()
	if o == nil {
		return nil
	}
	if err := l.cfg.Etcd.TLSPolicy.CheckRevocation(nil); err != nil {
		return l.cfg.Fault("etcd.clientCrlFile", err.Error())
	}
	err := o.Check()
	var fault *gateway.TLSError
	if errors.As(err, &fault) {
		return l.cfg.Fault("etcd."+fault.File, fmt.Sprintf("expected %s: %v", fault.Want, fault.Err))
	}
	return err
}

func (a *etcdAPI) addr() net.Addr {
	if a == nil {
		return nil
	}
	return a.clients[0].listener.Addr()
}

// run serves until ctx ends.
func (a *etcdAPI) run(ctx context.Context) error {
	if a == nil {
		return nil
	}
	defer context.AfterFunc(ctx, a.stop)()
	var metrics sync.WaitGroup
	defer metrics.Wait()
	for _, p := range a.metrics {
		metrics.Go(func() {
			if err := a.server.ServeMetrics(p.listener, p.secure); err != nil {
				a.log.Error("etcd metrics port failed; the server runs without it", zap.Error(err))
			}
		})
	}
	var clients errgroup.Group
	for _, p := range a.clients {
		serve := a.server.ServePlain
		if p.secure {
			serve = a.server.Serve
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
	if a == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), etcdStopTimeout)
	defer cancel()
	a.server.Stop(ctx)
}
