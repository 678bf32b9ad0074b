package sock

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// nextAddrDelay is how long an attempt to connect may hang before the next address is tried too.
const nextAddrDelay = 300 * time.Millisecond

// Listen is [net.ListenConfig.Listen] for TCP, with the addresses that r keeps.
func (r *Resolver) Listen(
	ctx context.Context, config *net.ListenConfig, address string,
) (net.Listener, error) {
	host, port, _ := net.SplitHostPort(address) // config reports a malformed address
	addrs, _, err := r.resolve(ctx, host)
	if err != nil {
		return nil, err
	}
	if len(addrs) > 0 {
		preferred := max(0, slices.IndexFunc(addrs, netip.Addr.Is4)) // as in package net
		address = net.JoinHostPort(addrs[preferred].String(), port)
	}
	return Listen(ctx, config, address)
}

// DialFunc is the type of [net.Dialer.DialContext].
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer returns [net.Dialer.DialContext] of d, with the addresses that r keeps. While a name does
// not resolve, it tries the host's source last, after the [Guard] has verified it.
func (r *Resolver) Dialer(d *net.Dialer) DialFunc { return r.dialer(d, false, nil) }

// VerifyingDialer is like Dialer, for connections that must not reach another host. It uses a last
// known address only after the [Guard] has verified it. Otherwise it depends on a lookup.
func (r *Resolver) VerifyingDialer(d *net.Dialer) DialFunc { return r.dialer(d, true, nil) }

// IdentifyingDialer is like Dialer, for a caller that can tell a host from all others. So the
// source comes first while the name does not resolve, and last while DNS may have an old address.
func (r *Resolver) IdentifyingDialer(d *net.Dialer, identify VerifyFunc) DialFunc {
	return r.dialer(d, false, identify)
}

func (r *Resolver) dialer(d *net.Dialer, verifies bool, identify VerifyFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, port, _ := net.SplitHostPort(address) // d reports a malformed address
		addrs, stale, err := r.resolve(ctx, host)
		if err != nil {
			return nil, err
		}
		if len(addrs) == 0 {
			return Dial(ctx, d, network, address)
		}
		if r.hasLeft(host) {
			return nil, &net.DNSError{Name: host, Err: "no such host", IsNotFound: true}
		}
		dial := func(ctx context.Context, a netip.Addr) (net.Conn, error) {
			return Dial(ctx, d, network, net.JoinHostPort(a.String(), port))
		}
		g := r.guard.Load()
		if g == nil {
			return dialInOrder(ctx, addrs, dial)
		}
		if verifies && stale {
			return r.dialVerified(ctx, g, host, dial)
		}
		source, hasMoved := r.movedTo(g, host, addrs)
		verify, place := identify, len(addrs)
		switch {
		case !hasMoved, !stale && identify == nil:
			return dialInOrder(ctx, addrs, dial)
		case identify == nil:
			verify = g.Verify
		case stale:
			place = 0
		}
		addrs = slices.Insert(slices.Clone(addrs), place, source)
		return dialInOrder(ctx, addrs, func(ctx context.Context, a netip.Addr) (net.Conn, error) {
			if a == source {
				if err := verify(ctx, host, a); err != nil {
					return nil, err
				}
			}
			return dial(ctx, a)
		})
	}
}

// dialVerified dials a host whose lookup has failed or is slow.
func (r *Resolver) dialVerified(
	ctx context.Context, g *Guard, host string,
	dial func(context.Context, netip.Addr) (net.Conn, error),
) (c net.Conn, err error) {
	err = ErrOtherHost
	if addrs := r.candidates(host); len(addrs) > 0 {
		c, err = dialInOrder(ctx, addrs, func(ctx context.Context, a netip.Addr) (net.Conn, error) {
			if err := g.Verify(ctx, host, a); err != nil {
				return nil, err
			}
			return dial(ctx, a)
		})
	}
	if !errors.Is(err, ErrOtherHost) {
		return c, err
	}
	addrs := r.Lookup(ctx, host)
	if len(addrs) == 0 {
		return nil, fmt.Errorf("%s does not resolve, and %w", host, err)
	}
	return dialInOrder(ctx, addrs, dial)
}

// dialInOrder returns the first connection that is ready, or else the error of the first address.
func dialInOrder(
	ctx context.Context, addrs []netip.Addr,
	dial func(context.Context, netip.Addr) (net.Conn, error),
) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var attempts sync.WaitGroup
	conns, errs := make(chan net.Conn, len(addrs)), make([]error, len(addrs))
	for i, a := range addrs {
		failed := make(chan struct{})
		attempts.Go(func() {
			c, err := dial(ctx, a)
			if err != nil {
				errs[i] = err
				close(failed)
				return
			}
			conns <- c
			cancel()
		})
		select {
		case <-failed:
		case <-time.After(nextAddrDelay):
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			break
		}
	}
	attempts.Wait()
	close(conns)
	first, connected := <-conns
	if !connected {
		return nil, errs[0]
	}
	for c := range conns {
		_ = c.Close()
	}
	return first, nil
}
