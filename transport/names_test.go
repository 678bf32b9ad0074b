package transport

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/test/harness/wait"
)

// TestLinksWithoutLookups opens a quorum port and connects to it by names that do not resolve. The
// server's own name has resolved once. The other one never has, but that peer has connected. The
// link must depend on who is at that address now, and not on the peer's connection.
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
	own, electionPort := freePort(t), listenRaw(t)
	peer := proto.HostPort{Host: "peer.test", Port: hostPort(t, electionPort.Addr()).Port}
	m := newMesh(t, 1, func(o *MeshOptions) {
		o.Resolver, o.Addrs[0] = r, proto.HostPort{Host: "own.test", Port: own.Port}
	}, at(2, peer))
	n := vote(1)
	n.Config = "server.2=peer.test:1:2"
	mustWrite(t, dialAs(t, m, 2, "peer.test"), frame(n))
	m.received(2)
	l := newLeader(t, func(o *ListenOptions) { o.Resolver, o.Addrs[0].Host = r, "own.test" })

	var answering sync.WaitGroup
	defer answering.Wait()
	answering.Go(func() { answerProbes(electionPort, "server.2=foreign.test:1:2", n.Config) })
	defer func() { _ = electionPort.Close() }()
	dial := r.VerifyingDialer(&net.Dialer{})
	_, err := dial(t.Context(), "tcp", "peer.test:1")
	require.ErrorIs(t, err, sock.ErrOtherHost)
	l.join(t, func(o *DialOptions) { o.Resolver, o.Addrs[0].Host = r, "peer.test" })
}

// answerProbes answers one probe with each configuration.
func answerProbes(l net.Listener, configs ...string) {
	for len(configs) > 0 {
		c, err := l.Accept()
		if err != nil {
			return
		}
		if hello, err := readHello(c); err == nil && hello.ID > 255 {
			n := vote(1)
			n.Config, configs = configs[0], configs[1:]
			_, _ = c.Write(frame(n))
			_, _ = io.Copy(io.Discard, c)
		}
		_ = c.Close()
	}
}

// TestOldMemberWithoutAddressIsDialedBack plays an old member that writes 0.0.0.0 for itself. The
// survivor of a recovery does not list it, and must tell it not to elect a second leader.
func TestOldMemberWithoutAddressIsDialedBack(t *testing.T) {
	t.Parallel()
	m, l := newMesh(t, 3, nil), listenRaw(t)
	wildcard := proto.HostPort{Host: "0.0.0.0", Port: hostPort(t, l.Addr()).Port}
	hello := proto.ElectionHello{ID: 2, Addrs: []proto.HostPort{wildcard}}
	mustWrite(t, dialRaw(t, m.addr), hello.Append(nil))
	if got, err := readHello(acceptRaw(t, l)); err != nil || got.ID != 3 {
		t.Errorf("got the hello %+v, %v, want that of server 3", got, err)
	}
}

// TestSurvivorReportsItsRecovery gets the news of a recovery from a server that is not confirmed.
func TestSurvivorReportsItsRecovery(t *testing.T) {
	t.Parallel()
	for member, config := range map[string]string{
		"127.0.0.9": "server.3=0.0.0.0:1:2",
		"127.0.0.1": "server.3=other-site.test:1:2",
	} {
		m := newMesh(t, 2, nil, at(3, proto.HostPort{Host: member, Port: freePort(t).Port}))
		n := vote(1)
		n.Config, n.History = config, proto.SenderHistory{Exists: true, Serving: true}
		mustWrite(t, dialAs(t, m, 3, "0.0.0.0"), frame(n))
		if !m.received(3).History.Serving {
			t.Errorf("%s: got no news of a recovery, want it", config)
		}
	}
}

