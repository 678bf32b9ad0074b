package transport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/internal/monitor/loglimit"
	"zebu/internal/sys/sleep"
	"zebu/internal/sys/sock"
	"zebu/proto"
)

const (
	bindDelay   = time.Second // between two tries to bind
	acceptDelay = 100 * time.Millisecond
)

// acceptor accepts connections on some addresses. It runs each handshake in its own goroutine.
type acceptor struct {
	net     *Net
	timeout time.Duration
	// handle does the handshake. It owns the connection, whose deadline is already set. It must
	// stop when ctx ends.
	handle func(ctx context.Context, c *conn)

	listeners  []net.Listener
	ctx        context.Context
	cancel     context.CancelFunc
	running    sync.WaitGroup
	warnings   loglimit.Limiter
	handshakes sock.Handshakes
}

// listen binds addrs or, if allIPs is set, their ports on all addresses of this host. It tries each
// address the given number of times, or without limit if tries is 0. It succeeds if it could bind
// at least one.
func listen(
	ctx context.Context, n *Net, addrs []proto.HostPort, allIPs bool,
	tries int, delay time.Duration,
) ([]net.Listener, error) {
	if n.Listen != nil {
		return []net.Listener{n.Listen()}, nil
	}
	var names []string
	for _, a := range addrs {
		if allIPs {
			a.Host = ""
		}
		if !slices.Contains(names, a.String()) {
			names = append(names, a.String())
		}
	}
	listeners := make([]net.Listener, len(names))
	errs := make([]error, len(names))
	var all sync.WaitGroup
	for i, name := range names {
		all.Go(func() { listeners[i], errs[i] = bind(ctx, n, name, tries, delay) })
	}
	all.Wait()
	bound := slices.DeleteFunc(listeners, func(l net.Listener) bool { return l == nil })
	if len(bound) == 0 || ctx.Err() != nil {
		for _, l := range bound {
			_ = l.Close()
		}
		return nil, errors.Join(append(errs, ctx.Err())...)
	}
	return bound, nil
}

func bind(
	ctx context.Context, n *Net, name string, tries int, delay time.Duration,
) (net.Listener, error) {
	config := net.ListenConfig{KeepAlive: -1}
	for try := 1; ; try++ {
		l, err := n.Resolver.Listen(ctx, &config, name)
		if err == nil {
			return l, nil
		}
		n.log().Error("cannot listen",
			zap.String("address", name), zap.Int("try", try), zap.Error(err))
		if try == tries {
			return nil, fmt.Errorf("listen on %s: %d attempts: %w", name, try, err)
		}
		if !sleep.For(ctx, delay) {
			return nil, err
		}
	}
}

// start accepts connections until close.
func (a *acceptor) start(listeners []net.Listener) {
	a.listeners = listeners
	a.warnings.Period = time.Minute
	a.ctx, a.cancel = context.WithCancel(context.Background())
	for _, l := range listeners {
		a.running.Go(func() { a.accept(l) })
	}
}

// close stops the listeners and the handshakes, and waits for them. It leaves alone the connections
// that handle has passed on.
func (a *acceptor) close() {
	a.cancel()
	for _, l := range a.listeners {
		_ = l.Close()
	}
	a.running.Wait()
}

func (a *acceptor) accept(l net.Listener) {
	for {
		c, err := l.Accept()
		if a.ctx.Err() != nil {
			if err == nil {
				_ = c.Close()
			}
			return
		}
		if err != nil {
			// The process may be out of file descriptors. Try again, because other connections will
			// be closed.
			a.net.log().Error("cannot accept a connection",
				zap.Stringer("address", l.Addr()), zap.Error(err))
			if !sleep.For(a.ctx, acceptDelay) {
				return
			}
			continue
		}
		if displaced := a.handshakes.Add(c); displaced != nil {
			a.warn(displaced, "connection closed: too many handshakes")
		}
		a.running.Go(func() {
			defer a.handshakes.Remove(c)
			a.handshake(c)
		})
	}
}

func (a *acceptor) handshake(raw net.Conn) {
	c, err := a.net.accept(a.ctx, raw, time.Now().Add(a.timeout))
	switch {
	case err == nil:
		a.handle(a.ctx, c)
	case errors.Is(err, net.ErrClosed): // a newer connection has displaced it, which is logged
	case !isLogged(err) && a.ctx.Err() == nil && !errors.Is(err, io.EOF):
		a.warn(raw, "handshake failed", zap.Error(err))
	}
}

// warn logs a message about a connection, at most once a minute for each source address.
func (a *acceptor) warn(c net.Conn, message string, fields ...zap.Field) {
	if _, ok := a.warnings.Allow(message+sock.Source(c), time.Now()); ok {
		a.net.log().Warn(message, append(fields, zap.Stringer("peer", c.RemoteAddr()))...)
	}
}
