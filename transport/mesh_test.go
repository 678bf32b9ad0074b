package transport

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/proto"
	"zebu/quorum"
	"zebu/test/harness/wait"
)

// testMesh is a mesh whose owner is the test.
type testMesh struct {
	*Mesh
	t       *testing.T
	addr    proto.HostPort
	pending []Event
}

func newMesh(t *testing.T, id proto.ServerID, edit func(o *MeshOptions), peers ...Peer) *testMesh {
	t.Helper()
	o := MeshOptions{
		Net:              Net{Log: errorLog(t)},
		ID:               id,
		Addrs:            []proto.HostPort{freePort(t)},
		BindTries:        1,
		HandshakeTimeout: testTimeout,
		ConnectTimeout:   testTimeout,
		Peers:            peers,
	}
	if edit != nil {
		edit(&o)
	}
	m, err := startMesh(t.Context(), o, time.Millisecond)
	require.NoError(t, err)
	t.Cleanup(m.Close)
	return &testMesh{Mesh: m, t: t, addr: o.Addrs[0]}
}

// next waits for a matching event, and drops the events before it.
func (m *testMesh) next(want func(Event) bool) Event {
	m.t.Helper()
	deadline := time.After(testTimeout)
	for {
		for len(m.pending) > 0 {
			e := m.pending[0]
			m.pending = m.pending[1:]
			if want(e) {
				return e
			}
		}
		m.pending = m.Events()
		if len(m.pending) > 0 {
			continue
		}
		select {
		case <-m.Wake():
		case <-deadline:
			m.t.Fatal("the event does not come")
		}
	}
}

func (m *testMesh) up(id proto.ServerID) {
	m.t.Helper()
	m.next(func(e Event) bool { return e == Event(PeerUp{id}) })
}

func (m *testMesh) received(from proto.ServerID) proto.Notification {
	m.t.Helper()
	return m.next(func(e Event) bool { r, ok := e.(Received); return ok && r.From == from }).(Received).Notification
}

// vote returns a notification that can be recognised by its zxid.
func vote(z proto.Zxid) proto.Notification {
	return proto.Notification{Leader: 1, Zxid: z, Round: 1, PeerEpoch: 1, Version: 2, Config: "a configuration with ümläuts"}
}

func at(id proto.ServerID, addrs ...proto.HostPort) Peer { return Peer{ID: id, Addrs: addrs} }

func TestLargerIDDials(t *testing.T) {
	t.Parallel()
	for _, multi := range []bool{false, true} {
		one, two := freePort(t), freePort(t)
		set := func(own proto.HostPort) func(*MeshOptions) {
			return func(o *MeshOptions) { o.Addrs, o.MultiAddress = []proto.HostPort{own}, multi }
		}
		a := newMesh(t, 1, set(one), at(1, one), at(2, two))
		b := newMesh(t, 2, set(two), at(1, one), at(2, two))
		a.up(2)
		b.up(1)
		va, vb := vote(1), vote(2)
		a.Send(2, &va)
		b.Send(1, &vb)
		got := b.received(1)
		assert.Equal(t, va, got)
		got = a.received(2)
		assert.Equal(t, vb, got)
		a.Send(1, &va)
		got = a.received(1)
		assert.Equal(t, va, got, "to itself")
	}
}

// TestAcceptsLarger lets different kinds of peers with larger ids connect.
func TestAcceptsLarger(t *testing.T) {
	t.Parallel()
	addrs := []proto.HostPort{{Host: "::1", Port: 3888}, {Host: "127.0.0.1", Port: 3888}}
	bare := proto.AppendInt64(nil, 9)
	for name, c := range map[string]struct {
		hello []byte
		from  proto.ServerID
	}{
		"version 1":          {(&proto.ElectionHello{ID: 7, Addrs: addrs[:1]}).Append(nil), 7},
		"version 2":          {(&proto.ElectionHello{ID: 8, Addrs: addrs, MultiAddress: true}).Append(nil), 8},
		"only the id":        {bare, 9},
		"anonymous observer": {(&proto.ElectionHello{ID: proto.AnonymousObserver, Addrs: addrs[:1]}).Append(nil), -1},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMesh(t, 5, nil)
			c1 := dialRaw(t, m.addr)
			v := vote(3)
			mustWrite(t, c1, append(c.hello, frame(v)...))
			m.up(c.from)
			got := m.received(c.from)
			assert.Equal(t, v, got)
			m.Send(c.from, &v)
			got = readFrame(t, c1)
			assert.Equal(t, v, got, "back")
		})
	}
}