// TestDeletedName checks that the address of a peer that has left both DNS and the mesh is not
// dialed without need. A server of another ensemble may have it by now.
func TestDeletedName(t *testing.T) {
	t.Parallel()
	var failures sync.Map
	r := sock.NewResolver(func(_ context.Context, _, host string) ([]netip.Addr, error) {
		if err, fails := failures.Load(host); fails {
			return nil, err.(error)
		}
		// With the peer's address, a late first lookup of this name would take it from the peer.
		if host == "third.test" {
			return []netip.Addr{netip.MustParseAddr("127.0.0.3")}, nil
		}
		return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
	}, zap.NewNop())
	t.Cleanup(r.Close)
	r.SetHosts([]string{"own.test"})
	own := freePort(t)
	m := newMesh(t, 1, func(o *MeshOptions) {
		o.Resolver, o.Addrs[0] = r, proto.HostPort{Host: "own.test", Port: own.Port}
	}, at(2, proto.HostPort{Host: "peer.test", Port: freePort(t).Port}),
		at(3, proto.HostPort{Host: "third.test", Port: freePort(t).Port}))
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
	m.SetLooking(true)
	await("a dial during an election", true)
	m.SetLooking(false)
	failures.Store("peer.test", errors.New("no name server"))
	await("no dial when DNS fails afterwards", false)
	failures.Store("third.test", noSuchHost)
	await("a dial when DNS has lost the names of all peers", true)
	failures.Clear()
	await("a dial when the name is back", true)
}

// TestUnconfirmedPeerGivesNoConfiguration gets connections from a server with unknown hosts. It may
// have dialed back from another ensemble, so neither side may adopt the other's configuration. It
// may also be a member behind a proxy, so its votes count.
func TestUnconfirmedPeerGivesNoConfiguration(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 2, nil, at(3, proto.HostPort{Host: "127.0.0.9", Port: freePort(t).Port}))
	own, foreign := vote(1), vote(1)
	own.Config = "server.3=127.0.0.9:1:2:participant\nversion=5"
	foreign.Config = "server.3=foreign.test:1:2:participant\nversion=9"
	foreign.History = proto.SenderHistory{Exists: true, Serving: true}
	wantVersion := func(what, config, version string) {
		t.Helper()
		if !strings.HasSuffix(config, "version="+version) {
			t.Fatalf("%s: got %q, want version %s", what, config, version)
		}
	}
	m.Send(3, &own)
	var c net.Conn
	for range 2 { // hosts do not become familiar by being repeated
		c = dialAs(t, m, 3, "foreign.test")
		wantVersion("sent", readFrame(t, c).Config, "0")
		for range 2 {
			mustWrite(t, c, frame(foreign))
			got := m.received(3)
			wantVersion("received", got.Config, "0")
			assert.False(t, got.History.Serving,
				"got the news of a recovery, which could stop this server's votes")
		}
	}
	mustWrite(t, c, frame(own))
	wantVersion("received with a familiar host", m.received(3).Config, "5")
	wantVersion("sent after a familiar host", readFrame(t, c).Config, "5")
}

// TestNoConfigurationForUnknownCaller dials back a server that has given an unknown host. It may
// belong to another ensemble, and have reached this server at a last known address.
func TestNoConfigurationForUnknownCaller(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 3, nil, at(2, proto.HostPort{Host: "127.0.0.9", Port: freePort(t).Port}))
	n := vote(1)
	n.Config = "server.2=127.0.0.9:1:2:participant\nversion=5"
	m.Send(2, &n)
	l := listenRaw(t)
	caller := proto.HostPort{Host: "localhost", Port: hostPort(t, l.Addr()).Port}
	hello := proto.ElectionHello{ID: 2, Addrs: []proto.HostPort{caller}}
	mustWrite(t, dialRaw(t, m.addr), hello.Append(nil))
	c := acceptRaw(t, l)
	_, err := readHello(c)
	require.NoError(t, err)
	if got := readFrame(t, c).Config; !strings.HasSuffix(got, "version=0") {
		t.Errorf("the caller got %q, want no version", got)
	}
}

// TestSourceOfNewMember lists a peer that has already connected, and whose name does not resolve.
func TestSourceOfNewMember(t *testing.T) {
	t.Parallel()
	r := sock.NewResolver(func(context.Context, string, string) ([]netip.Addr, error) {
		return nil, errors.New("no name server")
	}, zap.NewNop())
	t.Cleanup(r.Close)
	m := newMesh(t, 1, func(o *MeshOptions) { o.Resolver = r })
	dialAs(t, m, 5, "new.test")
	m.up(5)
	addr := proto.HostPort{Host: "new.test", Port: hostPort(t, listenRaw(t).Addr()).Port}
	m.SetPeers([]Peer{at(5, addr)})
	c, err := r.Dialer(&net.Dialer{})(t.Context(), "tcp", addr.String())
	if err != nil {
		t.Fatalf("got %v, want a connection to the address from which the peer has connected", err)
	}
	_ = c.Close()
}

