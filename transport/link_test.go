package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/sock"
	"zebu/proto"
	"zebu/test/harness/wait"
)

// testLeader is a quorum port whose owner is the test.
type testLeader struct {
	*Listener
	addr   proto.HostPort
	events chan LinkEvent
}

func newLeader(t *testing.T, edit func(o *ListenOptions)) *testLeader {
	t.Helper()
	events := make(chan LinkEvent)
	o := ListenOptions{
		Net:              Net{Log: errorLog(t)},
		Addrs:            []proto.HostPort{freePort(t)},
		HandshakeTimeout: testTimeout,
		Link:             LinkOptions{Events: events, Timeout: testTimeout},
	}
	if edit != nil {
		edit(&o)
	}
	l, err := Listen(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(l.Close)
	return &testLeader{l, o.Addrs[0], events}
}

// join connects a learner. It returns both ends of the link when the learner's first packet has
// arrived.
func (l *testLeader) join(t *testing.T, edit func(o *DialOptions)) (learner *Link, events chan LinkEvent, leader *Link) {
	t.Helper()
	events = make(chan LinkEvent)
	o := DialOptions{Net: Net{Log: errorLog(t)}, Addrs: []proto.HostPort{l.addr}, Timeout: testTimeout, Link: LinkOptions{Events: events, Timeout: testTimeout}}
	if edit != nil {
		edit(&o)
	}
	learner, err := Dial(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() { learner.Close(nil) })
	learner.Send(samples[0])
	e := await(t, l.events)
	require.Len(t, e.Packets, 1)
	require.Equal(t, proto.PacketFollowerInfo, e.Packets[0].Type)
	return learner, events, e.Link
}

func await(t *testing.T, events <-chan LinkEvent) LinkEvent {
	t.Helper()
	select {
	case e := <-events:
		return e
	case <-time.After(testTimeout):
		t.Fatal("no event")
		panic("not reached")
	}
}

// awaitPackets waits for n packets of one link.
func awaitPackets(t *testing.T, events <-chan LinkEvent, n int) []proto.QuorumPacket {
	t.Helper()
	var got []proto.QuorumPacket
	for len(got) < n {
		e := await(t, events)
		require.NoError(t, e.Err)
		got = append(got, e.Packets...)
	}
	return got
}

func proposal(i int) proto.QuorumPacket {
	return proto.QuorumPacket{Type: proto.PacketProposal, Zxid: proto.Zxid(i), Data: bytes.Repeat([]byte{byte(i)}, i%300)}
}

func TestLinkKeepsOrder(t *testing.T) {
	t.Parallel()
	l := newLeader(t, nil)
	learner, events, leader := l.join(t, nil)
	const n = 60_000 // more than the sockets' buffers hold; nothing is read before they are full
	for i := 0; i < n; i += 2 {
		leader.Send(proposal(i), proposal(i+1))
	}
	for i, p := range awaitPackets(t, events, n) {
		if want := proposal(i); p.Zxid != want.Zxid || !bytes.Equal(p.Data, want.Data) {
			t.Fatalf("packet %d is %v %v, want %v and its data", i, p.Type, p.Zxid, want.Zxid)
		}
	}
	learner.Send(proto.QuorumPacket{Type: proto.PacketAck, Zxid: n})
	got := awaitPackets(t, l.events, 1)
	assert.EqualValues(t, n, got[0].Zxid)
	wait.Until(t, "empty queues", func() bool {
		packets, bytes := leader.Queued()
		return packets == 0 && bytes == 0
	})
	why := errors.New("the end")
	leader.Close(why)
	assert.ErrorIs(t, leader.Err(), why)
	e := await(t, events)
	assert.ErrorIs(t, e.Err, io.EOF)
	assert.Same(t, learner, e.Link)
	leader.Send(proposal(1)) // this has no effect
	leader.Stream(bytes.NewReader(nil))
}

// TestSlowLearner fills the queue for a learner that reads nothing. The link must end, and Send
// must not block.
func TestSlowLearner(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*ListenOptions){
		"bytes":   func(o *ListenOptions) { o.Link.QueueBytes = 1 << 20 },
		"packets": func(o *ListenOptions) { o.Link.QueuePackets = 1000 },
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t, edit)
			c := dialRaw(t, l.addr)
			mustWrite(t, c, encode(samples[0]))
			link := await(t, l.events).Link
			p := proto.QuorumPacket{Type: proto.PacketProposal, Data: make([]byte, 32<<10)}
			for n := 0; link.Err() == nil; n++ {
				require.NotEqual(t, 1_000_000, n, "no limit")
				link.Send(p)
			}
			if e := await(t, l.events); e.Err != ErrQueueFull || e.Link != link {
				t.Errorf("got %+v, want ErrQueueFull on the slow learner's link", e)
			}
			if _, err := io.Copy(io.Discard, c); err != nil && isTimeout(err) {
				t.Error("still open")
			}
		})
	}
}

