package etcdrobustness

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// network connects the servers through proxies. If a connection is cut, data is held back until the
// cut ends, as TCP does with lost packets.
type network struct {
	mu     sync.Mutex
	off    int // the disconnected server, or 0
	how    cut
	healed chan struct{} // closed when the cut ends
}

// cut is the direction in which a server is disconnected.
type cut int

const (
	both     cut = iota
	inbound      // it receives nothing
	outbound     // it sends nothing
)

// cut disconnects a server from the others.
func (n *network) cut(id int, how cut) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.off, n.how, n.healed = id, how, make(chan struct{})
}

func (n *network) heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.off = 0
	close(n.healed)
}

// awaitConnected waits until data may pass from one server to another.
func (n *network) awaitConnected(from, to int) {
	n.mu.Lock()
	healed := n.healed
	cut := (n.off == from && n.how != inbound) || (n.off == to && n.how != outbound)
	n.mu.Unlock()
	if cut {
		<-healed
	}
}

// startProxy starts a proxy from one server to a port of another, and returns its port.
func (n *network) startProxy(t *testing.T, from, to, port int) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go n.forward(t.Context(), client, from, to, port)
		}
	}()
	return l.Addr().(*net.TCPAddr).Port
}

func (n *network) forward(ctx context.Context, client net.Conn, from, to, port int) {
	defer client.Close()
	n.awaitConnected(from, to)
	n.awaitConnected(to, from)
	server, err := dial(ctx, port)
	if err != nil {
		return
	}
	defer server.Close()
	var ends sync.WaitGroup
	pass := func(src, dst net.Conn, from, to int) {
		// When one side closes the connection, close both.
		_, _ = io.Copy(dst, delayedConn{src, func() { n.awaitConnected(from, to) }})
		client.Close()
		server.Close()
	}
	ends.Go(func() { pass(client, server, from, to) })
	ends.Go(func() { pass(server, client, to, from) })
	ends.Wait()
}

// dial connects to a port. It retries for a tenth of a second, because a new leader may not listen
// yet.
func dial(ctx context.Context, port int) (server net.Conn, err error) {
	again := time.NewTicker(5 * time.Millisecond)
	defer again.Stop()
	var dialer net.Dialer
	for range 20 {
		if server, err = dialer.DialContext(ctx, "tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			return server, nil
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return nil, err
}

// delayedConn is a connection whose data is held back while the connection is cut.
type delayedConn struct {
	net.Conn
	awaitConnected func()
}

func (c delayedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.awaitConnected()
	return n, err
}
