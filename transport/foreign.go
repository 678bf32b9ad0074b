package transport

import (
	"errors"
	"slices"

	"zebu/proto"
	"zebu/quorum"
)

// While a name does not resolve, its last known address may pass to a server of another ensemble,
// as the address of a deleted container does. This server would then elect that one, and replace
// its own data. ZooKeeper's protocols have no id of the ensemble, but each notification contains
// the sender's configuration. So after dialing an address that no lookup has confirmed, the mesh
// requires a familiar host in the first notification of every new connection. It is not enough to
// check the peer that was dialed: a server with a larger id dials back, and gives its own id. It
// may do so at any later time, so the check stays on when the name resolves again.
//
// Until a connection has passed, the mesh sends its own configuration without the version. The
// other server would adopt a newer one, and could then pass the check on its next connection. The
// mesh cannot stay silent instead, because the peer may be waiting in the same way.
//
// A mesh whose lookups have all succeeded checks nothing, because the members of one ensemble may
// spell all their hosts differently, for example while the operator replaces addresses by names.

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

// checkEnsemble checks the configuration in the first notification on c. If the sender belongs to
// another ensemble, its address is not dialed again.
func (p *peer) checkEnsemble(c *conn, config string) error {
	parsed, err := quorum.ParseConfig(config)
	if err != nil {
		return nil // ZooKeeper 3.4 sends none, and the election reports a malformed one
	}
	hosts := hostsOf(ElectionPeers(parsed)...)
	m := p.m
	m.mu.Lock()
	inDoubt := c.suspect && !slices.ContainsFunc(hosts, p.isFamiliar)
	peerHosts := hostsOf(Peer{Addrs: p.addrs})
	m.mu.Unlock()
	// The lookup may only be slow, and confirm the address.
	confirms := func(host string) bool { return m.opts.Resolver.Confirms(m.ctx, host, c) }
	if inDoubt && !slices.ContainsFunc(peerHosts, confirms) {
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

// isFamiliar reports whether a host is in this server's configuration, or in the one that the peer
// has sent before. The caller holds the lock.
func (p *peer) isFamiliar(host string) bool {
	return slices.Contains(p.m.hosts, host) || slices.Contains(p.namedHosts, host)
}
