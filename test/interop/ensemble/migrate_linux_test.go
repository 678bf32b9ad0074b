package ensemble

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/peertest"
)

// TestMigrateWithoutSystemd follows the steps that 'zebu migrate' prints for a real ZooKeeper.
// test/interop/platforms has the test with systemd.
func TestMigrateWithoutSystemd(t *testing.T) {
	e := peertest.NewEnsemble(t, "3.8", "zebu", "zebu")
	common := e.Properties
	e.Properties = append(common[:len(common):len(common)], "jute.maxbuffer=4000000")
	m, zebu, copies := e.Member(1), peertest.Zebu(t), t.TempDir()
	plan := func(flags ...string) ([]byte, error) {
		flags = append(flags, "--dry-run", "--timeout=1m", "--copy-to", copies,
			"--config", filepath.Join(m.Dir, "zoo.cfg"))
		return exec.Command(zebu.Binary, append([]string{"migrate"}, flags...)...).CombinedOutput()
	}

	e.Start(1, 2)
	if out, err := plan(); err == nil || !strings.Contains(string(out), "would cause quorum loss") {
		t.Fatalf("with two of three servers: got %v, want a refusal:\n%s", err, out)
	}
	e.Start(3)
	var result struct{ ManualSteps string }
	if out, err := plan("-o", "json"); err != nil || json.Unmarshal(out, &result) != nil {
		t.Fatalf("got %v, want a plan:\n%s", err, out)
	}
	require.Contains(t, result.ManualSteps, "\n# 'zebu backup'")
	beforeStart, _, _ := strings.Cut(result.ManualSteps, "# 4. Start zebu")
	out, err := exec.Command("sh", "-ec", beforeStart).CombinedOutput()
	require.NoError(t, err, "%s, out: %s", beforeStart, out)
	if found, _ := filepath.Glob(copies + "/*/dataDir/version-2/currentEpoch"); len(found) != 1 {
		t.Fatalf("got the copies %v, want one", found)
	}

	e.Kill(1)
	m.Factory, e.Properties = zebu, nil
	e.Start(1)
	err = peertest.WithSession(m, func(c *peertest.RawClient) error {
		_, err := c.Create("/large", strings.Repeat("x", 2<<20), proto.Persistent, peertest.OpenACL)
		return err
	})
	assert.NoError(t, err, "a node within ZooKeeper's jute.maxbuffer")
}
