package lab

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// unsafeProtocol is a protocol that does not keep its guarantees. Server 1 always leads. It answers
// clients at once, and sends each command to the others without waiting for acknowledgements. It is
// also an example of how to add a protocol.
type unsafeProtocol struct {
	lossy bool // server 3 ignores every second command
}

func (unsafeProtocol) Name() string               { return "unsafe" }
func (unsafeProtocol) Reads(s Strategy) string    { return string(s) }
func (unsafeProtocol) Linearizable(Strategy) bool { return true }

func (p unsafeProtocol) Boot(s *Server) Node { return &unsafeNode{s: s, p: p} }

// unsafeNode keeps its log in memory, so a crash loses it.
type unsafeNode struct {
	s   *Server
	p   unsafeProtocol
	log []int
}

func (n *unsafeNode) Start() {
	if n.s.ID() == 1 {
		n.s.RecordRole("leader", 1, 1, "")
		n.s.RecordServing(true, 1, 0)
		return
	}
	n.s.RecordRole("follower", 1, 1, "")
}

func (n *unsafeNode) add(cmd int) {
	at := len(n.log)
	n.log = append(n.log, cmd)
	n.s.Logged(cmd, 1, int64(at))
	n.s.RecordCommit(at, cmd, 1, int64(at))
}

func (n *unsafeNode) Recv(_ int, m *Message) {
	if cmd := m.Body.(int); !n.p.lossy || n.s.ID() != 3 || cmd%2 == 0 {
		n.add(cmd)
	}
}

func (n *unsafeNode) Write(c *Command) {
	if n.s.ID() != 1 {
		n.s.Refuse(c, 1)
		return
	}
	n.s.Proposed(c.ID, 1, int64(len(n.log)))
	n.add(c.ID)
	n.s.Answer(c, len(n.log)-1)
	for id := 2; id <= 3; id++ {
		n.s.Send(id, &Message{Name: "COMMAND", Epoch: 1, Index: int64(len(n.log) - 1), Bytes: len(c.payload), Body: c.ID})
	}
}

func (n *unsafeNode) Read(c *Command, _ Strategy) { n.s.AnswerRead(c, len(n.log)) }
func (n *unsafeNode) PeerUp(int)                  {}
func (n *unsafeNode) PeerDown(int)                {}
func (n *unsafeNode) PeerLost(int)                {}
func (n *unsafeNode) Change([]int)                {}
func (n *unsafeNode) State() State                { return State{Role: n.s.role} }

// TestCheckersReportViolations checks that violations of a protocol's guarantees are reported.
func TestCheckersReportViolations(t *testing.T) {
	for _, tc := range []struct {
		name, text, want string
		lossy            bool
	}{
		{"a read that misses an answered write", "readers 3 quorum every 5ms\nat 20ms link server 1 > others x100", "misses", false},
		{"a history that starts again", "at 100ms crash server 1\nat 120ms start server 1", "other servers command", false},
		{"servers that apply different commands", "", "other servers command", true},
	} {
		sc, err := ParseScenario("unsafe", "servers 3\nduration 300ms\nwriters 2 every 10ms\n"+tc.text)
		require.NoError(t, err)
		w := newWorld(sc, unsafeProtocol{tc.lossy}, 1, true)
		w.start()
		w.runUntil(w.startTime + sc.Duration)
		r := w.finish()
		assert.Contains(t, strings.Join(r.Violations, "\n"), tc.want, tc.name)
	}
}

// TestCutOfCommitted checks that removing a committed entry from a log is reported.
func TestCutOfCommitted(t *testing.T) {
	sc, err := ParseScenario("s", "servers 3\nduration 200ms\nwriters 1 every 20ms")
	require.NoError(t, err)
	w := newWorld(sc, zabProtocol{}, 1, true)
	w.start()
	w.runUntil(w.startTime + 100*Millisecond)
	h := w.history[len(w.history)-1]
	w.servers[0].Removed(h.cmd, h.epoch, h.index, "a bug")
	r := w.finish()
	require.Len(t, r.Violations, 1)
	assert.Contains(t, r.Violations[0], "was committed")
}

// A leader that counted an ACK from before a synchronisation would commit too few copies.
func TestResentEntryMustRemainOnAQuorum(t *testing.T) {
	sc, err := ParseScenario("s", "servers 3\nduration 200ms\nwriters 1 every 20ms")
	require.NoError(t, err)
	w := newWorld(sc, zabProtocol{}, 1, true)
	w.start()
	w.runUntil(w.startTime + 100*Millisecond)
	h, followers := w.history[0], 0
	for _, s := range w.servers {
		if s.id != w.leaderID() {
			s.outstandingAtSync = map[entryRef]Micros{{0, h.epoch, h.index}: 0}
			s.Removed(h.cmd, h.epoch, h.index, "TRUNC")
			assert.Len(t, w.violations, followers, "only the second removal leaves no quorum")
			followers++
		}
	}
}

// Server 3 commits a write early. The leader has no ACK for it, so it truncates server 2's copy and
// proposes it again. That loses nothing, because the leader and server 3 are a quorum.
func TestEarlyCommitMayBeTruncatedElsewhere(t *testing.T) {
	r := executeText(t, Zebu, 1, "leader 1\nduration 1s\nat 0s disk server 1 server 2 x30\n"+
		"at 0s cut server 3 > server 1\nat 0s burst 1\nat 10ms crash server 2\n"+
		"at 60ms start server 2")
	require.Len(t, r.Commands, 1)
	assert.EqualValues(t, 1, r.Measures.Cut)
	assert.Equal(t, Committed, r.Commands[0].Fate)
}

// The leader commits with server 3 while server 1 still writes its truncation.
func TestProposalMayBeCommittedDuringATruncation(t *testing.T) {
	for _, protocol := range []string{"zab", ZooKeeper, Zebu} {
		for seed := range uint64(10) {
			r := executeText(t, protocol, 1+seed, "leader 2\nduration 2s\nfsync 50ms\n"+
				"writers 1 every 20ms\nat 1s pause server 3 for 500ms\nat 1010ms crash server 1\n"+
				"at 1300ms~200ms start server 1")
			assert.Empty(t, r.Violations, "%s, seed %d", protocol, 1+seed)
		}
	}
}
