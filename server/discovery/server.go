package discovery

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"golang.org/x/net/netutil"

	"zebu/internal/sys/httpserver"
	"zebu/internal/sys/sock"
)

const (
	// maxDNSConns is the number of TCP connections for DNS. More wait until one ends, which an idle
	// one does after eight seconds.
	maxDNSConns = 1024
	// shutdownTimeout is how long the last answers may take when the server stops.
	shutdownTimeout = 2 * time.Second
)

// Options are the arguments of [Open].
type Options struct {
	Source Source
	Places []Place
	Log    *zap.Logger
	// DNS and HTTP are the addresses to listen on, as for net.Listen. If one is empty, there is no
	// such port.
	DNS, HTTP  string
	Datacenter string        // name of the datacenter in questions and answers
	NodeName   string        // name of this server in answers
	TTL        time.Duration // how long resolvers may keep an answer
}

// nameServer returns the address of the name server for the zone's records. It is not valid if the
// server listens on all addresses.
func (o *Options) nameServer() netip.Addr {
	a, err := netip.ParseAddrPort(o.DNS)
	if err != nil || a.Addr().IsUnspecified() {
		return netip.Addr{}
	}
	return a.Addr().Unmap()
}

// Server answers DNS and HTTP queries from a [Catalog].
type Server struct {
	o       Options
	catalog *Catalog
	updater *updater
	zone    *zone
	http    *handler

	stopping     chan struct{}
	httpListener net.Listener // nil without HTTP
	tcpListener  net.Listener // nil without DNS, like udpConn
	udpConn      net.PacketConn
}

// Open reads the tree and opens the ports. It answers questions only during [Server.Run].
func Open(o Options) (*Server, error) {
	c, u, err := newCatalog(o.Source, o.Places, o.Log)
	if err != nil {
		return nil, err
	}
	s := &Server{o: o, catalog: c, updater: u, stopping: make(chan struct{})}
	s.zone = &zone{c: c, o: &s.o}
	s.http = &handler{c: c, o: &s.o, stopping: s.stopping}
	if o.HTTP != "" {
		ln, err := net.Listen("tcp", o.HTTP)
		if err != nil {
			err = sock.ListenError(err, "discovery.httpPort")
			return nil, fmt.Errorf("discovery's HTTP port: %w", err)
		}
		s.httpListener = sock.ReserveDescriptorsOnly(ln, o.Log)
	}
	if o.DNS != "" {
		if err := s.openDNS(); err != nil {
			s.Close()
			err = sock.ListenError(err, "discovery.dnsPort")
			return nil, fmt.Errorf("discovery's DNS port: %w", err)
		}
	}
	return s, nil
}

// openDNS opens the same port for UDP and TCP. If the system chooses the port, it may be in use for
// the other protocol, so openDNS tries again.
func (s *Server) openDNS() error {
	for attempt := 0; ; attempt++ {
		ln, err := net.Listen("tcp", s.o.DNS)
		if err != nil {
			return err
		}
		s.udpConn, err = net.ListenPacket("udp", ln.Addr().String())
		if err == nil {
			s.tcpListener = netutil.LimitListener(sock.ReserveDescriptors(ln, s.o.Log), maxDNSConns)
			return nil
		}
		ln.Close()
		if _, port, _ := net.SplitHostPort(s.o.DNS); port != "0" || attempt == 10 {
			return err
		}
	}
}

// DNSAddr returns the address of the DNS port, or nil.
func (s *Server) DNSAddr() net.Addr {
	if s == nil || s.tcpListener == nil {
		return nil
	}
	return s.tcpListener.Addr()
}

// HTTPAddr returns the address of the HTTP port, or nil.
func (s *Server) HTTPAddr() net.Addr {
	if s == nil || s.httpListener == nil {
		return nil
	}
	return s.httpListener.Addr()
}

// Close closes the ports of a server that will not run.
func (s *Server) Close() {
	for _, c := range []interface{ Close() error }{s.httpListener, s.tcpListener, s.udpConn} {
		if c != nil {
			_ = c.Close()
		}
	}
}

// Run answers questions until ctx ends.
func (s *Server) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var group sync.WaitGroup
	failed := make(chan error, 3)
	start := func(serve func(context.Context) error) {
		group.Go(func() {
			if err := serve(ctx); err != nil {
				failed <- err
				cancel()
			}
		})
	}
	group.Go(func() { s.updater.run(ctx) })
	if s.httpListener != nil {
		start(s.serveHTTP)
	}
	if s.tcpListener != nil {
		start(func(ctx context.Context) error {
			return serveDNS(ctx, &dns.Server{Listener: s.tcpListener, Handler: s.zone})
		})
		start(func(ctx context.Context) error {
			return serveDNS(ctx, &dns.Server{
				PacketConn: s.udpConn,
				Handler:    s.zone,
				UDPSize:    dns.DefaultMsgSize,
			})
		})
	}
	group.Wait()
	close(failed)
	return <-failed
}

func (s *Server) serveHTTP(ctx context.Context) error {
	server := httpserver.New(s.http.mux(), cmp.Or(s.o.Log, zap.NewNop()), httpserver.Limits{
		HeaderTimeout:  10 * time.Second,
		IdleTimeout:    5 * time.Minute,
		MaxHeaderBytes: 64 << 10,
	})
	server.RegisterOnShutdown(func() { close(s.stopping) }) // ends the requests that wait
	if err := httpserver.Run(ctx, server, s.httpListener, shutdownTimeout); err != nil {
		return fmt.Errorf("discovery over HTTP: %w", err)
	}
	return nil
}

// serveDNS runs one of the two DNS servers until ctx ends.
func serveDNS(ctx context.Context, server *dns.Server) error {
	started := make(chan struct{})
	server.NotifyStartedFunc = func() { close(started) }
	ended := make(chan error, 1)
	go func() { ended <- server.ActivateAndServe() }()
	select {
	case err := <-ended:
		return fmt.Errorf("discovery over DNS: %w", err)
	case <-started:
	}
	select {
	case err := <-ended:
		return fmt.Errorf("discovery over DNS: %w", err)
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	_ = server.ShutdownContext(grace) // connections that are still open end with their timeouts
	return <-ended
}
