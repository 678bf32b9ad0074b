package transport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"zebu/election"
	"zebu/proto"
	"zebu/quorum"
	"zebu/test/harness/wait"
)

// member is a server that only takes part in elections, over a mesh. It shows what the owner of
// both must do.
type member struct {
	id        proto.ServerID
	mesh      *Mesh
	decisions chan election.Decision
	again     chan proto.ServerID // starts another election, in which that server is unreachable
	stop      chan struct{}
	ended     chan struct{}
}

func startMember(t *testing.T, config *quorum.Config, id proto.ServerID, zxid proto.Zxid) *member {
	t.Helper()
	at := config.Member(id).Addrs[0]
	mesh, err := StartMesh(t.Context(), MeshOptions{
		Net:              Net{Log: errorLog(t)},
		ID:               id,
		Addrs:            []proto.HostPort{{Host: at.Host, Port: at.Election}},
		BindTries:        1,
		HandshakeTimeout: testTimeout,
		ConnectTimeout:   testTimeout,
		Peers:            ElectionPeers(config),
	})
	require.NoError(t, err)
	m := &member{id, mesh, make(chan election.Decision, 10), make(chan proto.ServerID), make(chan struct{}), make(chan struct{})}
	go m.loop(config, zxid)
	t.Cleanup(m.kill)
	return m
}

func (m *member) kill() {
	select {
	case <-m.stop:
	default:
		close(m.stop)
	}
	<-m.ended
	m.mesh.Close()
}

func (m *member) loop(config *quorum.Config, zxid proto.Zxid) {
	defer close(m.ended)
	begin := time.Now()
	now := func() proto.Millis { return proto.Millis(time.Since(begin).Milliseconds()) }
	e := election.New(election.Options{ID: m.id, Committed: config})
	e.Start(now(), zxid, zxid.Epoch())
	timer := time.NewTimer(0)
	defer timer.Stop()
	var gone proto.ServerID
	for {
		r := e.Ready()
		for i := range r.Messages {
			m.mesh.Send(r.Messages[i].To, &r.Messages[i].Notification)
		}
		if r.Decision != nil && r.Decision.Vote.Leader == gone {
			// Notifications of the previous election were still in transit. There is no server at
			// that address, so elect again.
			e.Start(now(), zxid, zxid.Epoch())
			continue
		}
		if r.Decision != nil {
			m.decisions <- *r.Decision
		}
		wait := time.Hour
		if r.Wake != 0 {
			wait = time.Until(begin.Add(time.Duration(r.Wake) * time.Millisecond))
		}
		timer.Reset(wait)
		select {
		case <-m.stop:
			return
		case gone = <-m.again:
			e.Start(now(), zxid, zxid.Epoch())
		case <-timer.C:
			e.Tick(now())
		case <-m.mesh.Wake():
			for _, event := range m.mesh.Events() {
				switch event := event.(type) {
				case Received:
					_ = e.Recv(now(), event.From, &event.Notification)
				case PeerUp:
					e.PeerUp(now(), event.ID)
				case PeerDown:
					e.PeerDown(now(), event.ID)
				}
			}
		}
	}
}

func (m *member) awaitDecision(t *testing.T, leader proto.ServerID, state proto.PeerState) {
	t.Helper()
	select {
	case d := <-m.decisions:
		if d.Vote.Leader != leader || d.State != state {
			t.Errorf("server %d: %+v, want %v of %d", m.id, d, state, leader)
		}
	case <-time.After(testTimeout):
		t.Fatalf("server %d: no decision", m.id)
	}
}

func ensemble(t *testing.T, roles ...string) *quorum.Config {
	t.Helper()
	var text strings.Builder
	for i, role := range roles {
		fmt.Fprintf(&text, "server.%d=127.0.0.1:%d:%d:%s\n", i+1, freePort(t).Port, freePort(t).Port, role)
	}
	c, err := quorum.ParseConfig(text.String())
	require.NoError(t, err)
	return c
}

// TestElection runs elections of three voters and an observer over sockets: at the start, when the
// leader has stopped, and when it has returned.
func TestElection(t *testing.T) {
	t.Parallel()
	config := ensemble(t, "participant", "participant", "participant", "observer")
	one := startMember(t, config, 1, 0x100000001)
	two := startMember(t, config, 2, 0x100000002)
	one.awaitDecision(t, 2, proto.Following)
	two.awaitDecision(t, 2, proto.Leading)
	// Server 3 starts only now. Otherwise 1 and 3 could have elected 3 before they knew of 2.
	three := startMember(t, config, 3, 0x100000001)
	four := startMember(t, config, 4, 0)
	three.awaitDecision(t, 2, proto.Following)
	four.awaitDecision(t, 2, proto.Observing)

	two.kill()
	for _, m := range []*member{one, three, four} {
		m.again <- 2
	}
	one.awaitDecision(t, 3, proto.Following)
	three.awaitDecision(t, 3, proto.Leading)
	four.awaitDecision(t, 3, proto.Observing)

	// Server 2 has the newest history, but the ensemble has a leader and continues.
	two = startMember(t, config, 2, 0x100000002)
	two.awaitDecision(t, 3, proto.Following)
}

// TestElectionOfTwo starts the server with the larger id later.
func TestElectionOfTwo(t *testing.T) {
	t.Parallel()
	config := ensemble(t, "participant", "participant")
	one := startMember(t, config, 1, 0x100000001)
	wait.Until(t, "an attempt to connect", func() bool {
		one.mesh.mu.Lock()
		defer one.mesh.mu.Unlock()
		return one.mesh.peers[2].down
	})
	two := startMember(t, config, 2, 0)
	one.awaitDecision(t, 1, proto.Leading)
	two.awaitDecision(t, 1, proto.Following)
}