// TestSourceOfOtherEnsemble gets a connection with the id of a peer whose name does not resolve,
// but from another host. Its address must not be taken for the peer's.
func TestSourceOfOtherEnsemble(t *testing.T) {
	t.Parallel()
	r := sock.NewResolver(func(context.Context, string, string) ([]netip.Addr, error) {
		return nil, errors.New("no name server")
	}, zap.NewNop())
	t.Cleanup(r.Close)
	addr := proto.HostPort{Host: "peer.test", Port: hostPort(t, listenRaw(t).Addr()).Port}
	m := newMesh(t, 1, func(o *MeshOptions) { o.Resolver = r }, at(5, addr))
	dialAs(t, m, 5, "foreign.test")
	m.up(5)
	if c, err := r.Dialer(&net.Dialer{})(t.Context(), "tcp", addr.String()); err == nil {
		_ = c.Close()
		t.Error("got a connection to the other host's address, want no address for the peer")
	}
}

// dialAs connects to a mesh as the server with this id and host.
func dialAs(t *testing.T, m *testMesh, id proto.ServerID, host string) net.Conn {
	t.Helper()
	c := dialRaw(t, proto.HostPort{Host: "127.0.0.1", Port: m.addr.Port})
	hello := proto.ElectionHello{ID: id, Addrs: []proto.HostPort{{Host: host, Port: 1}}}
	mustWrite(t, c, hello.Append(nil))
	return c
}

// TestConnectionWithDeletedNames connects two servers of which each resolves only its own name, as
// it would with /etc/hosts. Neither trusts the other's address, so neither may wait for the other.
func TestConnectionWithDeletedNames(t *testing.T) {
	t.Parallel()
	addrs := map[proto.ServerID]proto.HostPort{
		1: {Host: "one.test", Port: freePort(t).Port},
		2: {Host: "two.test", Port: freePort(t).Port},
	}
	n := vote(1)
	n.Config = "server.1=one.test:1:2:participant\nserver.2=two.test:1:2:participant\nversion=5"
	meshes := map[proto.ServerID]*testMesh{}
	for id, own := range addrs {
		other := 3 - id
		r := resolverThatHasLost(t, addrs[other].Host, own.Host)
		meshes[id] = newMesh(t, id, func(o *MeshOptions) {
			o.Resolver, o.Addrs[0] = r, own
		}, at(other, addrs[other]))
		meshes[id].Send(other, &n)
	}
	for _, m := range meshes {
		m.next(func(e Event) bool {
			r, isNotification := e.(Received)
			return isNotification && r.Notification.Config == n.Config
		})
	}
}

// TestVersionIsNotSentToStaleAddress dials an address that may belong to another ensemble by now.
// Its server must not be able to adopt this server's configuration.
func TestVersionIsNotSentToStaleAddress(t *testing.T) {
	t.Parallel()
	l := listenRaw(t)
	peer := proto.HostPort{Host: "peer.test", Port: hostPort(t, l.Addr()).Port}
	r := resolverThatHasLost(t, peer.Host, "own.test")
	m := newMesh(t, 3, func(o *MeshOptions) { o.Resolver = r }, at(2, peer))
	n := vote(1)
	n.Config = "server.2=peer.test:1:2:participant\nversion=5"
	m.Send(2, &n)
	c := acceptRaw(t, l)
	_, err := readHello(c)
	require.NoError(t, err)
	wantConfig := func(want string) {
		t.Helper()
		require.Equal(t, want, readFrame(t, c).Config, "the configuration")
	}
	wantConfig(strings.Replace(n.Config, "version=5", "version=0", 1))
	mustWrite(t, c, frame(n))
	wantConfig(n.Config)
}