func isTimeout(err error) bool {
	var e net.Error
	return errors.As(err, &e) && e.Timeout()
}

// snapshot returns a stream that contains its own length, unlike packets.
func snapshot(n int) []byte {
	b := proto.AppendInt32(nil, int32(n))
	return append(b, bytes.Repeat([]byte("zebu"), n)...)
}

// TestSnapshotInStream sends snapshots between packets.
func TestSnapshotInStream(t *testing.T) {
	t.Parallel()
	l := newLeader(t, nil)
	learner, events, leader := l.join(t, nil)
	for _, n := range []int{0, 1, 20_000, 200_000} {
		want := snapshot(n)
		leader.Send(proposal(1), proto.QuorumPacket{Type: proto.PacketSnap, Zxid: 5})
		leader.Stream(bytes.NewReader(want))
		leader.Send(proposal(2), proposal(3))
		var types []proto.PacketType
		var e LinkEvent
		for e.Snapshot == nil {
			e = await(t, events)
			for _, p := range e.Packets {
				types = append(types, p.Type)
			}
		}
		assert.Equal(t, []proto.PacketType{proto.PacketProposal, proto.PacketSnap}, types)
		got := make([]byte, len(want))
		if _, err := io.ReadFull(e.Snapshot, got); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes differ, %v", len(got), err)
		}
		learner.Resume()
		e = await(t, l.events)
		assert.True(t, e.Sent)
		assert.Same(t, leader, e.Link)
		if got := awaitPackets(t, events, 2); len(got) != 2 || got[0].Zxid != 2 || got[1].Zxid != 3 {
			t.Errorf("got %+v, want the packets with the zxids 2 and 3", got)
		}
	}
	// A link may end in the middle of a snapshot, or before Resume is called.
	leader.Send(proto.QuorumPacket{Type: proto.PacketSnap, Zxid: 5})
	leader.Stream(writerTo(func(w io.Writer) (int64, error) {
		n, err := w.Write(make([]byte, 10))
		return int64(n), errors.Join(err, errors.New("disk error"))
	}))
	e := await(t, events)
	got, err := io.ReadAll(e.Snapshot)
	if len(got) != 10 {
		t.Errorf("%d bytes, %v; want 10", len(got), err)
	}
	e = await(t, l.events)
	require.Error(t, e.Err)
	assert.Error(t, leader.Err())
	learner.Close(nil)
}

type writerTo func(io.Writer) (int64, error)

func (f writerTo) WriteTo(w io.Writer) (int64, error) { return f(w) }

// TestSilence checks that a link ends if its peer is connected but sends nothing.
func TestSilence(t *testing.T) {
	t.Parallel()
	l := newLeader(t, nil)
	_, _, leader := l.join(t, nil)
	leader.SetTimeout(20 * time.Millisecond)
	e := await(t, l.events)
	assert.ErrorIs(t, e.Err, ErrSilent)
	// The leader's timeout can be removed. The learner then finds that the leader is silent.
	learner, events, leader := l.join(t, func(o *DialOptions) { o.Link.Timeout = 0 })
	leader.SetTimeout(time.Hour)
	leader.SetTimeout(0)
	learner.SetTimeout(20 * time.Millisecond)
	e = await(t, events)
	assert.ErrorIs(t, e.Err, ErrSilent)
	e = await(t, l.events)
	assert.Error(t, e.Err)
}

// TestLongSnapshotIsNotSilence sends a snapshot for longer than the peer may be silent.
func TestLongSnapshotIsNotSilence(t *testing.T) {
	t.Parallel()
	l := newLeader(t, func(o *ListenOptions) { o.Link.Timeout = shortTimeout })
	learner, events, leader := l.join(t, nil)
	const parts = 20
	leader.Send(proto.QuorumPacket{Type: proto.PacketSnap})
	leader.Stream(writerTo(func(w io.Writer) (int64, error) {
		tick := time.NewTicker(shortTimeout / 10)
		defer tick.Stop()
		for range parts {
			<-tick.C
			if _, err := w.Write([]byte{1}); err != nil {
				return 0, err
			}
		}
		return parts, nil
	}))
	e := await(t, events)
	_, err := io.ReadFull(e.Snapshot, make([]byte, parts))
	require.NoError(t, err)
	learner.Resume()
	learner.Send(proto.QuorumPacket{Type: proto.PacketAck})
	var sent, acked bool
	for !sent || !acked { // in either order
		e := await(t, l.events)
		require.NoError(t, e.Err)
		sent = sent || e.Sent
		acked = acked || len(e.Packets) > 0
	}
}

