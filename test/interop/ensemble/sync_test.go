package ensemble

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestObservers tests zebu as an observer of both releases of Apache ZooKeeper, and the reverse.
// Clients also use the observer.
func TestObservers(t *testing.T) {
	t.Parallel()
	combinations := [][]string{
		{"zebu", "3.9", "zebu+o"},
		{"3.8", "zebu", "3.9+o"},
		{"3.9", "3.8", "zebu+o"},
		{"zebu", "zebu", "3.8+o"},
	}
	for _, kinds := range level.Cases(combinations, 1) {
		t.Run(strings.Join(kinds, "_"), func(t *testing.T) {
			t.Parallel()
			e := peertest.NewEnsemble(t, kinds...)
			e.StartWithLeader(2)
			mode := e.Member(3).Mode()
			require.Equal(t, "observer", mode)
			all := e.Connect(10 * time.Second)
			checkNodes(t, all)
			checkErrors(t, all)
			checkMulti(t, all)
			checkEphemerals(t, all, e)
			checkSessionMove(t, all, e)
			checkExpiry(t, all, e)
			peertest.CreateNodes(t, all, "/load", 200)
			e.RequireSameData()

			e.Kill(3)
			peertest.CreateNodes(t, all[:2], "/absent", 150)
			e.Start(3)
			e.RequireSameData()
			e.Kill(2) // the observer has lost its leader and must find the next one
			e.Start(2)
			e.AwaitServing(1, 3)
			peertest.CreateNodes(t, e.Connect(10*time.Second), "/again", 150)
			e.RequireSameData()
			if n := e.Digests.NumChecked(); n < 3 {
				t.Errorf("digests compared at %d zxids only", n)
			}
		})
	}
}

// TestSynchronisation restarts a member after the leader has continued without it. It covers all
// ways of synchronisation: TRUNC, DIFF from memory, DIFF from the leader's logs, and SNAP. It tests
// zebu with both releases of Apache ZooKeeper, in both directions.
func TestSynchronisation(t *testing.T) {
	t.Parallel()
	directions := []struct{ learner, leader string }{
		{"zebu", "3.9"}, {"3.9", "zebu"}, {"zebu", "3.8"}, {"3.8", "zebu"}, {"zebu", "zebu"},
	}
	for _, c := range level.Cases(directions, 1) {
		name := c.learner + "_learns_from_" + c.leader
		t.Run(name+"/trunc", func(t *testing.T) {
			t.Parallel()
			e := peertest.NewEnsemble(t, "zebu", c.leader, c.learner)
			e.Properties = append(e.Properties, "zookeeper.snapshotSizeFactor=-1")
			checkTruncation(t, e)
			catchUp(t, e, 20, "DIFF")
			catchUp(t, e, 600, "SNAP")
			replaceDiverged(t, e)
		})
		t.Run(name+"/logs", func(t *testing.T) {
			t.Parallel()
			e := peertest.NewEnsemble(t, c.learner, "zebu", c.leader)
			// Log files must not be preallocated, because leaders compare their size with that of
			// the snapshot. A small preAllocSize does not work with ZooKeeper 3.9. If it writes
			// more than that before a sync, its padding overwrites a byte of the new data with zero
			// (since ZOOKEEPER-4714, which counts only flushed data). At the next start it then
			// reports "CRC check failed".
			e.Properties = append(e.Properties, "zookeeper.preAllocSize=0", "zookeeper.snapCount=300")
			e.StartWithLeader(3)
			catchUpFromLogs(t, e)
		})
	}
}

// writeOnLeaderOnly makes a write that only the leader, member 3, has on disk. Then it kills member
// 3, and member 2 leads.
func writeOnLeaderOnly(t *testing.T, e *peertest.Ensemble, p *peertest.Proxy, path string) {
	t.Helper()
	c := peertest.Connect(t, 30*time.Second, e.Member(3).Addr())
	e.AwaitSameZxid()
	p.HoldResponses()
	go c.Create(path, nil, 0, peertest.WorldACL) //nolint:errcheck // it gets no answer
	wait.Until(t, "write on the leader's disk", func() bool { return hasLogged(e.Member(3), t, path) })
	e.Kill(3)
	p.Set("", true)
	if got := e.Leader(); got != 2 {
		t.Fatalf("member %d leads, not 2", got)
	}
	e.AwaitServing(1, 2)
	if hasLogged(e.Member(1), t, path) || hasLogged(e.Member(2), t, path) {
		t.Fatal("a follower has logged the write")
	}
	p.Set(fmt.Sprintf("127.0.0.1:%d", e.Member(3).QuorumPort), false)
}

