package transport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/test/harness/need"
)

// resolverWithOldAddress returns a resolver whose only successful lookup has given 127.0.0.9.
func resolverWithOldAddress(t *testing.T, host string) *sock.Resolver {
	var hasResolved atomic.Bool
	r := sock.NewResolver(func(context.Context, string, string) ([]netip.Addr, error) {
		if hasResolved.Swap(true) {
			return nil, errors.New("no name server")
		}
		return []netip.Addr{netip.MustParseAddr("127.0.0.9")}, nil
	}, zap.NewNop())
	t.Cleanup(r.Close)
	r.SetHosts([]string{host})
	_, _ = r.Dialer(&net.Dialer{})(t.Context(), "no network", host+":1")
	return r
}

// TestMovedPeerIsDialedBack gets requests for a connection from an address that DNS does not know.
// A server of another ensemble gets only a probe there.
func TestMovedPeerIsDialedBack(t *testing.T) {
	t.Parallel()
	need.Loopbacks(t)
	l := listenRaw(t)
	peer := proto.HostPort{Host: "peer.test", Port: hostPort(t, l.Addr()).Port}
	r := resolverWithOldAddress(t, peer.Host)
	m := newMesh(t, 3, func(o *MeshOptions) { o.Resolver = r }, at(2, peer))
	hello := proto.ElectionHello{ID: 2, Addrs: []proto.HostPort{peer}}
	for _, config := range []string{"server.2=foreign.test:1:2", "server.2=peer.test:1:2"} {
		mustWrite(t, dialRaw(t, m.addr), hello.Append(nil))
		c, n := acceptRaw(t, l), vote(1)
		probe, err := readHello(c)
		require.NoError(t, err)
		require.Greater(t, probe.ID, proto.ServerID(255), "the id of a probe")
		readFrame(t, c)
		n.Config = config
		mustWrite(t, c, frame(n))
		mustEnd(t, c)
	}
	got, err := readHello(acceptRaw(t, l))
	require.NoError(t, err)
	require.EqualValues(t, 3, got.ID)
	m.up(2)
}

// The old address of a peer does not respond. Its request must not wait for the dial to time out.
func TestRequestFromNewAddressCancelsTheDial(t *testing.T) {
	t.Parallel()
	peer := proto.HostPort{Host: "peer.test", Port: 1}
	r, dials := resolverWithOldAddress(t, peer.Host), make(chan context.Context, 100)
	m := newMesh(t, 3, func(o *MeshOptions) {
		o.Resolver, o.ConnectTimeout = r, 2*testTimeout
		o.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			dials <- ctx
			<-ctx.Done()
			return nil, ctx.Err()
		}
	}, at(2, peer))
	first := <-dials
	dialAs(t, m, 2, peer.Host)
	<-first.Done()
	require.ErrorIs(t, first.Err(), context.Canceled)
	<-dials
}

// The peer port recognises another cluster by its id.
func TestPeerPortDialsAHostWhoseNameIsDeleted(t *testing.T) {
	var m Mesh
	m.opts.DialContext = new(net.Dialer).DialContext
	require.True(t, m.mayDialDeleted("peer.test"))
}
