package ensemble

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// stage is an ensemble of three with AdminServers, which server 3 leads at first.
type stage struct {
	*peertest.Ensemble
	t *testing.T
}

func newStage(t *testing.T, lines ...string) stage {
	e := peertest.NewEmptyEnsemble(t, append(lines, "tickTime=200", "initLimit=50", "syncLimit=25",
		"minSessionTimeout=400", "maxSessionTimeout=60000", "zebu.slowRequestMs=300")...)
	e.Properties = peertest.Properties
	for range 3 {
		e.Add("zebu").Lines = []string{
			"admin.enableServer=true", "admin.serverAddress=127.0.0.1",
			fmt.Sprint("admin.serverPort=", peertest.FreePort(t)),
		}
	}
	e.StartWithLeader(3)
	return stage{e, t}
}

// connect opens a session of a user on a member.
func (s stage) connect(id int, user string, timeout time.Duration) *peertest.RawClient {
	s.t.Helper()
	var c *peertest.RawClient
	wait.NoError(s.t, "a session", func() (err error) { // a member refuses it during an election
		c, err = peertest.ConnectRaw(s.Member(id).Addr(), timeout)
		return err
	})
	s.t.Cleanup(func() { c.Close() })
	require.NoError(s.t, c.Auth("digest", user+":secret"))
	return c
}

func (s stage) create(c *peertest.RawClient, path string, mode proto.CreateMode) {
	s.t.Helper()
	_, err := c.Create(path, "data", mode, peertest.OpenACL)
	require.NoError(s.t, err)
}

func (s stage) signal(id int, signal syscall.Signal) {
	require.NoError(s.t, s.Member(id).Server.Signal(signal))
}

// ask runs one command, and waits until its output matches all patterns, or until it succeeds if
// there are none. SERVER stands for the client port of server 1.
func (s stage) ask(command string, patterns ...string) {
	s.t.Helper()
	args := strings.Fields(strings.ReplaceAll(command, "SERVER", s.Member(1).Addr()))
	var out []byte
	defer func() { s.t.Logf("zebu %s\n%s", command, out) }()
	wait.Until(s.t, "an answer with "+strings.Join(patterns, " and "), func() bool {
		var err error
		out, err = exec.Command(peertest.Zebu(s.t).Binary, args...).CombinedOutput()
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).Match(out) {
				return false
			}
		}
		return err == nil || len(patterns) > 0
	})
}

// TestQuestionsAfterIncidents stages incidents. Afterwards it asks each question of
// docs/incidents.md with one command, which names only server 1.
func TestQuestionsAfterIncidents(t *testing.T) {
	s := newStage(t)

	// A client of server 2 deletes a subtree, and closes its session.
	ann := s.connect(2, "ann", time.Minute)
	s.create(ann, "/app", proto.Persistent)
	s.create(ann, "/app/config", proto.Persistent)
	before := time.Now()
	wait.Until(t, "a later time", func() bool { return time.Since(before) > 2*time.Millisecond })
	for _, path := range []string{"/app/config", "/app"} {
		_, err := ann.MustCall(proto.OpDelete, &proto.PathVersion{Path: path, Version: -1})
		require.NoError(s.t, err)
	}
	_, err := ann.MustCall(proto.OpCloseSession, nil)
	require.NoError(s.t, err)

	// Another one takes a lock and hangs. A third one floods the server.
	bob := s.connect(2, "bob", time.Second)
	s.create(bob, "/lock", proto.Ephemeral)
	flooder := s.connect(2, "flooder", time.Minute)
	wait.Until(t, "the expiry", func() bool {
		reply, err := flooder.Call(proto.OpExists, &proto.PathWatchRequest{Path: "/lock"})
		for range 200 {
			_, _ = flooder.Call(proto.OpExists, &proto.PathWatchRequest{Path: "/hot"})
		}
		return err == nil && reply.Err == proto.ErrNoNode
	})

	// The leader freezes while a client of server 1 writes. Later it is killed, and starts again.
	carol := s.connect(1, "carol", time.Minute)
	s.signal(3, peers.SIGSTOP)
	wait.Until(t, "a write that lasts until the election", func() bool { // signals take a moment
		s.create(carol, "/slow", proto.PersistentSequential)
		return strings.Contains(s.Member(1).LogSinceStart(), "has been unresponsive")
	})
	s.Kill(3)
	s.ask("events SERVER", `# could not query server 3: `)
	s.Start(3)

	s.ask("events SERVER --session "+bob.ConnectResponse.SessionID.String(),
		` 2 +session-expired +session 0x\w+ of 127.0.0.1:\d+ \(bob\) expired: its timeout is 1.0 s, `+
			`and its last contact was \d.*open but idle.*1 ephemeral node: /lock\n$`)
	s.ask("events SERVER --kind election,start --since 10m",
		`now serving: this server leads in epoch \d+, after \d.* without service.*`+
			`cause: server 3 has been unresponsive for \d`,
		` 3 +start .*did not shut down cleanly`)
	s.ask("events SERVER --kind slow-request",
		`create /slow from 127.0.0.1:\d+ \(carol\) in session 0x\w+ took \d.*`+
			`waiting for the leader, server 3`)
	s.ask("top SERVER --once", `flooder`, `/hot`)
	s.ask("history /app/config "+s.Member(1).DataDir(),
		`delete /app/config; client 127.0.0.1:\d+ user ann session `+ann.ConnectResponse.SessionID.String())
	s.ask(fmt.Sprintf("restore %s --time %s --path /app --to SERVER",
		s.Member(1).DataDir(), before.Format(time.RFC3339Nano)))
	_, err = carol.MustCall(proto.OpGetData, &proto.PathWatchRequest{Path: "/app/config"})
	require.NoError(s.t, err)
	s.ask("doctor SERVER", `server 3 has been unresponsive`, `\(bob\) expired`, `did not shut down cleanly`)

	s.Kill(2)
	s.ask("events --dir "+s.Member(2).DataDir(), ` 2 +session-expired .*\(bob\)`)
}

