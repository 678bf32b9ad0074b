package transport

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"

	"zebu/internal/sys/sock"
	"zebu/proto"
)

// Net configures how a server opens and accepts connections to and from its peers. The zero value
// is plain TCP without authentication.
type Net struct {
	// TLS encrypts the connections; nil means plain text. Authentication follows inside TLS.
	TLS *TLS
	// Auth is SASL authentication (quorum.auth.enableSasl); nil means none.
	Auth *Auth
	// WrapDialed and WrapAccepted add a layer below TLS to a new connection. They may be nil.
	// The connection already has a deadline when they are called. The connection that they return
	// must support later deadlines. If they fail, the connection is closed.
	WrapDialed, WrapAccepted func(net.Conn) (net.Conn, error)
	// DialContext replaces that of a [net.Dialer]. The address is a host and a port. A configured
	// host name is passed as it is, so it is resolved for each connection.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// Resolver, if it is set, keeps the last known addresses of the servers. A [Mesh] gives it
	// their names.
	Resolver *sock.Resolver
	// Listen, if it is set, returns the listener to use instead of the configured addresses.
	Listen    func() net.Listener
	KeepAlive bool // tcpKeepAlive
	Nagle     bool // leader.nodelay or follower.nodelay is false
	// MaxBackoff limits the delay between two attempts of a mesh to connect; 0 means 3 seconds.
	MaxBackoff time.Duration
	// Log receives a line for each connection that ends unexpectedly; nil means no log.
	Log *zap.Logger
}

func (n *Net) log() *zap.Logger {
	if n.Log == nil {
		return zap.NewNop()
	}
	return n.Log
}

// conn is a connection with a read buffer.
type conn struct {
	net.Conn
	br     *bufio.Reader
	since  time.Time // when the mesh started to use it
	server string    // election address of the other server, if it has opened the connection
	host   string    // that was dialed
	// helloHosts are the hosts in the hello, if the other server has opened the connection.
	helloHosts []string

	// The lock of the mesh guards these.
	heardAt    time.Time // when the last message arrived, or the mesh started to use it
	heartbeats bool      // the other side has sent or announced heartbeats on this connection
	suspect    bool      // the other side may belong to another ensemble; see foreign.go

	// Only the reader uses these; see foreign.go.
	confirmed      bool      // the other side belongs to this ensemble
	comparedAt     time.Time // when a comparison of addresses last failed to confirm it
	isAtOwnAddress bool      // it connects from the address of the member with its id
}

func newConn(c net.Conn) *conn { return &conn{Conn: c, br: bufio.NewReader(c)} }

// closeOnCancel closes c when ctx ends, which interrupts reads and writes. The caller calls stop to
// prevent that from then on. stop returns false if it is too late.
func closeOnCancel(ctx context.Context, c net.Conn) (stop func() bool) {
	return context.AfterFunc(ctx, func() { _ = c.Close() })
}

// handshake runs exchange on a connection that this server has opened. The exchange must end within
// the timeout, and before ctx does. If it fails, handshake closes the connection.
func handshake(
	ctx context.Context, c net.Conn, timeout time.Duration, exchange func() error,
) error {
	stop := closeOnCancel(ctx, c)
	err := c.SetDeadline(time.Now().Add(timeout))
	if err == nil {
		err = exchange()
	}
	if err == nil {
		err = c.SetDeadline(time.Time{})
	}
	interrupted := !stop()
	if interrupted && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = c.Close()
	}
	return err
}

// ErrRefused means that the peer's hosts answered, but no server was listening.
var ErrRefused = errors.New("connection refused")

// dialAny connects to all addresses of a server at once and returns the connection that is ready
// first. timeout limits the whole attempt, and its end remains the deadline of the connection.
func (n *Net) dialAny(
	ctx context.Context, id proto.ServerID, addrs []proto.HostPort, timeout time.Duration,
) (*conn, error) {
	if len(addrs) == 0 {
		return nil, errors.New("no address known")
	}
	deadline := time.Now().Add(timeout)
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	type result struct {
		c   *conn
		err error
	}
	results := make([]result, len(addrs))
	var all sync.WaitGroup
	for i, a := range addrs {
		all.Go(func() {
			c, err := n.dial(ctx, id, a, deadline)
			results[i] = result{c, err}
			if err == nil {
				cancel() // stops the other attempts
			}
		})
	}
	all.Wait()
	var first *conn
	var errs []error
	refused := true
	for _, r := range results {
		switch {
		case r.err != nil:
			errs = append(errs, r.err)
			refused = refused && sock.Is(r.err, syscall.ECONNREFUSED)
		case first == nil:
			first = r.c
		default:
			_ = r.c.Close()
		}
	}
	if first != nil {
		return first, nil
	}
	if refused {
		return nil, fmt.Errorf("%w: %w", ErrRefused, errors.Join(errs...))
	}
	return nil, errors.Join(errs...)
}

func (n *Net) dial(
	ctx context.Context, id proto.ServerID, a proto.HostPort, deadline time.Time,
) (*conn, error) {
	dial := n.DialContext
	if dial == nil {
		dial = n.Resolver.Dialer(&net.Dialer{KeepAlive: -1})
	}
	raw, err := dialRepeatedly(ctx, dial, a.String())
	if err != nil {
		return nil, err
	}
	if raw, err = n.prepare(ctx, raw, n.WrapDialed, deadline); err != nil {
		return nil, err
	}
	c, err := n.TLS.dialed(ctx, raw, id, a)
	if err != nil {
		return nil, err
	}
	c.host = a.Host
	return c, nil
}

// accept prepares a connection that a peer has opened. If that fails, the connection is closed.
func (n *Net) accept(ctx context.Context, raw net.Conn, deadline time.Time) (*conn, error) {
	raw, err := n.prepare(ctx, raw, n.WrapAccepted, deadline)
	if err != nil {
		return nil, err
	}
	stop := closeOnCancel(ctx, raw)
	defer stop()
	c, err := n.TLS.accepted(ctx, raw, deadline)
	if err != nil {
		_ = raw.Close()
	}
	return c, err
}

// prepare sets the options and the deadline of a new connection and wraps it.
func (n *Net) prepare(
	ctx context.Context, c net.Conn, wrap func(net.Conn) (net.Conn, error), deadline time.Time,
) (net.Conn, error) {
	if t, ok := c.(*net.TCPConn); ok {
		// Errors show when the connection is used.
		_ = t.SetKeepAlive(n.KeepAlive)
		_ = t.SetNoDelay(!n.Nagle)
	}
	if err := c.SetDeadline(deadline); err != nil {
		_ = c.Close()
		return nil, err
	}
	if wrap == nil {
		return c, nil
	}
	stop := closeOnCancel(ctx, c)
	w, err := wrap(c)
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("connection with %v: %w", c.RemoteAddr(), err)
	}
	if !stop() {
		_ = w.Close()
		return nil, context.Cause(ctx)
	}
	return w, nil
}

// isWildcard reports whether host stands for all addresses of a machine, so that it cannot be
// dialed.
func isWildcard(host string) bool {
	ip := net.ParseIP(host)
	return host == "" || (ip != nil && ip.IsUnspecified())
}
