package sock

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
)

// ErrOtherHost means that a last known address may belong to another host.
var ErrOtherHost = errors.New("another host may have the last known address")

// Guard limits the use of last known addresses, which may belong to other hosts by now.
type Guard struct {
	// MayDialDeleted allows any dial to a host whose name was deleted.
	MayDialDeleted func(host string) bool
	// IsAlive reports whether a host is connected or asks for a connection. Only then is it sought
	// at its source, because a proxy that does not respond would delay the news of a refusal.
	IsAlive func(host string) bool
	// Verify is called for last known addresses and sources; see [Resolver.VerifyingDialer].
	Verify VerifyFunc
}

// VerifyFunc finds out whether a host is at an address. It returns [ErrOtherHost] if that is in
// doubt, and another error if nobody answers there.
type VerifyFunc func(ctx context.Context, host string, at netip.Addr) error

// SetGuard sets the guard. Its functions may take a lock that is held during SetHosts.
func (r *Resolver) SetGuard(g *Guard) {
	if r != nil {
		r.guard.Store(g)
	}
}

// hasLeft reports whether the last known addresses of a host must not be dialed.
func (r *Resolver) hasLeft(host string) bool {
	r.mu.Lock()
	deleted := r.isDeleted(host)
	r.mu.Unlock()
	g := r.guard.Load()
	return deleted && g != nil && !g.MayDialDeleted(host)
}

// candidates returns all addresses at which a host has been seen.
func (r *Resolver) candidates(host string) []netip.Addr {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.names[host]
	if n == nil {
		return nil
	}
	if n.hasOtherSource() {
		return append(slices.Clip(n.addrs), n.source)
	}
	return n.addrs
}

// movedTo returns the source of a live host, unless it is one of addrs.
func (r *Resolver) movedTo(g *Guard, host string, addrs []netip.Addr) (source netip.Addr, ok bool) {
	r.mu.Lock()
	if n := r.names[host]; n != nil {
		source = n.source
	}
	r.mu.Unlock()
	return source, source.IsValid() && !slices.Contains(addrs, source) && g.IsAlive(host)
}

// isDeleted reports whether a name does not exist. If no more than one exists, DNS has failed
// instead. That one may be the server's own name in /etc/hosts.
func (r *Resolver) isDeleted(host string) bool {
	if n := r.names[host]; n == nil || !n.missing {
		return false
	}
	existing := 0
	for _, other := range r.names {
		if !other.missing {
			existing++
		}
	}
	return existing > 1
}

// UsedLastKnown reports whether r has ever given an address while its lookup had failed or was
// still running. Such an address may have belonged to another host.
func (r *Resolver) UsedLastKnown() bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.usedLastKnown
}

// FallsBack reports whether the last lookup of a host has failed, so that a dial would go to its
// last known address.
func (r *Resolver) FallsBack(host string) bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.names[host]
	return n != nil && n.err != nil && len(n.lastKnown()) > 0
}

// Lookup returns the addresses that any host has now, or none if they cannot be found.
func (r *Resolver) Lookup(ctx context.Context, host string) (addrs []netip.Addr) {
	if literal, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{literal.Unmap()}
	}
	if r == nil {
		return nil
	}
	found, err := r.lookup(ctx, "ip", host)
	if err != nil {
		return nil
	}
	for _, a := range found {
		addrs = append(addrs, a.Unmap())
	}
	return addrs
}

// Reject forgets the remote address of c, which has turned out to belong to another host. Only a
// lookup or a connection from that address brings it back.
func (r *Resolver) Reject(c net.Conn) {
	rejected, err := netip.ParseAddr(Source(c))
	if err != nil {
		return
	}
	isRejected := func(a netip.Addr) bool { return a == rejected }
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.names {
		n.addrs = slices.DeleteFunc(slices.Clone(n.addrs), isRejected) // a dial may be using them
		if isRejected(n.source) {
			n.source = netip.Addr{}
		}
	}
}
