package dump

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSnapshotDump(t *testing.T) {
	for _, name := range []string{"snapshot.18", "snapshot.18.gz", "snapshot.18.snappy"} {
		out, err := dumpSnapshot(filepath.Join(goldenDir, name), Format{Data: true})
		require.NoError(t, err)
		for _, want := range []string{
			"session 0x100001b10a40000 timeout 10s\n",
			"acl 3 digest:u:Jq7wMyA/w2Vd5WIDAKdu4OIIFEQ=:cdrwa,world:anyone:r\n",
			"node / 0 bytes \"\" acl -1 czxid 0x0",
			"node /app 5 bytes \"multi\" acl 2 czxid 0x3 mzxid 0x10 pzxid 0x18 mtime 2026-11-21T03:03:29.268Z version 2 cversion 6 aversion 0\n",
			"owner 0x100001b10a40000\n",
			"last zxid 0x18\n",
		} {
			assert.Contains(t, out, want, name)
		}
	}
	out, err := dumpSnapshot(filepath.Join(goldenDir, "snapshot.18"), Format{JSON: true})
	require.NoError(t, err)
	lines := strings.Split(strings.TrimSpace(out), "\n")
	var tail tailEntry
	err = json.Unmarshal([]byte(lines[len(lines)-1]), &tail)
	require.NoError(t, err)
	assert.Equal(t, "0x6c29cfd1e", tail.Digest)
	assert.Equal(t, "0x18", tail.LastZxid)
}

func TestSnapshotVerify(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(goldenDir, "snapshot.*"))
	require.NoError(t, err)
	require.Len(t, files, 4)
	out, err := verifySnapshots(files...)
	require.NoError(t, err, "out: %s", out)
	assert.Equal(t, 4, strings.Count(out, ": ok\n"), "out: %s", out)
	for _, name := range []string{"snapshot.18", "snapshot.18.gz", "snapshot.18.snappy"} {
		bad := corruptCopy(t, name, 300)
		out, err := verifySnapshots(bad)
		assert.Error(t, err, out)
		assert.Regexp(t, "^DAMAGED: "+regexp.QuoteMeta(bad), out)
	}
}

func TestSnapshotVerifyNames(t *testing.T) {
	b, err := os.ReadFile(filepath.Join(goldenDir, "snapshot.18"))
	require.NoError(t, err)
	for _, name := range []string{"snapshot.1", "snapshot.17", "snapshot.19"} {
		wrong := filepath.Join(t.TempDir(), name)
		require.NoError(t, os.WriteFile(wrong, b, 0o600))
		out, err := verifySnapshots(wrong)
		assert.Error(t, err)
		assert.Contains(t, out,
			"the name is wrong: the snapshot contains the state at 0x18, so it should be snapshot.18")
	}
}

func TestSnapshotStatsOfSeveral(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(goldenDir, "snapshot.*"))
	require.NoError(t, err)
	require.Len(t, files, 4)
	out, err := stats(false, files...)
	require.NoError(t, err, "out: %s", out)
	assert.Equal(t, 4, strings.Count(out, "at most "), "out: %s", out)
	for _, f := range files {
		assert.Contains(t, out, f+"\nnodes ", "no %s in", f)
	}
	out, err = stats(true, files...)
	require.NoError(t, err, "out: %s", out)
	assert.Equal(t, 4, strings.Count(out, `{"file":"`), "out: %s", out)
}

func TestSnapshotStats(t *testing.T) {
	out, err := stats(true, filepath.Join(goldenDir, "snapshot.18"))
	require.NoError(t, err)
	var s snapshotStats
	require.NoError(t, json.Unmarshal([]byte(out), &s))
	assert.Equal(t, 14, s.Nodes, out)
	assert.EqualValues(t, 315, s.DataBytes, out)
	assert.Equal(t, 1, s.Sessions, out)
	assert.Equal(t, 3, s.ACLs, out)
	assert.Equal(t, 1, s.Ephemerals, out)
	assert.Equal(t, "/app/a", s.Largest, out)
	assert.Equal(t, 4, s.Top["/app"].Nodes, out)
	assert.Equal(t, 3, s.Top["/zookeeper"].Nodes, out)
	out, err = stats(false, filepath.Join(goldenDir, "snapshot.0"))
	require.NoError(t, err)
	assert.Contains(t, out, "nodes       4, at most 2 deep\n")
	assert.Contains(t, out, "  /zookeeper\n")
}
