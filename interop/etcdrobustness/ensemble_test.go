package etcdrobustness

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"zebu/internal/freeport"
	"zebu/internal/peers"
	"zebu/internal/peertest"
)

// build compiles zebu with the versions in its own go.mod.
func build(t *testing.T) *peers.Zebu {
	t.Helper()
	if binary := os.Getenv("ZEBU_BINARY"); binary != "" {
		return &peers.Zebu{Binary: binary}
	}
	binary := filepath.Join(t.TempDir(), "zebu")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", "../..", "-o", binary, "./cmd/zebu").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return &peers.Zebu{Binary: binary}
}

// member is a server of an ensemble.
type member struct {
	id               int
	quorum, election int // ports
	config           peers.Config
	etcd             string // endpoint
	process          *peers.Server
	numDeletions     int // number of times that its files were deleted
}

func (m *member) addr() string { return fmt.Sprintf("127.0.0.1:%d", m.config.Port) }

func (m *member) data() string { return filepath.Join(m.config.Dir, "data") }

// voters is the number of voters in an ensemble.
const voters = 3

// ensemble has three voters and sometimes an observer. They run until the end of the test.
type ensemble struct {
	t       *testing.T
	zebu    *peers.Zebu
	members []*member
	net     network
}

func start(t *testing.T, z *peers.Zebu, observers int) *ensemble {
	t.Helper()
	e := &ensemble{t: t, zebu: z}
	// This voter has a long syncLimit. If it is disconnected as the leader, it continues to lead
	// while the others elect another leader.
	longSyncLimitID := 1 + rand.IntN(voters)
	for id := 1; id <= voters+observers; id++ {
		m := &member{id: id, quorum: port(t), election: port(t), config: peers.Config{Dir: t.TempDir(), Port: port(t)}}
		p := port(t)
		m.etcd = fmt.Sprintf("127.0.0.1:%d", p)
		m.config.Extra = []string{"tickTime=200", "initLimit=50", "syncLimit=10", "snapCount=1000", fmt.Sprintf("etcd.clientPort=%d", p)}
		if id == longSyncLimitID {
			m.config.Extra[2] = "syncLimit=30"
		}
		if id > voters {
			m.config.Extra = append(m.config.Extra, "peerType=observer")
		}
		if err := os.MkdirAll(m.data(), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(m.data(), "myid"), fmt.Append(nil, id), 0o644); err != nil {
			t.Fatal(err)
		}
		e.members = append(e.members, m)
	}
	for _, m := range e.members {
		for _, o := range e.members {
			quorum, election := o.quorum, o.election
			if o != m { // each pair of servers has its own proxies
				quorum, election = e.net.startProxy(t, m.id, o.id, quorum), e.net.startProxy(t, m.id, o.id, election)
			}
			role := "participant"
			if o.id > voters {
				role = "observer"
			}
			m.config.Extra = append(m.config.Extra, fmt.Sprintf("server.%d=127.0.0.1:%d:%d:%s;127.0.0.1:%d", o.id, quorum, election, role, o.config.Port))
		}
		e.launch(m)
	}
	t.Cleanup(func() {
		for i, m := range e.members {
			m.process.Kill()
			if t.Failed() {
				t.Logf("log of server %d ends:\n%s", i+1, m.process.LogTail(60))
			}
		}
	})
	for _, m := range e.members {
		e.awaitServing(m)
	}
	return e
}

func port(t *testing.T) int {
	t.Helper()
	p, err := freeport.Next()
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func (e *ensemble) launch(m *member) {
	e.t.Helper()
	var err error
	if m.process, err = peers.Launch(e.zebu, m.config); err != nil {
		e.t.Fatal(err)
	}
}

func (e *ensemble) awaitServing(m *member) {
	e.t.Helper()
	if err := m.process.AwaitServing(e.t.Context()); err != nil {
		e.t.Fatal(err)
	}
}

// leader waits for a leader.
func (e *ensemble) leader() (leader *member) {
	e.t.Helper()
	peertest.Poll(e.t, time.Minute, "leader", func() bool {
		for _, m := range e.members {
			if peertest.WordField(m.addr(), "srvr", "Mode: ") == "leader" {
				leader = m
				return true
			}
		}
		return false
	})
	return leader
}

// follower returns a random member that does not lead, perhaps the observer. It waits until this
// member serves.
func (e *ensemble) follower() *member {
	e.t.Helper()
	leader := e.leader()
	for {
		if m := e.members[rand.IntN(len(e.members))]; m != leader {
			e.awaitServing(m)
			return m
		}
	}
}

func (e *ensemble) wait(d time.Duration) {
	select {
	case <-time.After(d):
	case <-e.t.Context().Done():
	}
}

func (e *ensemble) endpoints() (list []string) {
	for _, m := range e.members {
		list = append(list, m.etcd)
	}
	return list
}
