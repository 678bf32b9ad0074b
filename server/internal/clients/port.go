package clients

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
	"zebu/internal/monitor/journal"
	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/server/internal/env"
)

// port is a port for clients. A server has one for plain text and one for TLS, and each of
// them can be closed.
type port struct {
	env   *env.Env
	serve func(*port, net.Conn) // is called for each new connection
	name  string                // is used in messages
	key   string                // the configuration key that determines the port
	tls   bool                  // clients must use TLS

	mu       sync.Mutex   // guards listener
	listener net.Listener // nil before the port is first opened
	moveMu   sync.Mutex   // held while the listener is replaced
	// wanted is the address of a new configuration that is not in use yet. The zero address closes
	// the port.
	wanted atomic.Pointer[proto.HostPort]
}

// newPorts creates the two client ports. They are still closed.
func newPorts(e *env.Env, serve func(*port, net.Conn)) (plain, secure *port) {
	plain = &port{env: e, serve: serve, name: "client port", key: "clientPort"}
	secure = &port{env: e, serve: serve, name: "secure client port", key: "secureClientPort"}
	secure.tls = true
	q := &e.Config.Quorum
	m := q.Self()
	if !e.Config.Distributed() || m == nil {
		return plain, secure
	}
	line := fmt.Sprintf("server.%d", q.ServerID)
	if m.Client.Port != 0 {
		plain.key = line
	}
	if m.SecureClient.Port != 0 {
		secure.key = line
	}
	return plain, secure
}

// open opens the port at the start, if addr is set.
func (p *port) open(addr conf.HostPort) (err error) {
	if addr.IsSet() {
		p.listener, err = p.listen(context.Background(), addr)
	}
	return err
}

func (p *port) addr() net.Addr {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listener == nil {
		return nil
	}
	return p.listener.Addr()
}

func (p *port) close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.listener == nil {
		return nil
	}
	return p.listener.Close()
}

// run accepts clients if the port is open.
func (p *port) run() {
	if p.listener != nil {
		ln := p.listener
		p.env.Go(func() { p.accept(ln) })
	}
}

// listen opens a listener. The address 0.0.0.0 includes IPv6, as in Java on machines that have
// IPv6.
func (p *port) listen(ctx context.Context, addr conf.HostPort) (net.Listener, error) {
	if addr.Host == "0.0.0.0" {
		addr.Host = ""
	}
	ln, err := sock.Listen(ctx, new(net.ListenConfig), addr.String())
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.name, sock.ListenError(err, p.key))
	}
	if backlog := p.env.Config.Client.Backlog; backlog > 0 {
		err = setBacklog(ln, backlog)
	}
	if err != nil {
		ln.Close()
		return nil, fmt.Errorf("%s: %w", p.name, err)
	}
	return ln, nil
}

// moveTo changes the address after a reconfiguration. The zero address closes the port. moveTo does
// that in another goroutine, because it can take long to resolve a host name. Existing connections
// stay open.
func (p *port) moveTo(addr proto.HostPort) {
	if p.env.Config.Etcd.Member {
		return
	}
	p.wanted.Store(&addr)
	p.env.Go(func() {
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
func (p *port) move(addr proto.HostPort) {
	if p.tls && !p.env.Config.ClientTLS() {
		p.env.Log.Error("the secure client port of the new configuration stays closed: set " +
			"ssl.keyStore.location and restart this server")
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	p.env.Go(func() {
		select {
		case <-p.env.Stopped():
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
		p.env.Log.Error("cannot open the client port of the new configuration", zap.Error(err))
		if !same {
			return
		}
		ln, err = p.listen(ctx, conf.Address(before.IP.String(), before.Port))
		if err != nil {
			p.env.Log.Error("cannot open the previous client port again", zap.Error(err))
			return
		}
	} else if !same {
		_ = p.close()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.env.Stopping() {
		ln.Close()
		return
	}
	p.listener = ln
	p.env.Go(func() { p.accept(ln) })
	p.env.Log.Info("listening for clients", zap.Stringer("address", ln.Addr()),
		zap.Bool("TLS", p.tls))
}

func (p *port) accept(ln net.Listener) {
	ln = sock.ReserveDescriptorsFunc(ln, p.env.Log, func(client net.Addr) {
		p.env.Journal.RecordRepeated(journal.Refused, client.String(), string(errDescriptors),
			func() journal.Event { return describeRefused(client, nil, errDescriptors) })
	})
	for {
		nc, err := ln.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return
			}
			p.env.Log.Warn("cannot accept a connection", zap.Error(err))
			select { // probably too many open files; wait until some are closed
			case <-time.After(50 * time.Millisecond):
			case <-p.env.Stopped():
				return
			}
			continue
		}
		p.serve(p, nc)
	}
}
