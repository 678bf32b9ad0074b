package sock

import (
	"context"
	"net"
	"net/netip"
	"slices"
)

// Guard limits the use of last known addresses, which may belong to other hosts by now.
type Guard struct {
	// MayDialDeleted allows any dial to a host whose name was deleted.
	MayDialDeleted func(host string) bool
	// Vouches reports whether a host is known to be the right one at its last known address; see
	// [Resolver.VouchedDialer].
	Vouches func(host string) bool
}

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

// isVouched reports whether the guard, if there is one, vouches for a host.
func (r *Resolver) isVouched(host string) bool {
	if r == nil {
		return true
	}
	g := r.guard.Load()
	return g == nil || g.Vouches(host)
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

// Fails reports whether the last lookup of a host that r keeps has failed.
func (r *Resolver) Fails(host string) bool {
	if r == nil {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.names[host]
	return n != nil && n.err != nil
}

// SameAddress reports whether two hosts share an address. They need not be among those that r
// keeps.
func (r *Resolver) SameAddress(ctx context.Context, a, b string) bool {
	ofA, ofB := r.addresses(ctx, a), r.addresses(ctx, b)
	return slices.ContainsFunc(ofA,
		func(addr netip.Addr) bool { return slices.Contains(ofB, addr) })
}

// addresses returns the addresses of any host, or none if they cannot be found.
func (r *Resolver) addresses(ctx context.Context, host string) []netip.Addr {
	if literal, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{literal.Unmap()}
	}
	addrs, err := r.resolve(ctx, host, true)
	if r == nil || err != nil || len(addrs) > 0 {
		return addrs
	}
	found, _ := r.lookup(ctx, "ip", host)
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
