package transport

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/quorum"
)

// verifyAddress checks that the server at a last known address of a peer's host belongs to this
// ensemble. The peer's election connection does not show that: the peer may have moved, or may have
// connected through a proxy.
func (m *Mesh) verifyAddress(ctx context.Context, host string, at netip.Addr) error {
	p, addr := m.peerAt(host)
	if p == nil {
		return sock.ErrOtherHost
	}
	text, err := m.probe(ctx, p.id, addr, at)
	if err != nil || text == "" { // ZooKeeper 3.4 sends no configuration
		return err
	}
	config, err := quorum.ParseConfig(text)
	if err != nil || !p.isRelated(ctx, ElectionPeers(config)) {
		return sock.ErrOtherHost
	}
	return nil
}

// peerAt returns a peer that has a host, and its election address there. The peer may be nil.
func (m *Mesh) peerAt(host string) (*peer, proto.HostPort) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.peers {
		i := slices.IndexFunc(p.addrs, func(a proto.HostPort) bool { return a.Host == host })
		if i >= 0 {
			return p, p.addrs[i]
		}
	}
	return nil, proto.HostPort{}
}

// probe connects to the election port of addr, at the given IP address, and returns the
// configuration of the server there. It uses the id of a non-member, so its votes do not count and
// its connection does not replace this server's election connection. That id is larger than those
// of all members, which makes the other server answer on the same connection.
func (m *Mesh) probe(
	ctx context.Context, id proto.ServerID, addr proto.HostPort, at netip.Addr,
) (config string, err error) {
	n, target := m.opts.Net, proto.HostPort{Host: at.String(), Port: addr.Port}
	n.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, target.String())
	}
	c, err := n.dial(ctx, id, addr, time.Now().Add(m.opts.ConnectTimeout))
	if err != nil {
		return "", err
	}
	defer func() { _ = c.Close() }()
	hello := proto.ElectionHello{Addrs: m.opts.Addrs[:1]}
	hello.ID = proto.AnonymousObserver - 1 - (m.opts.ID & 0xffff)
	var answer proto.Notification
	err = handshake(ctx, c, m.opts.HandshakeTimeout, func() error {
		if _, err := c.Write(hello.Append(nil)); err != nil {
			return err
		}
		if err := n.Auth.dialed(c, id); err != nil {
			return err
		}
		if _, err := c.Write(probeFrame()); err != nil {
			return err
		}
		message, err := nextMessage(c, nil)
		if err != nil {
			return err
		}
		return answer.Decode(message)
	})
	return answer.Config, err
}

// probeFrame returns a notification without a vote, in ZooKeeper 3.4's form, which has no
// configuration. An empty configuration would end the thread with which ZooKeeper receives votes.
func probeFrame() []byte {
	const size = 40
	n := proto.Notification{State: proto.Looking, Leader: proto.NoServer, Zxid: -1}
	frame := frameOf(&n)[:4+size]
	proto.PutInt32(frame, size)
	proto.PutInt32(frame[size:], 0) // the version
	return frame
}