// TestDialsBackSmallerID checks that connections from peers with smaller ids are closed and that
// these peers are dialed: at the addresses in their hello, or else at the configured ones.
func TestDialsBackSmallerID(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		hello func(peer proto.HostPort) []byte
		known bool
		tries int // a mesh also dials a known peer without being asked
	}{
		"unknown": {func(peer proto.HostPort) []byte {
			return (&proto.ElectionHello{ID: 2, Addrs: []proto.HostPort{peer}}).Append(nil)
		}, false, 1},
		"wildcard": {func(peer proto.HostPort) []byte {
			return (&proto.ElectionHello{ID: 2, Addrs: []proto.HostPort{{Host: "0.0.0.0", Port: peer.Port}}}).Append(nil)
		}, true, 2},
		"only the id": {func(proto.HostPort) []byte { return proto.AppendInt64(nil, 2) }, true, 2},
	} {
		t.Run(name, func(t *testing.T) {
			peer := listenRaw(t)
			addr := hostPort(t, peer.Addr())
			m := newMesh(t, 5, nil)
			if c.known {
				m.SetPeers([]Peer{at(2, addr)})
			}
			for try := 1; try <= c.tries; try++ {
				if try == c.tries {
					caller := dialRaw(t, m.addr)
					mustWrite(t, caller, c.hello(addr))
					mustEnd(t, caller)
				}
				back := acceptRaw(t, peer)
				h, err := readHello(back)
				require.NoError(t, err)
				require.EqualValues(t, 5, h.ID)
				require.Len(t, h.Addrs, 1)
				require.Equal(t, m.addr, h.Addrs[0])
				m.up(2)
				v := vote(1)
				if try == 1 { // later the message is sent again by itself
					m.Send(2, &v)
				}
				got := readFrame(t, back)
				assert.Equal(t, v, got)
				m.mu.Lock()
				m.peers[2].conn.since = time.Time{} // make the connection look old
				m.mu.Unlock()
			}
		})
	}
}

// TestAsksToBeDialed checks that the mesh sends peers with larger ids only its hello, until one
// dials back.
func TestAsksToBeDialed(t *testing.T) {
	t.Parallel()
	peer := listenRaw(t)
	m := newMesh(t, 1, nil, at(2, hostPort(t, peer.Addr())))
	for range 2 {
		c := acceptRaw(t, peer)
		h, err := readHello(c)
		require.NoError(t, err)
		require.EqualValues(t, 1, h.ID)
		mustEnd(t, c)
	}
	c := dialRaw(t, m.addr)
	mustWrite(t, c, (&proto.ElectionHello{ID: 2, Addrs: []proto.HostPort{hostPort(t, peer.Addr())}}).Append(nil))
	m.up(2)
}

func TestLocalIDIsRejected(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.ErrorLevel)
	m := newMesh(t, 5, func(o *MeshOptions) { o.Log = zap.New(core) })
	c := dialRaw(t, m.addr)
	mustWrite(t, c, (&proto.ElectionHello{ID: 5, Addrs: []proto.HostPort{{Host: "127.0.0.5", Port: 3888}}}).Append(nil))
	mustEnd(t, c)
	requireSameID(t, logs, 5, m.addr.String(), "127.0.0.1:3888")
}

// requireSameID checks that two servers with the same id were reported exactly once.
func requireSameID(t *testing.T, logs *observer.ObservedLogs, id proto.ServerID, addrs ...string) {
	t.Helper()
	all := logs.FilterMessageSnippet("myid").All()
	if len(all) != 1 {
		t.Fatalf("%d messages about myid: %v, want 1", len(all), logs.All())
	}
	f := all[0].ContextMap()
	got := []string{fmt.Sprint(f["server"]), fmt.Sprint(f["other server"])}
	slices.Sort(got)
	slices.Sort(addrs)
	if f["id"] != int64(id) || !slices.Equal(got, addrs) {
		t.Errorf("%v, want server %d at %v", f, id, addrs)
	}
}

// TestTwoServersWithOneID connects two servers with the same id to a third one, whose id is smaller
// or larger.
func TestTwoServersWithOneID(t *testing.T) {
	t.Parallel()
	for _, id := range []proto.ServerID{1, 3} {
		core, logs := observer.New(zap.ErrorLevel)
		third := newMesh(t, 2, func(o *MeshOptions) { o.Log = zap.New(core) })
		a := newMesh(t, id, nil, at(2, third.addr))
		b := newMesh(t, id, nil, at(2, third.addr))
		wait.Until(t, "an error in the log", func() bool { return logs.Len() > 0 })
		a.Close()
		b.Close()
		requireSameID(t, logs, id, a.addr.String(), b.addr.String())
	}
}

