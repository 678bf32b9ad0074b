// Package tcpproxy is the TCP proxy of tests. It accepts connections, copies their data and ends
// them. A test adds what is special to it, such as TLS, a delay or a look at each request.
package tcpproxy

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"
)

// Handler serves the connection of a client. When ctx ends, the proxy has closed that connection,
// and the handler must return.
type Handler func(ctx context.Context, client net.Conn)

// Proxy listens on a free port of 127.0.0.1.
type Proxy struct {
	listener net.Listener

	mu      sync.Mutex
	clients map[net.Conn]context.CancelFunc
}

// Start starts a proxy that calls serve in a goroutine for each connection. The end of the test
// closes all connections, and waits for their handlers.
func Start(tb testing.TB, serve Handler) *Proxy {
	tb.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		tb.Fatal(err)
	}
	p := &Proxy{listener: listener, clients: map[net.Conn]context.CancelFunc{}}
	var accepting, serving sync.WaitGroup
	accepting.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			ctx := p.add(client)
			serving.Go(func() {
				defer p.remove(client)
				serve(ctx, client)
			})
		}
	})
	tb.Cleanup(func() {
		listener.Close()
		accepting.Wait()
		p.Disconnect()
		serving.Wait()
	})
	return p
}

func (p *Proxy) add(client net.Conn) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clients[client] = cancel
	return ctx
}

func (p *Proxy) remove(client net.Conn) {
	p.mu.Lock()
	defer p.mu.Unlock()
	client.Close()
	p.clients[client]()
	delete(p.clients, client)
}

// Addr returns the address of the proxy.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Port returns the port of the proxy.
func (p *Proxy) Port() int { return p.listener.Addr().(*net.TCPAddr).Port }

// Disconnect closes the connections of all clients. The proxy goes on accepting new ones.
func (p *Proxy) Disconnect() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for client, cancel := range p.clients {
		client.Close()
		cancel()
	}
}

// Forward connects to target, and copies data in both directions until one side closes its
// connection or ctx ends. Then it closes both. Only a failure to connect is an error, and leaves
// the client's connection open.
func Forward(ctx context.Context, client net.Conn, target string) error {
	server, err := new(net.Dialer).DialContext(ctx, "tcp", target)
	if err != nil {
		return err
	}
	closeBoth := func() {
		server.Close()
		client.Close()
	}
	defer context.AfterFunc(ctx, closeBoth)()
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // an error means that one side has closed its connection
		closeBoth()
	}
	var back sync.WaitGroup
	back.Go(func() { pass(client, server) })
	pass(server, client)
	back.Wait()
	return nil
}
