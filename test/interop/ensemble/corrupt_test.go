package ensemble

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// TestCorruptHistory damages the log of a zebu server that has an acknowledged write. One of the
// other servers does not have this write. The third one has it, but does not run. So the first two
// must not elect a leader until the third one runs again.
func TestCorruptHistory(t *testing.T) {
	const period = 3 * time.Second // a Java server must start and vote in this time
	restarts := 2
	if level.Long() {
		restarts = 3
	}
	for _, others := range level.Cases([]string{"zebu", "3.9", "3.8"}, 1) {
		t.Run("with "+others, func(t *testing.T) {
			t.Parallel()
			e := peertest.NewEnsemble(t, others, "zebu", others)
			e.Lines = append(e.Lines, "initLimit=10", "syncLimit=10")
			e.StartWithLeader(3)
			peertest.CreateNodes(t, e.Connect(30*time.Second), "/before", 30)
			e.Kill(1)
			c := peertest.Connect(t, 30*time.Second, e.Member(3).Addr())
			c.MustCreate("/acknowledged", "", 0)
			e.Kill(3)
			e.Kill(2)
			damaged := corruptLog(t, e.Member(2), "/before")

			e.Launch(1)
			for range restarts {
				e.Launch(2)
				awaitLog(e, 2, "this server's history is corrupt")
				requireNotServing(t, e, period, 1, 2)
				e.Kill(2)
				require.NoError(t, os.RemoveAll(filepath.Join(e.Member(2).Dir, "data", "version-2", "currentEpoch")))
			}
			e.Launch(2)
			e.Start(3)
			e.AwaitServing(1, 2)
			requireSyncMode(e, 2, "SNAP")
			awaitLog(e, 2, "this server votes")
			requireNode(t, e, "/acknowledged")
			e.RequireSameData()
			requireKept(t, e.Member(2), damaged)

			// Now it is an ordinary member again.
			e.Kill(3)
			e.AwaitServing(1, 2)
			e.Kill(2)
			e.Start(2)
			requireNode(t, e, "/acknowledged")
			text, _ := peers.FourLetterWord(e.Member(2).Addr(), "srvr")
			assert.NotContains(t, text, "Problems", "the server still reports problems")
		})
	}
}

// TestDiscardCorruptHistory damages two servers of three. It then accepts the loss on the third.
// The ensemble must get the history of that server, although it has missed an epoch.
func TestDiscardCorruptHistory(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	e.Start(1, 2, 3)
	c := peertest.Connect(t, 30*time.Second, e.Member(3).Addr())
	c.MustCreate("/kept", "", 0)
	for _, m := range e.Members { // a member can apply a write before its own log has it
		peertest.AwaitRecovery(t, "the write in the log", func() bool {
			name, _ := findInLogs(t, m, "/kept")
			return name != ""
		})
	}
	for _, id := range []int{1, 2, 3} {
		e.Kill(id)
	}
	e.Start(2, 3) // in a later epoch
	e.Kill(2)
	e.Kill(3)
	corruptLog(t, e.Member(2), "/kept")
	corruptLog(t, e.Member(3), "/kept")
	e.Launch(1, 2, 3)
	for _, id := range []int{2, 3} {
		awaitLog(e, id, "this server's history is corrupt")
	}
	requireNotServing(t, e, time.Second, 1, 2, 3)

	e.Stop(1)
	out, err := exec.CommandContext(t.Context(), peertest.Zebu(t).Binary, "recover", "--accept-loss",
		"--config", filepath.Join(e.Member(1).Dir, "zoo.cfg")).CombinedOutput()
	require.NoError(t, err, "%s", out)
	e.Start(1)
	e.AwaitServing(2, 3)
	requireNode(t, e, "/kept")
	e.RequireSameData()
}

// corruptLog flips one bit in the log record that contains a text. It returns the new content of
// the file.
func corruptLog(t *testing.T, m *peertest.Member, text string) []byte {
	t.Helper()
	name, b := findInLogs(t, m, text)
	require.NotEmpty(t, name, "the log of member %v that contains %q", m, text)
	b[bytes.Index(b, []byte(text))+1] ^= 1
	require.NoError(t, os.WriteFile(name, b, 0o600))
	return b
}

// findInLogs returns the name and the content of the first log that contains a text, or "".
func findInLogs(t *testing.T, m *peertest.Member, text string) (string, []byte) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(m.Dir, "data", "version-2", "log.*"))
	require.NoError(t, err)
	for _, name := range names {
		b, err := os.ReadFile(name)
		require.NoError(t, err)
		if bytes.Contains(b, []byte(text)) {
			return name, b
		}
	}
	return "", nil
}

// requireNotServing checks for a period that members do not serve. It also checks that the damaged
// one reports how to recover.
func requireNotServing(t *testing.T, e *peertest.Ensemble, period time.Duration, ids ...int) {
	t.Helper()
	repeatFor(t, period, func() {
		for _, id := range ids {
			if mode := e.Member(id).Mode(); mode != "" {
				t.Fatalf("member %v is a %s, want it not to serve", e.Member(id), mode)
			}
		}
	})
	text, err := peers.FourLetterWord(e.Member(2).Addr(), "srvr")
	assert.NoError(t, err)
	assert.Contains(t, text, "its history is corrupt")
	assert.Contains(t, e.Member(2).LogSinceStart(), "zebu recover --accept-loss",
		"member 2 does not say how to recover")
}

// requireNode checks that every member has a node.
func requireNode(t *testing.T, e *peertest.Ensemble, path string) {
	t.Helper()
	for _, c := range e.Connect(30 * time.Second) {
		c.MustSync()
		if there, _, err := c.Exists(path); !there || err != nil {
			t.Errorf("%s through %s: %v %v, want it to exist", path, c.Server(), there, err)
		}
	}
}

// requireKept checks that a member still has the damaged file. The server has renamed it.
func requireKept(t *testing.T, m *peertest.Member, content []byte) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(m.Dir, "data", "version-2", "damaged.*"))
	require.NoError(t, err)
	if !slices.ContainsFunc(names, func(name string) bool {
		b, err := os.ReadFile(name)
		return err == nil && bytes.Equal(b, content)
	}) {
		t.Errorf("the damaged log is not among %q", names)
	}
}