// TestNewConnectionReplacesOld simulates a peer that has lost its connection while this side has
// not noticed that.
func TestNewConnectionReplacesOld(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 1, nil)
	v := vote(1)
	var old net.Conn
	for i := range 3 {
		c := dialRaw(t, m.addr)
		mustWrite(t, c, proto.AppendInt64(nil, 2))
		m.up(2)
		if i == 0 {
			m.Send(2, &v)
		} else {
			mustEnd(t, old)
		}
		got := readFrame(t, c) // the last message is sent again
		assert.Equal(t, v, got)
		old = c
	}
}

// A peer that was wiped between two connections would take an old report for the current state.
func TestReportIsNotResent(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 1, nil)
	for z := range proto.Zxid(2) {
		c := dialRaw(t, m.addr)
		mustWrite(t, c, proto.AppendInt64(nil, 2))
		m.up(2)
		wait.Until(t, "an empty queue", func() bool {
			m.mu.Lock()
			defer m.mu.Unlock()
			return m.peers[2].pending == nil
		})
		v := vote(z)
		v.History.Exists = true
		m.Send(2, &v)
		assert.Equal(t, z, readFrame(t, c).Zxid)
	}
}

func TestReconnects(t *testing.T) {
	t.Parallel()
	peer := listenRaw(t)
	m := newMesh(t, 5, nil, at(2, hostPort(t, peer.Addr())))
	v := vote(1)
	for i := range 3 {
		c := acceptRaw(t, peer)
		_, err := readHello(c)
		require.NoError(t, err)
		m.up(2)
		if i == 0 {
			m.Send(2, &v)
		}
		got := readFrame(t, c)
		assert.Equal(t, v, got)
		c.Close()
	}
	peer.Close()
	m.next(func(e Event) bool { return e == Event(PeerDown{2}) })
}

// TestNewestMessageOnly sends several messages to a peer that is not connected yet.
func TestNewestMessageOnly(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 1, nil, at(2))
	for z := range proto.Zxid(5) {
		v := vote(z)
		m.Send(2, &v)
	}
	c := dialRaw(t, m.addr)
	mustWrite(t, c, proto.AppendInt64(nil, 2))
	got := readFrame(t, c)
	assert.EqualValues(t, 4, got.Zxid)
	v := vote(9)
	m.Send(2, &v)
	got = readFrame(t, c)
	assert.Equal(t, v, got)
}

func TestInboxDropsOldest(t *testing.T) {
	t.Parallel()
	in := inbox{wake: make(chan struct{}, 1)}
	for i := range 3 * maxReceived {
		in.put(PeerDown{7})
		in.put(Received{From: 2, Notification: vote(proto.Zxid(i))})
		in.put(PeerUp{7})
	}
	events := in.take()
	if len(events) != maxReceived+1 || events[len(events)-1] != Event(PeerUp{7}) {
		t.Fatalf("%d events, the last %+v; want %d and PeerUp{7}",
			len(events), events[len(events)-1], maxReceived+1)
	}
	for i, e := range events[:maxReceived] {
		if got := e.(Received).Notification.Zxid; got != proto.Zxid(2*maxReceived+i) {
			t.Fatalf("event %d is %v, want %v", i, got, proto.Zxid(2*maxReceived+i))
		}
	}
	assert.Nil(t, in.take(), "not empty")
}

