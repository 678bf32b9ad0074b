package sock

import (
	"context"
	"net"
	"net/netip"
	"slices"
)

// AvoidDeleted makes r dial a host whose name was deleted only if mayDial allows it. The address
// of a deleted container soon belongs to another one.
func (r *Resolver) AvoidDeleted(mayDial func(host string) bool) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mayDial = mayDial
}

// hasLeft reports whether the last known addresses of a host must not be dialed.
func (r *Resolver) hasLeft(host string) bool {
	r.mu.Lock()
	mayDial := r.mayDial
	deleted := mayDial != nil && r.isDeleted(host)
	r.mu.Unlock() // mayDial may take a lock that is held during SetHosts
	return deleted && !mayDial(host)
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

// Confirms reports whether a host has the remote address of c. It waits for a running lookup.
func (r *Resolver) Confirms(ctx context.Context, host string, c net.Conn) bool {
	remote, _ := netip.ParseAddr(Source(c)) // no host has the zero value
	if literal, err := netip.ParseAddr(host); err == nil {
		return literal.Unmap() == remote
	}
	var running chan struct{}
	r.mu.Lock()
	n := r.names[host]
	if n != nil {
		running = n.done
	}
	r.mu.Unlock()
	if running != nil {
		select {
		case <-running:
		case <-ctx.Done():
			return false
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return n != nil && n.err == nil && slices.Contains(n.addrs, remote)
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
