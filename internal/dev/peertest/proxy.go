package peertest

import (
	"io"
	"net"
	"sync"
	"testing"
	"time"
)

// Proxy forwards connections to a server. Tests use it to cut connections and to delay the server's
// replies.
type Proxy struct {
	ln net.Listener
	// Closed is for tests, to record that the client has closed its session. The proxy ignores it.
	Closed bool

	mu     sync.Mutex
	Target string
	cut    bool
	held   *sync.Cond // on mu
	hold   bool       // delay data from the server
	// WaitForTarget keeps clients waiting while the server does not listen, instead of closing
	// their connections.
	WaitForTarget bool
	conns         map[net.Conn]bool
	wg            sync.WaitGroup
}

// NewProxy starts a proxy for a server's address.
func NewProxy(t *testing.T, target string) *Proxy {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &Proxy{ln: ln, Target: target, conns: map[net.Conn]bool{}}
	p.held = sync.NewCond(&p.mu)
	p.wg.Go(p.accept)
	t.Cleanup(func() {
		ln.Close()
		p.Set(target, true)
		p.wg.Wait()
	})
	return p
}

// Addr returns the address of the proxy.
func (p *Proxy) Addr() string { return p.ln.Addr().String() }

// Port returns the port of the proxy.
func (p *Proxy) Port() int { return p.ln.Addr().(*net.TCPAddr).Port }

// Set changes the server behind the proxy and ends the delay of [Proxy.HoldResponses]. If cut is
// true, it also closes all connections and refuses new ones.
func (p *Proxy) Set(target string, cut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Target, p.cut, p.hold = target, cut, false
	p.held.Broadcast()
	if cut {
		for c := range p.conns {
			c.Close()
		}
	}
}

// HoldResponses delays all data from the server until the next call of [Proxy.Set].
func (p *Proxy) HoldResponses() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.hold = true
}

// toClient is the connection to a client. Writes to it wait while replies are delayed.
type toClient struct {
	p *Proxy
	net.Conn
}

func (c toClient) Write(b []byte) (int, error) {
	c.p.mu.Lock()
	for c.p.hold {
		c.p.held.Wait()
	}
	cut := c.p.cut
	c.p.mu.Unlock()
	if cut {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

// IsCut reports whether the proxy refuses connections.
func (p *Proxy) IsCut() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cut
}

func (p *Proxy) accept() {
	for {
		c, err := p.ln.Accept()
		if err != nil {
			return
		}
		p.wg.Go(func() { p.serve(c) })
	}
}

func (p *Proxy) serve(client net.Conn) {
	defer client.Close()
	p.mu.Lock()
	target, cut := p.Target, p.cut
	p.mu.Unlock()
	if cut {
		return
	}
	server, err := net.Dial("tcp", target)
	for err != nil && p.WaitForTarget && !p.IsCut() {
		<-time.After(20 * time.Millisecond)
		server, err = net.Dial("tcp", target)
	}
	if err != nil {
		return
	}
	defer server.Close()
	p.mu.Lock()
	if p.cut {
		p.mu.Unlock()
		return
	}
	p.conns[client], p.conns[server] = true, true
	p.mu.Unlock()
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = io.Copy(server, client) // ends when either side closes; the error does not matter
		server.Close()
		client.Close()
	}()
	_, _ = io.Copy(toClient{p, client}, server)
	server.Close()
	client.Close()
	<-done
	p.mu.Lock()
	delete(p.conns, client)
	delete(p.conns, server)
	p.mu.Unlock()
}