func TestLeaderWaitsForANeededFollower(t *testing.T) {
	s := newStage(t)
	c := s.connect(3, "ann", time.Minute)
	s.Kill(2)
	s.signal(1, peers.SIGSTOP)
	awaitLog(s.Ensemble, 3, "the leader suspended service: no quorum: server 1")
	s.ask("status --only --server "+s.Member(3).Addr(), `No quorum: .* The leader is waiting`)
	s.signal(1, peers.SIGCONT)
	s.create(c, "/after", proto.Persistent)
	s.ask("events SERVER", `the leader resumed service without an election after \d`)
	assert.NotContains(t, s.Member(3).LogSinceStart(), "stepped down as leader")
}

func TestOutageLooksLikeOne(t *testing.T) {
	s := newStage(t)
	s.create(s.connect(1, "ann", time.Minute), "/before", proto.Persistent)
	s.Kill(2)
	s.Kill(3)
	const cause = "servers 2 and 3 are down"
	s.ask("status SERVER", "No quorum: "+cause)
	s.ask("cli -server SERVER ls /", "No quorum: "+cause)
	s.ask("events SERVER --summary --since 1s", `No quorum on server 1 for \S+ s, ongoing: `+cause)
	s.Start(3)
	s.ask("events SERVER --summary", `No quorum on server 1 for \S+ s: .* down.* took over`)
}

// TestCausesOfOtherElections covers the rarer causes.
func TestCausesOfOtherElections(t *testing.T) {
	level.NeedLong(t)
	s := newStage(t, "reconfigEnabled=true")
	s.signal(1, peers.SIGSTOP)
	s.signal(2, peers.SIGSTOP)
	awaitLog(s.Ensemble, 3, "stepped down as leader: no quorum")
	s.ask("status SERVER --timeout 1s", `no response within 1s`)
	s.signal(1, peers.SIGCONT)
	s.signal(2, peers.SIGCONT)
	s.AwaitServing(1, 2, 3)
	s.ask("events SERVER", `stepped down as leader: no quorum: server 1 .*, server 2`,
		` 1 +stall +this server's process did not run`)

	s.ask("move-leader --server SERVER")
	s.ask("events SERVER", `leadership transferred on request`,
		`cause: server \d transferred leadership`)

	s.AwaitServing(1, 2, 3)
	s.Kill(2) // a leader that stops would hand over first
	s.AwaitServing(1, 3)
	super := s.connect(1, "ops", time.Minute)
	require.NoError(s.t, super.Auth("digest", "super:test"))
	_, err := super.MustCall(proto.OpReconfig, &proto.ReconfigRequest{LeavingServers: []byte("2"), CurConfigID: -1})
	require.NoError(s.t, err)
	s.ask("events SERVER", `link lost: server 2 closed the connection`,
		`membership changed: server 2 removed; the voters are now servers 1,3`)
}
