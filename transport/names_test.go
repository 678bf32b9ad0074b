package transport

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"testing"

	"go.uber.org/zap"

	"zebu/internal/dev/wait"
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

// TestDeletedName checks that the address of a peer that has left both DNS and the mesh is not
// dialed. A server of another ensemble may have it by now.
func TestDeletedName(t *testing.T) {
	t.Parallel()
	var failures sync.Map
	r := sock.NewResolver(func(_ context.Context, _, host string) ([]netip.Addr, error) {
		if err, fails := failures.Load(host); fails {
			return nil, err.(error)
		}
		return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
	}, zap.NewNop())
	t.Cleanup(r.Close)
	r.SetHosts([]string{"own.test"})
	own := freePort(t)
	m := newMesh(t, 1, func(o *MeshOptions) {
		o.Resolver, o.Addrs[0] = r, proto.HostPort{Host: "own.test", Port: own.Port}
	}, at(2, proto.HostPort{Host: "peer.test", Port: freePort(t).Port}))
	peer := newMesh(t, 2, nil, at(1, own))
	m.up(2)
	errDialed := errors.New("dialed")
	dial := r.Dialer(&net.Dialer{
		Control: func(string, string, syscall.RawConn) error { return errDialed },
	})
	dials := func(host string) bool {
		_, err := dial(t.Context(), "tcp", host+":1")
		return errors.Is(err, errDialed)
	}
	await := func(what string, want bool) {
		t.Helper()
		dials("peer.test") // ends a lookup that began earlier
		wait.Until(t, what, func() bool { return dials("own.test") && dials("peer.test") == want })
	}
	await("a dial to a name that resolves", true)
	noSuchHost := &net.DNSError{Err: "no such host", IsNotFound: true}
	failures.Store("peer.test", noSuchHost)
	await("a dial to the connected peer", true)
	peer.Close()
	await("no dial to the stopped peer", false)
	failures.Store("peer.test", errors.New("no name server"))
	await("no dial when DNS fails afterwards", false)
	failures.Store("own.test", noSuchHost)
	await("a dial when DNS has lost all names", true)
	failures.Clear()
	await("a dial when the name is back", true)
}