// quorumProxy returns a proxy between a member's quorum port and its learners.
func quorumProxy(t *testing.T, m *peertest.Member) *peertest.Proxy {
	p := peertest.NewProxy(t, fmt.Sprintf("127.0.0.1:%d", m.QuorumPort))
	p.WaitForTarget = true
	return p
}

// hasLogged reports whether a member's transaction logs contain a text.
func hasLogged(m *peertest.Member, t *testing.T, text string) bool {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(m.Dir, "data", "version-2", "log.*"))
	require.NoError(t, err)
	return slices.ContainsFunc(names, func(name string) bool {
		return bytes.Contains(readWrittenPart(t, name), []byte(text))
	})
}

// readWrittenPart reads a log up to its preallocated zeros. To read those of all logs can take a
// busy machine longer than followers wait for a silent leader.
func readWrittenPart(t *testing.T, name string) []byte {
	t.Helper()
	file, err := os.Open(name)
	require.NoError(t, err)
	defer file.Close()
	zeros := make([]byte, 64<<10)
	var written bytes.Buffer
	for !bytes.HasSuffix(written.Bytes(), zeros) {
		_, err := io.CopyN(&written, file, int64(len(zeros)))
		if err == io.EOF {
			break
		}
		require.NoError(t, err)
	}
	return written.Bytes()
}

// hasSnapshot reports whether a member has a snapshot of more than size bytes.
func hasSnapshot(m *peertest.Member, t *testing.T, size int64) bool {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(m.Dir, "data", "version-2", "snapshot.*"))
	require.NoError(t, err)
	return slices.ContainsFunc(names, func(n string) bool {
		info, err := os.Stat(n)
		return err == nil && info.Size() > size
	})
}

// checkTruncation starts the ensemble. Then it restarts member 3 with a write that the new leader,
// member 2, does not have. Member 3 must remove it.
func checkTruncation(t *testing.T, e *peertest.Ensemble) {
	t.Helper()
	p := quorumProxy(t, e.Member(3))
	e.ProxyQuorumPort(3, p.Port())
	e.StartWithLeader(3)
	// A client of another member could reconnect and commit a claim in the new epoch, after which
	// the leader would send a snapshot.
	onLeader := peertest.Connect(t, 30*time.Second, e.Member(3).Addr())
	peertest.CreateNodes(t, []*peertest.Client{onLeader}, "/before", 50)
	writeOnLeaderOnly(t, e, p, "/unshared")
	e.Start(3)
	requireSyncMode(e, 3, "TRUNC")
	requireNoNode(t, e, "/unshared")
	e.RequireSameData()
	// The disk must have the same data as the memory.
	e.Kill(3)
	e.Start(3)
	requireNoNode(t, e, "/unshared")
	e.RequireSameData()
}

// replaceDiverged is like [checkTruncation], but the new leader has committed transactions in its
// own epoch. ZooKeeper does not truncate a log across epochs, so it must send a snapshot.
func replaceDiverged(t *testing.T, e *peertest.Ensemble) {
	t.Helper()
	e.Stop(2) // then 1 and 3 elect 3
	if got := e.Leader(); got != 3 {
		t.Fatalf("member %d leads, not 3", got)
	}
	e.Start(2)
	p := quorumProxy(t, e.Member(3))
	for _, id := range []int{1, 2} { // restart them with the proxy in their configuration
		e.Stop(id)
		e.ProxyQuorumPort(3, p.Port())
		e.Start(id)
		e.AwaitServing(3)
	}
	if got := e.Leader(); got != 3 {
		t.Fatalf("member %d leads, not 3", got)
	}
	writeOnLeaderOnly(t, e, p, "/diverged")
	peertest.Connect(t, 30*time.Second, e.Member(1).Addr()).MustCreate("/later", "", 0)
	e.Start(3)
	if isZebu(e.Member(2)) && isZebu(e.Member(3)) { // they can prove which zxid they share
		requireSyncMode(e, 3, "TRUNC")
	} else {
		requireSyncMode(e, 3, "SNAP")
	}
	requireNoNode(t, e, "/diverged")
	e.RequireSameData()
}