// TestPeerThatDoesNotRead tests a half-open connection, seen from the side that writes.
func TestPeerThatDoesNotRead(t *testing.T) {
	t.Parallel()
	l := newLeader(t, nil)
	c := dialRaw(t, l.addr)
	mustWrite(t, c, encode(samples[0]))
	link := await(t, l.events).Link
	link.Stream(writerTo(func(w io.Writer) (int64, error) {
		link.SetTimeout(50 * time.Millisecond)
		for n := int64(0); ; n += 1 << 20 {
			if _, err := w.Write(make([]byte, 1<<20)); err != nil {
				return n, err
			}
		}
	}))
	e := await(t, l.events)
	assert.ErrorIs(t, e.Err, ErrSilent)
}

// TestBusyPeerIsNotSilent tests a peer that reads nothing for longer than the timeout, but sends.
func TestBusyPeerIsNotSilent(t *testing.T) {
	t.Parallel()
	l := newLeader(t, func(o *ListenOptions) { o.Link.Timeout = shortTimeout })
	c := dialRaw(t, l.addr)
	mustWrite(t, c, encode(samples[0]))
	link := await(t, l.events).Link
	const size = 32 << 20 // more than the sockets take
	link.Stream(writerTo(func(w io.Writer) (int64, error) {
		n, err := w.Write(make([]byte, size))
		return int64(n), err
	}))
	tick := time.NewTicker(shortTimeout / 10)
	defer tick.Stop()
	for range 15 {
		<-tick.C
		mustWrite(t, c, encode(proto.QuorumPacket{Type: proto.PacketProgress}))
		awaitPackets(t, l.events, 1)
	}
	if _, err := io.CopyN(io.Discard, c, size); err != nil {
		t.Fatalf("the bytes did not arrive: %v; the link has %v", err, link.Err())
	}
}

// TestInvalidInputOnQuorumPort checks that invalid bytes end their own connection and do not reach
// the owner.
func TestInvalidInputOnQuorumPort(t *testing.T) {
	t.Parallel()
	l := newLeader(t, func(o *ListenOptions) { o.Link.MaxPacket = 1 << 10 })
	_, _, leader := l.join(t, nil)
	for name, b := range map[string][]byte{
		"another protocol": []byte("GET / HTTP/1.1\r\n\r\n"),
		"another packet":   encode(samples[1]),
		"a TLS hello":      {0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3},
	} {
		t.Run(name, func(t *testing.T) {
			c := dialRaw(t, l.addr)
			mustWrite(t, c, b)
			mustEnd(t, c)
		})
	}
	c := dialRaw(t, l.addr)
	mustWrite(t, c, append(encode(samples[0]), encode(samples[2])...)) // longer than MaxPacket
	e := await(t, l.events)
	assert.Len(t, e.Packets, 1)
	e = await(t, l.events)
	assert.ErrorIs(t, e.Err, proto.ErrLength)
	assert.NotSame(t, leader, e.Link)
	assert.NoError(t, leader.Err())
}

// TestHandshakeCap checks that idle connections are limited, and do not keep a learner out.
func TestHandshakeCap(t *testing.T) {
	t.Parallel()
	l := newLeader(t, func(o *ListenOptions) { o.HandshakeTimeout = time.Hour })
	var idle []net.Conn
	for range sock.MaxHandshakes() {
		idle = append(idle, dialRaw(t, l.addr))
	}
	l.join(t, nil)
	mustEnd(t, idle[0])
	for _, c := range idle {
		c.Close()
	}
}

func TestHandshakeEndsInTime(t *testing.T) {
	t.Parallel()
	l := newLeader(t, func(o *ListenOptions) { o.HandshakeTimeout = 20 * time.Millisecond })
	mustEnd(t, dialRaw(t, l.addr))
}

func TestDialTries(t *testing.T) {
	t.Parallel()
	l := newLeader(t, nil)
	tries := 0
	dial := func(fail int) func(o *DialOptions) {
		tries = 0
		return func(o *DialOptions) {
			o.Delay = time.Millisecond
			o.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
				tries++
				if tries <= fail {
					return nil, errors.New("no route")
				}
				return (&net.Dialer{}).DialContext(ctx, network, address)
			}
		}
	}
	l.join(t, dial(4))
	o := DialOptions{Addrs: []proto.HostPort{l.addr}, Timeout: testTimeout, Link: LinkOptions{Events: make(chan LinkEvent)}}
	dial(5)(&o)
	_, err := Dial(t.Context(), o)
	assert.Error(t, err)
	assert.Equal(t, 5, tries)
	o.Timeout = time.Nanosecond
	dial(5)(&o)
	_, err = Dial(t.Context(), o)
	assert.Error(t, err)
	assert.Equal(t, 1, tries)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	o.Timeout = testTimeout
	dial(0)(&o)
	_, err = Dial(ctx, o)
	assert.ErrorIs(t, err, context.Canceled)
}