// resolverThatHasLost returns a resolver that has resolved the name lost once, and since then gets
// the answer that it does not exist.
func resolverThatHasLost(t *testing.T, lost, own string) *sock.Resolver {
	t.Helper()
	var resolved atomic.Bool
	r := sock.NewResolver(func(_ context.Context, _, host string) ([]netip.Addr, error) {
		if host == lost && resolved.Swap(true) {
			return nil, &net.DNSError{Err: "no such host", IsNotFound: true}
		}
		return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
	}, zap.NewNop())
	t.Cleanup(r.Close)
	// A name that gets an address takes it from one that is lost, so own must be resolved first.
	r.SetHosts([]string{own})
	_, _ = r.Dialer(&net.Dialer{})(t.Context(), "no network", own+":1")
	r.SetHosts([]string{lost, own})
	wait.Until(t, "the use of the last known address", func() bool {
		_, _ = r.Dialer(&net.Dialer{})(t.Context(), "no network", lost+":1")
		return r.UsedLastKnown()
	})
	return r
}

// TestReusedAddress lets a server answer at the address of a peer. While the peer's name does not
// resolve, the server's notifications must count only if it belongs to the same ensemble.
func TestReusedAddress(t *testing.T) {
	t.Parallel()
	const (
		alike     = "server.1=a.test:1:2\nserver.2=peer.test:1:2"
		respelled = "server.2=alias.test:1:2\nserver.3=own-alias.test:1:2"
		foreign   = "server.2=alias.test:1:2\nserver.3=127.0.0.9:1:2"
	)
	for name, test := range map[string]struct {
		before, after string // the configurations before and during the outage
		wantHeard     bool
	}{
		"a common host":              {alike, alike, true},
		"no configuration":           {alike, "", true},
		"the same addresses":         {respelled, respelled, true},
		"another ensemble":           {alike, foreign, false},
		"a single foreign server":    {"server.2=alias.test:1:2", "server.2=alias.test:1:2", false},
		"another ensemble, repeated": {foreign, foreign, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var outage atomic.Bool
			r := sock.NewResolver(func(context.Context, string, string) ([]netip.Addr, error) {
				if outage.Load() {
					return nil, errors.New("no name server")
				}
				return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
			}, zap.NewNop())
			t.Cleanup(r.Close)
			l := listenRaw(t)
			peer := proto.HostPort{Host: "peer.test", Port: hostPort(t, l.Addr()).Port}
			m := newMesh(t, 3, func(o *MeshOptions) { o.Resolver = r }, at(2, peer))
			first := acceptAndNotify(t, l, test.before)
			m.received(2)
			outage.Store(true)
			wait.Until(t, "a failed lookup", func() bool {
				_, _ = r.Dialer(&net.Dialer{})(t.Context(), "no network", peer.String())
				return r.FallsBack(peer.Host)
			})
			_ = first.Close()
			second := acceptAndNotify(t, l, test.after)
			m.up(2)
			if test.wantHeard {
				if got := m.received(2).Config; got != test.after {
					t.Fatalf("got the configuration %q, want %q", got, test.after)
				}
				return
			}
			mustEnd(t, second)
			for _, e := range append(m.pending, m.Events()...) {
				if _, isNotification := e.(Received); isNotification {
					t.Errorf("got %+v, want no notification", e)
				}
			}
			if c, err := r.Dialer(&net.Dialer{})(t.Context(), "tcp", peer.String()); err == nil {
				_ = c.Close()
				t.Error("the address is dialed again, want it forgotten")
			}
		})
	}
}

// acceptAndNotify accepts a connection of a mesh, and sends a notification with a configuration.
func acceptAndNotify(t *testing.T, l net.Listener, config string) net.Conn {
	t.Helper()
	c, n := acceptRaw(t, l), vote(1)
	_, err := readHello(c)
	require.NoError(t, err)
	n.Config = config
	mustWrite(t, c, frame(n))
	return c
}

// With standaloneEnabled=false, ZooKeeper's election dies of an empty configuration.
func TestProbeHasNoFieldForAConfiguration(t *testing.T) {
	var got proto.Notification
	frame := probeFrame()
	err := got.Decode(frame[4:])
	want := proto.Notification{State: proto.Looking, Leader: proto.NoServer, Zxid: -1}
	if err != nil || got != want || len(frame) != 44 {
		t.Errorf("got %+v, %v in %d bytes, want %+v in 44", got, err, len(frame), want)
	}
}
