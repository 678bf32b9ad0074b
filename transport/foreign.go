package transport

import (
	"errors"
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// While a name does not resolve, its last known address may pass to a server of another ensemble,
// as the address of a deleted container does. ZooKeeper's protocols have no id of the ensemble, but
// each notification contains the sender's configuration. A peer is confirmed if that configuration
// has one of this ensemble's hosts, or if the peer is at the address of the member with its id.
//
// A server can follow another ensemble's leader, and so lose its data, in two ways:
//
//  1. It adopts that ensemble's configuration. So configurations are exchanged without their
//     versions, which makes them too old to adopt, until the peer is confirmed. This holds even if
//     all lookups have succeeded: a server with a larger id answers a request by dialing back, and
//     the request may be from before a restart. The mesh cannot stay silent instead, because the
//     peer may be waiting in the same way.
//  2. It elects that leader, and dials it at a last known address. So once the resolver has used
//     such an address, an unconfirmed peer is disconnected. Before that its votes count, because
//     members behind proxies may spell all their hosts differently.

var errOtherEnsemble = errors.New("the last known address belongs to a server of another " +
	"ensemble: its configuration has none of this ensemble's hosts")

// SetLooking tells the mesh whether this server is looking for a leader.
func (m *Mesh) SetLooking(looking bool) { m.looking.Store(looking) }

// mayDialDeleted reports whether the last known address of a host is dialed although DNS says that
// its name does not exist. The first notification would reach whoever has the address now, so a
// server that has a leader does not search for a peer there. But DNS may be wrong, and then no
// election must wait for it.
func (m *Mesh) mayDialDeleted(host string) bool {
	if m.looking.Load() {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.peers {
		isAlive := p.conn != nil || p.dialingBack
		if isAlive && slices.Contains(hostsOf(Peer{Addrs: p.addrs}), host) {
			return true
		}
	}
	return false
}

// isSuspect reports whether a new connection needs a confirmation. The caller holds the lock.
func (m *Mesh) isSuspect(c *conn) bool {
	hasKnownHost := slices.Contains(m.hosts, c.host) || overlap(m.hosts, c.helloHosts)
	return !hasKnownHost || m.opts.Resolver.UsedLastKnown()
}

// checkEnsemble checks the configuration in a notification that has arrived on c, and removes its
// version unless the sender is confirmed. After an error, the sender's address is not dialed again.
func (p *peer) checkEnsemble(c *conn, n *proto.Notification) error {
	if c.checked {
		return nil
	}
	config, err := quorum.ParseConfig(n.Config)
	if err != nil {
		// ZooKeeper 3.4 sends none, and the election reports a malformed one.
		p.trust(c)
		return nil
	}
	hosts := hostsOf(ElectionPeers(config)...)
	m := p.m
	m.mu.Lock()
	confirmed := !c.suspect || overlap(hosts, m.hosts)
	heardBefore := overlap(hosts, p.namedHosts)
	peerHosts := hostsOf(Peer{Addrs: p.addrs})
	m.mu.Unlock()
	// The lookup may only be slow, and confirm the address.
	confirms := func(host string) bool { return m.opts.Resolver.Confirms(m.ctx, host, c) }
	switch {
	case confirmed || slices.ContainsFunc(peerHosts, confirms):
		p.trust(c)
	case heardBefore || !m.opts.Resolver.UsedLastKnown():
		config.Version = 0
		n.Config = config.String()
	default:
		m.opts.Resolver.Reject(c)
		return errOtherEnsemble
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p.namedHosts = hosts
	return nil
}

// trust records that c has passed the check, and repeats the last notification with its version.
func (p *peer) trust(c *conn) {
	c.checked = true
	p.m.mu.Lock()
	defer p.m.mu.Unlock()
	if c.suspect && p.conn == c && p.pending == nil {
		p.pending = p.last
		wake(p.wake)
	}
	c.suspect = false
}

// withoutVersion returns the frame of a notification with a configuration that no server adopts.
func withoutVersion(frame []byte) []byte {
	var n proto.Notification
	if n.Decode(frame[4:]) != nil {
		return frame
	}
	config, err := quorum.ParseConfig(n.Config)
	if err != nil {
		return frame
	}
	config.Version = 0
	n.Config = config.String()
	return frameOf(&n)
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(host string) bool { return slices.Contains(b, host) })
}