// TestMultipleAddresses checks that the learner finds the one address of the leader that works.
func TestMultipleAddresses(t *testing.T) {
	t.Parallel()
	l := newLeader(t, nil)
	l.join(t, func(o *DialOptions) { o.Addrs = []proto.HostPort{freePort(t), l.addr, l.addr, freePort(t)} })
}

// invertedConn inverts all bits. It stands for a layer that both sides must have, such as TLS.
type invertedConn struct{ net.Conn }

func (c invertedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	invert(b[:n])
	return n, err
}

func (c invertedConn) Write(b []byte) (int, error) {
	b = bytes.Clone(b)
	invert(b)
	return c.Conn.Write(b)
}

func invert(b []byte) {
	for i := range b {
		b[i] = ^b[i]
	}
}

func TestWrap(t *testing.T) {
	t.Parallel()
	wrap := func(c net.Conn) (net.Conn, error) { return invertedConn{c}, nil }
	l := newLeader(t, func(o *ListenOptions) { o.WrapAccepted = wrap })
	learner, _, _ := l.join(t, func(o *DialOptions) { o.WrapDialed = wrap })
	for i := range 100 {
		learner.Send(proposal(i))
	}
	awaitPackets(t, l.events, 100)
	plain := dialRaw(t, l.addr)
	mustWrite(t, plain, encode(samples[0]))
	mustEnd(t, plain)
	bad := errors.New("no certificate")
	o := DialOptions{Addrs: []proto.HostPort{l.addr}, Timeout: testTimeout}
	o.WrapDialed = func(net.Conn) (net.Conn, error) { return nil, bad }
	o.Delay = time.Millisecond
	_, err := Dial(t.Context(), o)
	assert.ErrorIs(t, err, bad)
	a := newMesh(t, 1, func(o *MeshOptions) { o.WrapAccepted, o.WrapDialed = wrap, wrap })
	b := newMesh(t, 2, func(o *MeshOptions) { o.WrapAccepted, o.WrapDialed = wrap, wrap }, at(1, a.addr))
	a.up(2)
	b.up(1)
}

// TestCloseWithLinks closes a listener whose owner no longer takes events.
func TestCloseWithLinks(t *testing.T) {
	t.Parallel()
	l := newLeader(t, nil)
	var learners []*Link
	for range 5 {
		learner, _, _ := l.join(t, nil)
		learners = append(learners, learner)
	}
	for i, learner := range learners {
		if i%2 == 0 {
			learner.Close(nil) // its last event waits in the inbox
		} else {
			learner.Send(proposal(i))
		}
	}
	l.Close()
	_, err := net.Dial("tcp", l.addr.String())
	assert.Error(t, err, "still listening")
	assert.Empty(t, l.links, "links are left")
}

func TestLinkErrorsNameThePeer(t *testing.T) {
	t.Parallel()
	l := newLeader(t, nil)
	learner, _, leader := l.join(t, nil)
	peer := fmt.Sprint(leader.Peer())
	learner.Close(nil)
	if e := await(t, l.events); !bytes.Contains([]byte(e.Err.Error()), []byte(peer)) {
		t.Errorf("%v does not name %s", e.Err, peer)
	}
}

type handlerFunc func(LinkEvent)

func (f handlerFunc) HandleEvent(e LinkEvent, _ <-chan struct{}) { f(e) }

// A handler may wait for StopListening, as a leader does when its role changes.
func TestStopListeningInHandler(t *testing.T) {
	t.Parallel()
	listener := make(chan *testLeader, 1)
	l := newLeader(t, func(o *ListenOptions) {
		events := o.Link.Events
		o.Link.Handler = handlerFunc(func(e LinkEvent) {
			select {
			case l := <-listener:
				l.StopListening()
			default:
			}
			if e.Err == nil {
				events <- e
			}
		})
	})
	learner, _, leader := l.join(t, nil)
	listener <- l
	learner.Send(proposal(1))
	await(t, l.events)
	if err := leader.Err(); !errors.Is(err, ErrClosed) {
		t.Errorf("the link has the error %v, want %v", err, ErrClosed)
	}
}