// TestInvalidInputOnElectionPort checks that invalid bytes end their own connection, are logged,
// and have no other effect.
func TestInvalidInputOnElectionPort(t *testing.T) {
	t.Parallel()
	core, logs := observer.New(zap.InfoLevel)
	m := newMesh(t, 1, func(o *MeshOptions) { o.Log = zap.New(core) })
	good := dialRaw(t, m.addr)
	mustWrite(t, good, proto.AppendInt64(nil, 2))
	m.up(2)
	hello := proto.AppendInt64(nil, 3)
	short := frame(vote(1))[:4+27]
	proto.PutInt32(short, 27)
	state := frame(vote(1))
	state[7] = 9
	config := frame(vote(1))
	proto.PutInt32(config[4+40:], 1<<20)
	for name, b := range map[string][]byte{
		"another protocol":   []byte("GET / HTTP/1.1\r\n\r\n"),
		"unknown version":    proto.AppendInt64(nil, -65534),
		"2 GB of addresses":  append((&proto.ElectionHello{ID: 3}).Append(nil)[:16], 0x7f, 0xff, 0xff, 0xff),
		"no address":         append((&proto.ElectionHello{ID: 3}).Append(nil)[:16], 0, 0, 0, 3, 'a', 'b', 'c'),
		"no length":          append(bytes.Clone(hello), 0, 0, 0, 0),
		"negative length":    append(bytes.Clone(hello), 0xff, 0xff, 0xff, 0xff),
		"length over limit":  append(bytes.Clone(hello), 0, 8, 0, 1),
		"27 bytes":           append(bytes.Clone(hello), short...),
		"unknown state":      append(bytes.Clone(hello), state...),
		"configuration long": append(bytes.Clone(hello), config...),
	} {
		before := logs.Len()
		c := dialRaw(t, m.addr)
		mustWrite(t, c, b)
		mustEnd(t, c)
		wait.Until(t, name, func() bool { return logs.Len() > before })
	}
	v := vote(8)
	mustWrite(t, good, frame(v))
	assert.Equal(t, v, m.received(2))
}

func TestHandshakeTimeout(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 1, func(o *MeshOptions) { o.HandshakeTimeout = shortTimeout })
	c := dialRaw(t, m.addr)
	mustWrite(t, c, []byte{0xff, 0xff})
	mustEnd(t, c)
	// The limit does not apply to a peer that is silent after its hello.
	c = dialRaw(t, m.addr)
	mustWrite(t, c, proto.AppendInt64(nil, 2))
	m.up(2)
	require.NoError(t, c.SetReadDeadline(time.Now().Add(shortTimeout*3/2)))
	var b [1]byte
	_, err := c.Read(b[:])
	assert.ErrorIs(t, err, os.ErrDeadlineExceeded, "closed")
}

func TestTooManyUnknownPeers(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 1, nil)
	for i := range maxUnknownPeers {
		mustWrite(t, dialRaw(t, m.addr), proto.AppendInt64(nil, int64(10+i)))
		m.up(proto.ServerID(10 + i))
	}
	c := dialRaw(t, m.addr)
	mustWrite(t, c, proto.AppendInt64(nil, 1000))
	mustEnd(t, c)
	m.SetPeers([]Peer{at(1000)})
	mustWrite(t, dialRaw(t, m.addr), proto.AppendInt64(nil, 1000))
	m.up(1000)
}

// TestSetPeers adds, moves and removes a peer.
func TestSetPeers(t *testing.T) {
	t.Parallel()
	m := newMesh(t, 5, nil)
	gone, peer := freePort(t), listenRaw(t)
	m.SetPeers([]Peer{at(5, m.addr), at(2, gone)})
	m.next(func(e Event) bool { return e == Event(PeerDown{2}) })
	m.SetPeers([]Peer{at(2, gone, hostPort(t, peer.Addr()))}) // the address that answers is used
	c := acceptRaw(t, peer)
	m.up(2)
	m.SetPeers(nil)
	_, err := readHello(c)
	require.NoError(t, err)
	v := vote(1)
	m.Send(2, &v) // a removed server still gets messages
	got := readFrame(t, c)
	assert.Equal(t, v, got)
	c.Close()
	wait.Until(t, "the deletion of the removed peer", func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return len(m.peers) == 0
	})
	m.Send(2, &v) // there is no such peer any more
}

// TestNamesAreResolvedAgain gives a host name another address.
func TestNamesAreResolvedAgain(t *testing.T) {
	t.Parallel()
	hosts := []net.Listener{listenRaw(t), listenRaw(t)}
	var mu sync.Mutex
	now := 0
	m := newMesh(t, 5, func(o *MeshOptions) {
		o.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != "peer.example:3888" {
				return nil, fmt.Errorf("unexpected %s", address)
			}
			mu.Lock()
			defer mu.Unlock()
			return (&net.Dialer{}).DialContext(ctx, network, hosts[now].Addr().String())
		}
	}, at(2, proto.HostPort{Host: "peer.example", Port: 3888}))
	c := acceptRaw(t, hosts[0])
	m.up(2)
	mu.Lock()
	now = 1
	mu.Unlock()
	c.Close()
	acceptRaw(t, hosts[1])
	m.up(2)
}

