package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
)

// clientPort is a port for clients. A server has one for plain text and one for TLS, and each of
// them can be closed.
type clientPort struct {
	s    *Server
	name string // in messages
	key  string // the configuration key that determines the port
	tls  bool   // clients must use TLS

	mu       sync.Mutex   // guards listener
	listener net.Listener // nil before the port is first opened
	moveMu   sync.Mutex   // held while the listener is replaced
	// wanted is the address of a new configuration that is not in use yet. The zero address closes
	// the port.
	wanted atomic.Pointer[proto.HostPort]
}

// newPorts creates the two client ports. They are still closed.
func newPorts(s *Server) (plain, secure *clientPort) {
	plain = &clientPort{s: s, name: "client port", key: "clientPort"}
	secure = &clientPort{s: s, name: "secure client port", key: "secureClientPort", tls: true}
	m := s.cfg.Quorum.Config.Member(s.cfg.Quorum.ServerID)
	if !s.cfg.Distributed() || m == nil {
		return plain, secure
	}
	line := fmt.Sprintf("server.%d", s.cfg.Quorum.ServerID)
	if m.Client.Port != 0 {
		plain.key = line
	}
	if m.SecureClient.Port != 0 {
		secure.key = line
	}
	return plain, secure
}

// openPorts opens the client ports of the configuration.
func (s *Server) openPorts() error {
	for _, p := range []struct {
		port *clientPort
		addr conf.HostPort
	}{{s.plain, s.cfg.Client.Addr}, {s.secure, s.cfg.Client.SecureAddr}} {
		if !p.addr.IsSet() {
			continue
		}
		ln, err := p.port.listen(context.Background(), p.addr)
		if err != nil {
			return errors.Join(err, s.plain.close())
		}
		p.port.listener = ln
	}
	return nil
}

// Addr returns the address of the client port. If only the port for TLS is open, it returns the
// address of that one. If neither is open, it returns nil.
func (s *Server) Addr() net.Addr {
	if a := s.plain.addr(); a != nil {
		return a
	}
	return s.secure.addr()
}

// SecureAddr returns the address of the client port for TLS, or nil if there is none.
func (s *Server) SecureAddr() net.Addr { return s.secure.addr() }

func (p *clientPort) addr() net.Addr {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listener == nil {
		return nil
	}
	return p.listener.Addr()
}

func (p *clientPort) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listener == nil {
		return nil
	}
	return p.listener.Close()
}

// run accepts clients if the port is open.
func (p *clientPort) run() {
	if p.listener != nil {
		ln := p.listener
		p.s.tasks.Go(func() { p.accept(ln) })
	}
}

// listen opens a listener. The address 0.0.0.0 includes IPv6, as in Java on machines that have
// IPv6.
func (p *clientPort) listen(ctx context.Context, addr conf.HostPort) (net.Listener, error) {
	if addr.Host == "0.0.0.0" {
		addr.Host = ""
	}
	var lc net.ListenConfig
	ln, err := lc.Listen(ctx, "tcp", addr.String())
	if err != nil {
		return nil, &PortError{fmt.Errorf("%s: %w", p.name, sock.ListenError(err, p.key))}
	}
	if backlog := p.s.cfg.Client.Backlog; backlog > 0 {
		err = setBacklog(ln, backlog)
	}
	if err != nil {
		ln.Close()
		return nil, &PortError{fmt.Errorf("%s: %w", p.name, err)}
	}
	return ln, nil
}

// moveTo changes the address after a reconfiguration. The zero address closes the port. moveTo does
// that in another goroutine, because it can take long to resolve a host name. Existing connections
// stay open.
func (p *clientPort) moveTo(addr proto.HostPort) {
	if p.s.cfg.Etcd.Member {
		return
	}
	p.wanted.Store(&addr)
	p.s.tasks.Go(func() {
		p.moveMu.Lock()
		defer p.moveMu.Unlock()
		last := p.wanted.Load()
		if last == nil {
			return
		}
		if *last == (proto.HostPort{}) {
			_ = p.close()
		} else {
			p.move(*last)
		}
		p.wanted.CompareAndSwap(last, nil)
	})
}

// move opens the port at another address. If the new address cannot be used, the server keeps the
// old one: a mistyped address must not make a server unreachable.
func (p *clientPort) move(addr proto.HostPort) {
	s := p.s
	if p.tls && s.tls == nil {
		s.log.Error("the secure client port of the new configuration stays closed: set " +
			"ssl.keyStore.location and restart this server")
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	s.tasks.Go(func() {
		select {
		case <-s.stopped:
			cancel()
		case <-ctx.Done():
		}
	})
	before, _ := p.addr().(*net.TCPAddr)
	same := before != nil && before.Port == addr.Port
	if same {
		// The new address may include the old one, so the old port must be closed first.
		_ = p.close()
	}
	ln, err := p.listen(ctx, conf.Address(addr.Host, addr.Port))
	if err != nil {
		s.log.Error("cannot open the client port of the new configuration", zap.Error(err))
		if !same {
			return
		}
		ln, err = p.listen(ctx, conf.Address(before.IP.String(), before.Port))
		if err != nil {
			s.log.Error("cannot open the previous client port again", zap.Error(err))
			return
		}
	} else if !same {
		_ = p.close()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if s.ending.Load() {
		ln.Close()
		return
	}
	p.listener = ln
	s.tasks.Go(func() { p.accept(ln) })
	s.log.Info("listening for clients", zap.Stringer("address", ln.Addr()), zap.Bool("TLS", p.tls))
}

func (p *clientPort) accept(ln net.Listener) {
	ln = sock.ReserveDescriptors(ln, p.s.log)
	for {
		nc, err := ln.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			p.s.log.Warn("cannot accept a connection", zap.Error(err))
			select { // probably too many open files; wait until some are closed
			case <-time.After(50 * time.Millisecond):
			case <-p.s.stopped:
				return
			}
			continue
		}
		p.startConn(nc)
	}
}

// startConn starts to serve a connection, or closes it if there are too many.
func (p *clientPort) startConn(nc net.Conn) {
	s := p.s
	if t, ok := nc.(*net.TCPConn); ok {
		_ = t.SetKeepAlive(s.cfg.Client.KeepAlive)
	}
	c := newConn(p, nc)
	if !s.addrs.acquire(c.origin()) {
		s.metrics.ConnectionRejected.Inc()
		s.log.Warn("connection refused: maxClientCnxns or maxCnxns reached", zap.Stringer("client", c.remote))
		nc.Close()
		return
	}
	s.connMu.Lock()
	defer s.connMu.Unlock()
	if s.ending.Load() {
		nc.Close()
		return
	}
	s.conns[c] = struct{}{}
	s.tasks.Go(c.serve)
}

// moveTo changes the address of the port for plain text.
func (s *Server) moveTo(addr proto.HostPort) { s.plain.moveTo(addr) }

// closePlainPort closes the port for plain text, because this server now has only one for TLS.
func (s *Server) closePlainPort() { s.plain.moveTo(proto.HostPort{}) }

// moveSecurePort changes the address of the port for TLS if a new configuration has another one. It
// closes the port if this server now has only one for plain text.
func (e *ensemble) moveSecurePort(c *quorum.Config) {
	m := c.Member(e.s.cfg.Quorum.ServerID)
	if m == nil || m.SecureClient == e.self.SecureClient {
		return
	}
	if none := (proto.HostPort{}); m.SecureClient != none || m.Client != none {
		e.s.secure.moveTo(m.SecureClient)
	}
}
