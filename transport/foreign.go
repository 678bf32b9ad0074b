package transport

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
)

// While a name does not resolve, its last known address may pass to a server of another ensemble,
// as the address of a deleted container does. ZooKeeper's protocols have no id of the ensemble, but
// each notification contains the sender's configuration. That confirms the sender if it has this
// ensemble's hosts; see [peer.isRelated].
//
// An unconfirmed peer may still be a member: the members at two sites may know each other by
// entirely different addresses. So its votes count, but nothing else that could destroy data:
//
//  1. It depends on DNS. Before a quorum link goes to a last known address, the server there is
//     asked for its configuration (probe.go). An election connection is closed if an unconfirmed
//     peer sends a notification while only its last known address is left.
//  2. Its configuration loses the version, which makes it too old to adopt. So does the one that it
//     gets. The mesh cannot stay silent instead, because the peer may be waiting in the same way.
//  3. It can report that a recovery has replaced this server's ensemble only from the member's own
//     address, or if it names no host at all, as a survivor that listens on 0.0.0.0 does.
//
// Rules 2 and 3 hold even if all lookups have succeeded. A server with a larger id answers a
// request for a connection by dialing back, and the request may be from before a restart.
//
// A peer is confirmed if the two configurations have a host in common, or if most members, and at
// least two, resolve to the same address in both.
//
// If DNS reports that a member's name does not exist, its last known address is dialed only during
// an election, or if that member is connected or asks for a connection. But if at most one member's
// name still exists, DNS is assumed to have failed.
//
// A member that has moved asks for a connection from its new address. That is dialed only while the
// name does not resolve, after the last known address, and after the check of rule 1.

const (
	// compareTimeout limits the lookups with which two configurations are compared.
	compareTimeout = 2 * time.Second
	// compareInterval is the least time between two comparisons on one connection.
	compareInterval = 3 * time.Second
)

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
	return !m.guardsAddresses() || m.looking.Load() || m.isAlive(host)
}

// isAlive reports whether a peer with this host is connected or asks for a connection.
func (m *Mesh) isAlive(host string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.peers {
		isAlive := p.conn != nil || p.dialingBack
		if isAlive && slices.Contains(p.hosts(), host) {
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
	if n.Config == "" { // ZooKeeper 3.4 sends none
		p.confirm(c, nil)
		return nil
	}
	config, err := quorum.ParseConfig(n.Config)
	if err != nil {
		return nil // the election reports a malformed one, and cannot adopt it
	}
	members := ElectionPeers(config)
	m.mu.Lock()
	hosts := p.hosts()
	hasCommonHost := p.hasCommonHost(members)
	m.mu.Unlock()
	isDue := time.Since(c.comparedAt) >= compareInterval
	if hasCommonHost || (isDue && m.hasSameAddresses(m.ctx, members)) {
		p.confirm(c, hostsOf(members...))
		return nil
	}
	if c.comparedAt.IsZero() {
		m.log.Warn("election: a server has none of this ensemble's hosts in its configuration. "+
			"That configuration is not adopted, and the server is not used while DNS fails",
			zap.Int64("id", int64(p.id)), zap.Stringer("peer", c.RemoteAddr()))
	}
	if isDue {
		c.isAtOwnAddress = m.hasAddressOf(c, hosts)
		c.comparedAt = time.Now()
	}
	m.mu.Lock()
	c.suspect = true
	m.mu.Unlock()
	if slices.ContainsFunc(hosts, m.opts.Resolver.FallsBack) {
		m.opts.Resolver.Reject(c)
		return errOtherEnsemble
	}
	config.Version = 0
	n.Config = config.String()
	if len(hostsOf(members...)) > 0 && !c.isAtOwnAddress {
		n.History.Serving = false
	}
	return nil
}

// isRelated reports whether the members that a server has listed are those of this ensemble.
func (p *peer) isRelated(ctx context.Context, members []Peer) bool {
	p.m.mu.Lock()
	hasCommonHost := p.hasCommonHost(members)
	p.m.mu.Unlock()
	return hasCommonHost || p.m.hasSameAddresses(ctx, members)
}

// hasCommonHost reports whether one of the members has a host of this ensemble, in this server's
// spelling or in the peer's. The caller holds the lock.
func (p *peer) hasCommonHost(members []Peer) bool {
	hosts := hostsOf(members...)
	return overlap(hosts, p.m.hosts) || overlap(hosts, p.confirmedHosts)
}

// hasSameAddresses reports whether most of the ids that both configurations list resolve to the
// same addresses, as they do while the operator replaces addresses by names. One is not enough,
// because a stale answer of DNS gives two ensembles a common address.
func (m *Mesh) hasSameAddresses(ctx context.Context, members []Peer) bool {
	m.mu.Lock()
	own := map[proto.ServerID][]string{m.opts.ID: hostsOf(Peer{Addrs: m.opts.Addrs})}
	for id, p := range m.peers {
		own[id] = p.hosts()
	}
	m.mu.Unlock()
	var pairs []string
	for _, member := range members {
		if ours, theirs := own[member.ID], hostsOf(member); len(ours) > 0 && len(theirs) > 0 {
			pairs = append(pairs, ours[0], theirs[0])
		}
	}
	addrs, same := m.lookUp(ctx, pairs), 0
	for pair := range slices.Chunk(addrs, 2) {
		if overlap(pair[0], pair[1]) {
			same++
		}
	}
	return same >= 2 && 2*same > len(pairs)/2
}

// hasAddressOf reports whether one of the hosts resolves to the remote address of c.
func (m *Mesh) hasAddressOf(c *conn, hosts []string) bool {
	remote, _ := netip.ParseAddr(sock.Source(c)) // no host has the zero value
	return slices.Contains(slices.Concat(m.lookUp(m.ctx, hosts)...), remote)
}

// lookUp returns the addresses that each host has now.
func (m *Mesh) lookUp(ctx context.Context, hosts []string) [][]netip.Addr {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	addrs := make([][]netip.Addr, len(hosts))
	var lookups sync.WaitGroup
	for i, host := range hosts {
		lookups.Go(func() { addrs[i] = m.opts.Resolver.Lookup(ctx, host) })
	}
	lookups.Wait()
	return addrs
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

func overlap[T comparable](a, b []T) bool {
	return slices.ContainsFunc(a, func(v T) bool { return slices.Contains(b, v) })
}
