package ensemble

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
	"zebu/transport"
)

// voter is a member that takes part only in elections. It runs zebu's election and mesh together
// with servers of Apache ZooKeeper.
type voter struct {
	t         *testing.T
	id        proto.ServerID
	config    *quorum.Config
	mesh      *transport.Mesh
	decisions chan election.Decision
	ups       chan proto.ServerID // peers to which a connection was opened
	done      chan struct{}
	waiting   sync.WaitGroup

	mu    sync.Mutex
	conns []*recordingConn
}

// recordingConn is a connection that records all data from the peer.
type recordingConn struct {
	net.Conn
	v        *voter
	accepted bool
	bytes    []byte // guarded by v.mu
}

func (r *recordingConn) Read(b []byte) (int, error) {
	n, err := r.Conn.Read(b)
	r.v.mu.Lock()
	defer r.v.mu.Unlock()
	r.bytes = append(r.bytes, b[:n]...)
	return n, err
}

func (v *voter) record(accepted bool) func(net.Conn) (net.Conn, error) {
	return func(c net.Conn) (net.Conn, error) {
		r := &recordingConn{Conn: c, v: v, accepted: accepted}
		v.mu.Lock()
		defer v.mu.Unlock()
		v.conns = append(v.conns, r)
		return r, nil
	}
}

