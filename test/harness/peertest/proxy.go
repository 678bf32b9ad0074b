package peertest

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"zebu/internal/sys/sleep"
	"zebu/test/harness/tcpproxy"
)

// Proxy forwards connections to a server. Tests use it to cut connections and to delay the server's
// replies.
type Proxy struct {
	*tcpproxy.Proxy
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
}

// NewProxy starts a proxy for a server's address.
func NewProxy(t *testing.T, target string) *Proxy {
	t.Helper()
	p := &Proxy{Target: target}
	p.held = sync.NewCond(&p.mu)
	p.Proxy = tcpproxy.Start(t, p.serve)
	t.Cleanup(func() { p.Set(target, true) }) // releases the handlers whose data is delayed
	return p
}

// Set changes the server behind the proxy and ends the delay of [Proxy.HoldResponses]. If cut is
// true, it also closes all connections and refuses new ones.
func (p *Proxy) Set(target string, cut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Target, p.cut, p.hold = target, cut, false
	p.held.Broadcast()
	if cut {
		p.Disconnect()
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

func (p *Proxy) serve(ctx context.Context, client net.Conn) {
	p.mu.Lock()
	target, cut := p.Target, p.cut
	p.mu.Unlock()
	if cut {
		return
	}
	for {
		err := tcpproxy.Forward(ctx, toClient{p, client}, target)
		if err == nil || !p.WaitForTarget || !sleep.For(ctx, 20*time.Millisecond) {
			return
		}
	}
}
