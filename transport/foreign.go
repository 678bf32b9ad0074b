package transport

import (
	"context"
	"errors"
	"slices"
	"time"

	"go.uber.org/zap"

	"zebu/proto"
	"zebu/quorum"
)

// While a name does not resolve, its last known address may pass to a server of another ensemble,
// as the address of a deleted container does. ZooKeeper's protocols have no id of the ensemble, but
// each notification contains the sender's configuration. A peer is confirmed while it has a
// connection on which it has sent a configuration with this ensemble's hosts.
//
// An unconfirmed peer may still be a member: the members at two sites may know each other by
// entirely different addresses. So its votes count, but nothing else that could destroy data:
//
//  1. It depends on DNS. A quorum link never goes to its last known address, and its connection is
//     closed if it sends a notification while its name does not resolve.
//  2. Its configuration loses the version, which makes it too old to adopt. So does the one that it
//     gets. The mesh cannot stay silent instead, because the peer may be waiting in the same way.
//  3. It cannot report that this server's ensemble has been replaced.
//
// Rules 2 and 3 hold even if all lookups have succeeded. A server with a larger id answers a
// request for a connection by dialing back, and the request may be from before a restart.

// compareTimeout limits the lookups with which two configurations are compared.
const compareTimeout = time.Second

var errOtherEnsemble = errors.New("the member's name does not resolve, and this server may be " +
	"from another ensemble: its configuration has none of this ensemble's hosts")

// guardsAddresses reports whether the rules of this file apply. The peer port, which sets
// DialContext, compares the ids of the clusters instead.
func (m *Mesh) guardsAddresses() bool { return m.opts.DialContext == nil }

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
	return m.anyPeerAt(host, func(p *peer) bool { return p.conn != nil || p.dialingBack })
}

// isConfirmed reports whether the peer with this host is confirmed.
func (m *Mesh) isConfirmed(host string) bool {
	return m.anyPeerAt(host, func(p *peer) bool { return p.conn != nil && p.conn.confirmed })
}

func (m *Mesh) anyPeerAt(host string, condition func(*peer) bool) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.peers {
		if condition(p) && slices.Contains(p.hosts(), host) {
			return true
		}
	}
	return false
}

// hosts returns the hosts in the peer's lines of the configuration. The caller holds the lock.
func (p *peer) hosts() []string { return hostsOf(Peer{Addrs: p.addrs}) }

// isSuspect reports whether a new connection may be one with another ensemble, so that rule 2
// applies before the peer has sent anything. The caller holds the lock.
func (m *Mesh) isSuspect(c *conn) bool {
	hasKnownHost := slices.Contains(m.hosts, c.host) || overlap(m.hosts, c.helloHosts)
	return m.guardsAddresses() && (!hasKnownHost || m.opts.Resolver.UsedLastKnown())
}

// checkEnsemble applies the rules to a notification that has arrived on c. After an error, the
// sender's address is not dialed again.
func (p *peer) checkEnsemble(c *conn, n *proto.Notification) error {
	m := p.m
	if c.confirmed || !m.guardsAddresses() {
		return nil
	}
	config, err := quorum.ParseConfig(n.Config)
	if err != nil {
		// ZooKeeper 3.4 sends none, and the election reports a malformed one.
		p.confirm(c, nil)
		return nil
	}
	if n.Config != c.unrelatedConfig {
		members := ElectionPeers(config)
		if p.isRelated(members) {
			p.confirm(c, hostsOf(members...))
			return nil
		}
		c.unrelatedConfig = n.Config
		m.log.Warn("election: a server has none of this ensemble's hosts in its configuration. "+
			"That configuration is not adopted, and the server is not used while DNS fails",
			zap.Int64("id", int64(p.id)), zap.Stringer("peer", c.RemoteAddr()))
	}
	m.mu.Lock()
	c.suspect = true
	hosts := p.hosts()
	m.mu.Unlock()
	resolves := func(host string) bool { return !m.opts.Resolver.Fails(host) }
	if len(hosts) > 0 && !slices.ContainsFunc(hosts, resolves) {
		m.opts.Resolver.Reject(c)
		return errOtherEnsemble
	}
	config.Version = 0
	n.Config = config.String()
	n.History.Serving = false
	return nil
}

// isRelated reports whether the members that the peer has listed are those of this ensemble. One
// common host is enough. Otherwise most of the ids that both list must have the same address, as
// they do while the operator replaces addresses by names. One is not enough then, because a stale
// answer of DNS gives two ensembles a common address.
func (p *peer) isRelated(members []Peer) bool {
	m := p.m
	m.mu.Lock()
	hosts := hostsOf(members...)
	hasCommonHost := overlap(hosts, m.hosts) || overlap(hosts, p.confirmedHosts)
	own := map[proto.ServerID][]string{m.opts.ID: hostsOf(Peer{Addrs: m.opts.Addrs})}
	for id, other := range m.peers {
		own[id] = other.hosts()
	}
	m.mu.Unlock()
	if hasCommonHost {
		return true
	}
	ctx, cancel := context.WithTimeout(m.ctx, compareTimeout)
	defer cancel()
	compared, same := 0, 0
	for _, member := range members {
		ours, theirs := own[member.ID], hostsOf(member)
		if len(ours) == 0 || len(theirs) == 0 {
			continue
		}
		compared++
		if m.opts.Resolver.SameAddress(ctx, ours[0], theirs[0]) {
			same++
		}
	}
	return 2*same > compared
}

// confirm records that c belongs to this ensemble, and repeats the last notification with its
// version.
func (p *peer) confirm(c *conn, hosts []string) {
	p.m.mu.Lock()
	defer p.m.mu.Unlock()
	if c.suspect && p.conn == c && p.pending == nil {
		p.pending = p.last
		wake(p.wake)
	}
	c.suspect = false
	c.confirmed = true
	p.confirmedHosts = hosts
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