// requireNoNode checks that no member has a node.
func requireNoNode(t *testing.T, e *peertest.Ensemble, path string) {
	t.Helper()
	for _, c := range e.Connect(30 * time.Second) {
		c.MustSync()
		if there, _, err := c.Exists(path); there || err != nil {
			t.Errorf("%s through %s: %v %v, want it to be gone", path, c.Server(), there, err)
		}
	}
}

// catchUp restarts member 3 after it has missed n writes.
func catchUp(t *testing.T, e *peertest.Ensemble, n int, by string) {
	t.Helper()
	e.Kill(3)
	peertest.CreateNodes(t, []*peertest.Client{peertest.Connect(t, 30*time.Second, e.Member(2).Addr())}, fmt.Sprintf("/missed%d", n), n)
	e.Start(3)
	requireSyncMode(e, 3, by)
	e.RequireSameData()
	if by == "SNAP" { // the log continues after the snapshot
		peertest.CreateNodes(t, []*peertest.Client{peertest.Connect(t, 30*time.Second, e.Member(3).Addr())}, "/behind", 10)
		e.Kill(3)
		e.Start(3)
		e.RequireSameData()
	}
}

// catchUpFromLogs restarts member 1 after it has missed more writes than the leader, member 3, has
// in memory. Then it deletes all data of member 1 and restarts it again.
func catchUpFromLogs(t *testing.T, e *peertest.Ensemble) {
	t.Helper()
	c := peertest.Connect(t, 30*time.Second, e.Member(3).Addr())
	c.MustCreate("/large", "", 0)
	for i := range 40 { // make the snapshot larger than the logs
		c.MustCreate(fmt.Sprintf("/large/%d", i), strings.Repeat("large ", 16_000), 0)
	}
	peertest.CreateNodes(t, []*peertest.Client{c}, "/before", 350)
	e.AwaitSameZxid()
	wait.Until(t, "the leader's large snapshot", func() bool { return hasSnapshot(e.Member(3), t, 1<<20) })
	e.Kill(1)
	peertest.CreateNodes(t, []*peertest.Client{c}, "/missed", 900)
	e.Start(1)
	requireSyncMode(e, 1, "DIFF")
	awaitLog(e, 3, map[bool]string{true: "sending transactions from the log on disk to a learner", false: "Use txnlog and committedLog for peer sid: 1"}[isZebu(e.Member(3))])
	e.RequireSameData()
	e.Kill(1)
	peertest.CreateNodes(t, []*peertest.Client{c}, "/more", 10)
	e.Start(1) // its own log must be complete
	requireSyncMode(e, 1, "DIFF")
	e.RequireSameData()

	e.Kill(1)
	require.NoError(t, os.RemoveAll(filepath.Join(e.Member(1).Dir, "data", "version-2")))
	e.Start(1)
	requireSyncMode(e, 1, "SNAP")
	_, err := c.Set("/more", nil, -1)
	require.NoError(t, err)
	c.MustCreate("/ephemeral", "", zk.FlagEphemeral)
	e.RequireSameData()
	if n := e.Digests.NumChecked(); n < 5 {
		t.Errorf("digests compared at %d zxids only", n)
	}
}

func isZebu(m *peertest.Member) bool { return m.Factory.Name() == "zebu" }

// requireSyncMode checks in a learner's log how the leader has synchronised it after the last
// start.
func requireSyncMode(e *peertest.Ensemble, learner int, by string) {
	e.T.Helper()
	l := map[string]string{
		"DIFF":  "Getting a diff from the leader",
		"TRUNC": "Truncating log to get in sync with the leader",
		"SNAP":  "Getting a snapshot from leader",
	}[by]
	if isZebu(e.Member(learner)) {
		l = `"by": "` + by + `"`
	}
	awaitLog(e, learner, l)
}

// awaitLog waits until a member has logged a text since its last start.
func awaitLog(e *peertest.Ensemble, id int, text string) {
	e.T.Helper()
	wait.Until(e.T, fmt.Sprintf("%q in the log of member %v", text, e.Member(id)), func() bool {
		return strings.Contains(e.Member(id).LogSinceStart(), text)
	})
}