// startVoter runs the member with the given id as a voter until the end of the test.
func startVoter(t *testing.T, config *quorum.Config, id proto.ServerID, zxid proto.Zxid, epoch proto.Epoch, edit ...func(*transport.MeshOptions)) *voter {
	v := &voter{t: t, id: id, config: config, decisions: make(chan election.Decision, 10), ups: make(chan proto.ServerID, 100), done: make(chan struct{})}
	addr := config.Member(id).Addrs[0]
	o := transport.MeshOptions{
		Net:              transport.Net{WrapAccepted: v.record(true), WrapDialed: v.record(false), Log: zaptest.NewLogger(t)},
		ID:               id,
		Addrs:            []proto.HostPort{{Host: addr.Host, Port: addr.Election}},
		BindTries:        1,
		HandshakeTimeout: 10 * time.Second,
		ConnectTimeout:   5 * time.Second,
		Peers:            transport.ElectionPeers(config),
	}
	for _, f := range edit {
		f(&o)
	}
	var err error
	v.mesh, err = transport.StartMesh(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(v.end)
	v.waiting.Go(func() { v.loop(zxid, epoch) })
	return v
}

func (v *voter) end() {
	close(v.done)
	v.waiting.Wait()
	v.mesh.Close()
}

// loop runs the election. Only this goroutine uses it.
func (v *voter) loop(zxid proto.Zxid, epoch proto.Epoch) {
	begin := time.Now()
	now := func() proto.Millis { return proto.Millis(time.Since(begin).Milliseconds()) }
	e := election.New(election.Options{ID: v.id, Committed: v.config})
	e.Start(now(), zxid, epoch)
	for {
		r := e.Ready()
		for i := range r.Messages {
			v.mesh.Send(r.Messages[i].To, &r.Messages[i].Notification)
		}
		if r.Decision != nil {
			v.decisions <- *r.Decision
		}
		var wake <-chan time.Time
		if r.Wake != 0 {
			wake = time.After(time.Until(begin.Add(time.Duration(r.Wake) * time.Millisecond)))
		}
		select {
		case <-v.mesh.Wake():
			for _, event := range v.mesh.Events() {
				v.handle(e, now(), event)
			}
		case <-wake:
			e.Tick(now())
		case <-v.done:
			return
		}
	}
}

func (v *voter) handle(e *election.Election, now proto.Millis, event transport.Event) {
	switch event := event.(type) {
	case transport.Received:
		assert.NoError(v.t, e.Recv(now, event.From, &event.Notification))
	case transport.PeerUp:
		e.PeerUp(now, event.ID)
		select {
		case v.ups <- event.ID:
		default: // no test waits for it
		}
	case transport.PeerDown:
		e.PeerDown(now, event.ID)
	}
}

// receivedMessages returns the hellos and notifications that peers have sent so far.
func (v *voter) receivedMessages() (hellos, notifications [][]byte) {
	v.t.Helper()
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, r := range v.conns {
		b := r.bytes
		if r.accepted {
			n, err := proto.ElectionHelloSize(b)
			assert.NoError(v.t, err, "hello %x", b)
			if len(b) < n {
				continue
			}
			hellos = append(hellos, b[:n])
			b = b[n:]
		}
		for len(b) >= 4 {
			n := 4 + int(binary.BigEndian.Uint32(b))
			if n > len(b) {
				break
			}
			notifications = append(notifications, b[4:n])
			b = b[n:]
		}
	}
	return hellos, notifications
}

// awaitDecision waits for the end of the election.
func (v *voter) awaitDecision() election.Decision {
	v.t.Helper()
	select {
	case d := <-v.decisions:
		return d
	case <-time.After(wait.Limit):
		v.t.Fatalf("server %d: no decision", v.id)
		panic("not reached")
	}
}

// awaitPeer waits for a connection to a peer.
func (v *voter) awaitPeer(id proto.ServerID) {
	v.t.Helper()
	for deadline := time.After(wait.Limit); ; {
		select {
		case up := <-v.ups:
			if up == id {
				return
			}
		case <-deadline:
			v.t.Fatalf("server %d: no connection to %d", v.id, id)
		}
	}
}

// check compares the messages from Apache's servers with zebu's encoding of the same messages, byte
// by byte.
func (v *voter) check() {
	v.t.Helper()
	hellos, notifications := v.receivedMessages()
	assert.NotEmpty(v.t, notifications, "no notification")
	for _, b := range hellos {
		var h proto.ElectionHello
		if err := h.Decode(b); err != nil || !bytes.Equal(h.Append(nil), b) {
			v.t.Errorf("hello %x, decoded as %+v: %v; want the same bytes again", b, h, err)
		}
		want := proto.ElectionHello{ID: h.ID, Addrs: []proto.HostPort{{Host: "127.0.0.1", Port: v.config.Member(h.ID).Addrs[0].Election}}}
		if !bytes.Equal(want.Append(nil), b) {
			v.t.Errorf("hello of %d is %x, want %x", h.ID, b, want.Append(nil))
		}
	}
	for _, b := range notifications {
		var n proto.Notification
		if err := n.Decode(b); err != nil || !bytes.Equal(n.Append(nil), b) {
			v.t.Errorf("notification %x, decoded as %+v: %v; want the same bytes again", b, n, err)
		}
		assert.Equal(v.t, v.config.String(), n.Config, "configuration")
	}
}

// loopbackConfig returns the configuration of an ensemble on free local ports. types has the roles
// of its members.
func loopbackConfig(t *testing.T, types ...string) *quorum.Config {
	t.Helper()
	var text strings.Builder
	for i, role := range types {
		var ports [2]int
		for p := range ports {
			ports[p] = peertest.FreePort(t)
		}
		fmt.Fprintf(&text, "server.%d=127.0.0.1:%d:%d:%s\n", i+1, ports[0], ports[1], role)
	}
	c, err := quorum.ParseConfig(text.String())
	require.NoError(t, err)
	return c
}

// memberConfig returns the configuration of one server of the ensemble.
func memberConfig(t *testing.T, c *quorum.Config, id proto.ServerID) peers.Config {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "data"), 0o755))
	require.NoError(t,
		os.WriteFile(filepath.Join(dir, "data", "myid"), fmt.Appendln(nil, id), 0o644))
	extra := []string{"initLimit=20", "syncLimit=10"}
	for i := range c.Members {
		extra = append(extra, fmt.Sprintf("server.%d=%v", c.Members[i].ID, &c.Members[i]))
	}
	return peers.Config{Dir: dir, Extra: extra}
}