func TestBindRetries(t *testing.T) {
	t.Parallel()
	addr := freePort(t) // the kernel could give one of its own ports to another connection
	taken, err := net.Listen("tcp", addr.String())
	require.NoError(t, err)
	defer taken.Close()
	o := MeshOptions{ID: 1, Addrs: []proto.HostPort{addr}, BindTries: 3}
	if m, err := startMesh(t.Context(), o, time.Millisecond); err == nil {
		m.Close()
		t.Error("bound twice")
	}
	ctx, cancel := context.WithCancel(t.Context())
	o.BindTries = 0
	core, logs := observer.New(zap.ErrorLevel)
	o.Log = zap.New(core)
	ended := make(chan error)
	start := func() {
		m, err := startMesh(ctx, o, time.Millisecond)
		if err == nil {
			m.Close()
		}
		ended <- err
	}
	go start()
	wait.Until(t, "more attempts to bind", func() bool { return logs.Len() >= 5 })
	cancel()
	assert.Error(t, <-ended, "bound twice")
	ctx = t.Context()
	go start()
	taken.Close()
	assert.NoError(t, <-ended)
	// One address that can be bound is enough.
	occupied := newMesh(t, 2, nil).addr
	o.BindTries, o.Addrs = 1, []proto.HostPort{occupied, addr}
	go start()
	assert.NoError(t, <-ended)
}

// TestIPv6AndAllIPs reads from the log which addresses a mesh tries to bind. The ports are out of
// range, so each try fails before it resolves a name or opens a socket.
func TestIPv6AndAllIPs(t *testing.T) {
	t.Parallel()
	addrs := []proto.HostPort{
		{Host: "::1", Port: 70001}, {Host: "127.0.0.1", Port: 70001}, {Host: "localhost", Port: 70002},
	}
	for allIPs, want := range map[bool][]string{
		false: {"127.0.0.1:70001", "[::1]:70001", "localhost:70002"},
		true:  {":70001", ":70002"},
	} {
		core, logs := observer.New(zap.ErrorLevel)
		o := MeshOptions{Net: Net{Log: zap.New(core)}, ID: 1, Addrs: addrs, ListenAllIPs: allIPs, BindTries: 1}
		if m, err := StartMesh(t.Context(), o); err == nil {
			m.Close()
			t.Fatal("bound a port that is out of range")
		}
		var got []string
		for _, entry := range logs.All() {
			got = append(got, fmt.Sprint(entry.ContextMap()["address"]))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("ListenAllIPs=%v: tried %q, want %q", allIPs, got, want)
		}
	}
}

// TestDialIPv6 checks the address that a mesh dials. The connection itself uses 127.0.0.1.
func TestDialIPv6(t *testing.T) {
	t.Parallel()
	a := newMesh(t, 1, nil)
	b := newMesh(t, 2, func(o *MeshOptions) {
		o.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			if network != "tcp" || address != "[::1]:3888" {
				t.Errorf("dialed %s %s, want tcp [::1]:3888", network, address)
			}
			return new(net.Dialer).DialContext(ctx, "tcp", a.addr.String())
		}
	}, at(1, proto.HostPort{Host: "::1", Port: 3888}))
	a.up(2)
	b.up(1)
}

func TestElectionPeers(t *testing.T) {
	c, err := quorum.ParseConfig("server.1=a:1:2:participant\nserver.2=b:1:2:observer\nversion=1")
	require.NoError(t, err)
	next, err := quorum.ParseConfig("server.1=a:1:3:participant\nserver.3=[::1]:1:2:participant\nversion=2")
	require.NoError(t, err)
	assert.Contains(t, []string{
		"[{1 [a:2 a:3]} {2 [b:2]} {3 [[::1]:2]}]",
		"[{1 [a:2 a:3]} {2 [b:2]} {3 [[0:0:0:0:0:0:0:1]:2]}]",
	}, fmt.Sprint(ElectionPeers(c, next, nil)))
}

// TestRedialDelays follows the delays after a stable connection has broken, for a peer that accepts
// connections but does not keep them.
func TestRedialDelays(t *testing.T) {
	m := newMesh(t, 1, nil)
	near, far := net.Pipe()
	defer far.Close()
	c := newConn(near)
	c.since = time.Now().Add(-stableAfter)
	p := &peer{m: m.Mesh, id: 2, conn: c, backoff: maxBackoff}
	p.dropConn(c, io.EOF)
	assert.LessOrEqual(t, time.Until(p.dialAt), time.Duration(0), "the first attempt is delayed")
	for _, want := range []time.Duration{quickBackoff, minBackoff, 2 * minBackoff} {
		if p.backoff != want {
			t.Errorf("delay %v, want %v", p.backoff, want)
		}
		p.delayDial()
	}
}
