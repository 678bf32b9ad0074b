package memnet

import (
	"context"
	"net"
	"strconv"
	"sync"
	"syscall"
	"time"
)

const (
	firstPort = 20000 // above those of package freeport
	endPort   = 1 << 16
	backlog   = 256
)

// network implements sock.Network for all bubbles of the process.
type network struct {
	mu         sync.Mutex
	listeners  map[int]*listener
	roundTrips map[int]time.Duration // by port; see [ReportRoundTrip]
	nextPort   int
	dialed     int
}

// ServesCaller recognizes a bubble by its clock, which starts on 1 January 2000.
func (*network) ServesCaller() bool { return time.Now().UTC().Year() == 2000 }

func (n *network) reserve(count int) (first int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.nextPort+count > endPort {
		n.nextPort = firstPort
	}
	n.nextPort += count
	return n.nextPort - count
}

func loopback(port int) net.Addr { return &net.TCPAddr{IP: net.IP{127, 0, 0, 1}, Port: port} }

func portOf(address string) (int, error) {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(port)
}

func opError(op string, port int, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: loopback(port), Err: err}
}

func (n *network) Listen(address string) (net.Listener, error) {
	port, err := portOf(address)
	if err != nil {
		return nil, err
	}
	if port == 0 {
		port = n.reserve(1)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.listeners[port] != nil {
		return nil, opError("listen", port, syscall.EADDRINUSE)
	}
	n.listeners[port] = &listener{network: n, port: port, queue: make(chan *conn, backlog)}
	return n.listeners[port], nil
}

func (n *network) Dial(ctx context.Context, address string) (net.Conn, error) {
	port, err := portOf(address)
	if err != nil {
		return nil, err
	}
	select {
	case <-time.After(Latency):
	case <-ctx.Done():
		return nil, opError("dial", port, ctx.Err())
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[port]
	if l == nil || len(l.queue) == backlog {
		return nil, opError("dial", port, syscall.ECONNREFUSED)
	}
	n.dialed++
	roundTrip, isSet := n.roundTrips[port]
	if !isSet {
		roundTrip = 2 * Latency
	}
	client, server := newPair(1+n.dialed%(firstPort-1), port, roundTrip)
	l.conns = append(l.conns, server)
	l.queue <- server
	return client, nil
}

type listener struct {
	network *network
	port    int
	queue   chan *conn // not accepted yet
	conns   []*conn    // all so far; guarded by network.mu
}

func (l *listener) Addr() net.Addr { return loopback(l.port) }

func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.queue; ok {
		return c, nil
	}
	return nil, opError("accept", l.port, net.ErrClosed)
}

func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[l.port] != l {
		return opError("close", l.port, net.ErrClosed)
	}
	delete(l.network.listeners, l.port)
	close(l.queue)
	for c := range l.queue {
		c.reset()
	}
	return nil
}
