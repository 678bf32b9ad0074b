package transport

import (
	"context"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/proto"
)

// TestDialedAddressDiffersFromHello has one peer whose hellos name another port than the one at
// which it is reached, as with etcd's flags.
func TestDialedAddressDiffersFromHello(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.ErrorLevel)
	peer, named := listenRaw(t), freePort(t)
	m := newMesh(t, 2, func(o *MeshOptions) {
		o.Log = zap.New(core)
		o.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, peer.Addr().String())
		}
	}, at(1, named))
	acceptRaw(t, peer)
	m.up(1)
	for range 3 {
		c := dialRaw(t, m.addr)
		mustWrite(t, c, (&proto.ElectionHello{ID: 1, Addrs: []proto.HostPort{named}}).Append(nil))
		mustEnd(t, c)
	}
	assert.Empty(t, logs.All())
}

// connFrom is a connection of which only the source is known.
type connFrom struct {
	net.Conn
	ip string
}

func (c connFrom) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(c.ip), Port: 1} }

func TestHellosWithSeveralAddresses(t *testing.T) {
	t.Parallel()
	hello := &proto.ElectionHello{
		Addrs: []proto.HostPort{{Host: "192.0.2.1", Port: 3888}, {Host: "192.0.2.2", Port: 3888}},
	}
	from := func(ip string) string { return electionAddr(connFrom{ip: ip}, hello) }
	if from("192.0.2.1") != from("192.0.2.2") {
		t.Error("one server counts as two")
	}
	if from("192.0.2.1") == from("192.0.2.3") {
		t.Error("a copy on another host counts as the same server")
	}
}