// startWithoutQuorum runs a server until the end of the test. The server cannot serve, because its
// peers only vote.
func startWithoutQuorum(t *testing.T, m peers.Factory, c peers.Config) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if s, err := peers.Start(ctx, m, c); err == nil {
			t.Errorf("%s serves", m.Name())
			s.Kill()
		}
	}()
	t.Cleanup(func() { cancel(); <-ended })
}

// TestApacheElectsZebu runs an election between an Apache server and zebu. Both must elect zebu,
// which has the greater id. Then the Apache server must connect to zebu's quorum port.
func TestApacheElectsZebu(t *testing.T) {
	t.Parallel()
	apache := peertest.Apache39(t)
	config := loopbackConfig(t, "participant", "participant", "participant", "observer")
	at := config.Member(3).Addrs[0]
	quorumPort, err := net.Listen("tcp", proto.HostPort{Host: at.Host, Port: at.Quorum}.String())
	require.NoError(t, err)
	defer quorumPort.Close()
	startWithoutQuorum(t, apache, memberConfig(t, config, 1))
	v := startVoter(t, config, 3, 0, 0)
	d := v.awaitDecision()
	assert.Equal(t, proto.Leading, d.State)
	assert.EqualValues(t, 3, d.Vote.Leader)
	defer time.AfterFunc(time.Minute, func() { quorumPort.Close() }).Stop()
	follower, err := quorumPort.Accept()
	require.NoError(t, err)
	defer follower.Close()
	var first [4]byte
	if _, err := io.ReadFull(follower, first[:]); err != nil || binary.BigEndian.Uint32(first[:]) != 11 {
		t.Errorf("first bytes of a follower: %x, %v; want FOLLOWERINFO", first, err)
	}
	v.check()
}

// TestZebuElectsApache does the reverse with a server of release 3.8. It must lead with zebu's
// vote, and listen on its quorum port.
func TestZebuElectsApache(t *testing.T) {
	t.Parallel()
	apache := peertest.Apache38(t)
	config := loopbackConfig(t, "participant", "participant", "participant")
	startWithoutQuorum(t, apache, memberConfig(t, config, 3))
	v := startVoter(t, config, 1, 0, 0)
	d := v.awaitDecision()
	assert.Equal(t, proto.Following, d.State)
	assert.EqualValues(t, 3, d.Vote.Leader)
	v.check()
	at := config.Member(3).Addrs[0]
	wait.Until(t, "quorum port of server 3", func() bool {
		c, err := net.Dial("tcp", proto.HostPort{Host: at.Host, Port: at.Quorum}.String())
		return err == nil && c.Close() == nil
	})
}

// TestZebuJoinsApache starts zebu after Apache's servers have elected a leader, once as a voter
// with the smallest id and once as an observer.
func TestZebuJoinsApache(t *testing.T) {
	t.Parallel()
	apache := peertest.Apache39(t)
	config := loopbackConfig(t, "participant", "participant", "participant", "observer")
	var starting sync.WaitGroup
	for _, id := range []proto.ServerID{2, 3} {
		c := memberConfig(t, config, id)
		starting.Add(1)
		go func() {
			defer starting.Done()
			s, err := peers.Start(t.Context(), apache, c)
			if err != nil {
				t.Error(err)
				return
			}
			t.Cleanup(s.Kill)
		}()
	}
	starting.Wait()
	if t.Failed() {
		return
	}
	// Apache's servers first send the votes that they had queued for this server while it did not
	// run. So it may still see the election, and the epoch before it.
	late := startVoter(t, config, 1, 0, 0)
	d := late.awaitDecision()
	assert.Equal(t, proto.Following, d.State, "a late voter")
	assert.EqualValues(t, 3, d.Vote.Leader, "a late voter")
	late.check()
	hellos, _ := late.receivedMessages()
	assert.NotEmpty(t, hellos, "no hello; servers with greater ids dial back")
	observer := startVoter(t, config, 4, 0, 0)
	d = observer.awaitDecision()
	assert.Equal(t, proto.Observing, d.State)
	assert.EqualValues(t, 3, d.Vote.Leader)
	assert.EqualValues(t, 1, d.Vote.Epoch)
}
