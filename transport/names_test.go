package transport

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"testing"

	"go.uber.org/zap"

	"zebu/internal/sys/sock"
	"zebu/proto"
)

// TestLinksWithoutLookups opens a quorum port and connects to it by names that do not resolve. The
// server's own name has resolved once. The other one never has, but that peer has connected.
func TestLinksWithoutLookups(t *testing.T) {
	t.Parallel()
	var asked sync.Map
	r := sock.NewResolver(func(_ context.Context, _, host string) ([]netip.Addr, error) {
		if _, before := asked.LoadOrStore(host, true); before || host != "own.test" {
			return nil, errors.New("no name server")
		}
		return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
	}, zap.NewNop())
	t.Cleanup(r.Close)
	r.SetHosts([]string{"own.test"})
	own := freePort(t)
	m := newMesh(t, 1, func(o *MeshOptions) {
		o.Resolver, o.Addrs[0] = r, proto.HostPort{Host: "own.test", Port: own.Port}
	}, at(2, proto.HostPort{Host: "peer.test", Port: freePort(t).Port}))
	newMesh(t, 2, nil, at(1, own))
	m.up(2)
	l := newLeader(t, func(o *ListenOptions) { o.Resolver, o.Addrs[0].Host = r, "own.test" })
	l.join(t, func(o *DialOptions) { o.Resolver, o.Addrs[0].Host = r, "peer.test" })
}
