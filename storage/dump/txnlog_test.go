package dump

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTxnlogDump(t *testing.T) {
	out, err := dumpLogs(filepath.Join(goldenDir, "log.1"), Format{Data: true})
	require.NoError(t, err)
	for _, want := range []string{
		"0x1 2026-11-21T03:03:29.207Z session 0x100001b10a40000 cxid 0 createSession timeout 10s digest 0x51c6d660\n",
		`cxid 3 create /app/b 9 bytes "\x00\x01binary\xff" acl world:anyone:cdrwa digest`,
		"create /app/eph 1 bytes \"x\" ephemeral acl",
		"setACL /app/b version 1 acl ip:127.0.0.1:cdrwa,world:anyone:r digest",
		"cxid 14 multi of 4 digest 0x61457a10a\n    create /m1 1 bytes \"1\" acl world:anyone:cdrwa\n    setData /app 5 bytes \"multi\" version 2\n    check /app version 3\n    delete /app/b\n",
		"    error NODEEXISTS\n", "cxid 16 error NONODE\n", "closeSession /app/eph2 digest 0x6c29cfd1e\n",
	} {
		assert.Contains(t, out, want)
	}
	assert.Equal(t, 24+4+3, strings.Count(out, "\n"), "lines")
}

func TestTxnlogDumpJSON(t *testing.T) {
	out, err := dumpLogs(filepath.Join(goldenDir, "log.1"), Format{JSON: true})
	require.NoError(t, err)
	lines := strings.Split(strings.TrimSpace(out), "\n")
	require.Len(t, lines, 24, "lines")
	var v txnEntry
	require.NoError(t, json.Unmarshal([]byte(lines[15]), &v))
	assert.Equal(t, "0x10", v.Zxid)
	assert.Equal(t, "multi", v.Type)
	require.Len(t, v.Ops, 4)
	assert.Equal(t, "/app", v.Ops[1].Path)
	assert.Equal(t, 5, *v.Ops[1].Size)
	assert.Nil(t, v.Ops[1].Data)
}

// corruptCopy returns a copy of a golden file with one changed byte.
func corruptCopy(t *testing.T, name string, at int) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(goldenDir, name))
	require.NoError(t, err)
	b[at] ^= 1
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, b, 0o644))
	return path
}

func TestTxnlogVerify(t *testing.T) {
	whole := filepath.Join(goldenDir, "log.1")
	out, err := verifyLogs(whole)
	want := whole + ": ok, 24 transactions, 0x1 to 0x18, 2676 bytes and 100 preallocated\n"
	require.NoError(t, err)
	assert.Equal(t, want, out)
	bad := corruptCopy(t, "log.1", 500)
	out, err = verifyLogs(bad)
	assert.Error(t, err)
	assert.Contains(t, out, bad+": CORRUPT at offset ")
	assert.Contains(t, out, "before it 5 transactions, 0x1 to 0x5")
	_, err = dumpLogs(bad, Format{})
	assert.ErrorContains(t, err, "corrupt at offset", "dump")
	bad = corruptCopy(t, "log.1", 2675) // the end mark of the last record
	out, err = verifyLogs(bad)
	assert.Error(t, err)
	assert.Contains(t, out,
		"CORRUPT at offset 2602: the record ends with 0x43; before it 23 transactions")
	b, err := os.ReadFile(whole)
	require.NoError(t, err)
	clear(b[2640:])
	torn := filepath.Join(t.TempDir(), "log.1")
	require.NoError(t, os.WriteFile(torn, b, 0o600))
	out, err = verifyLogs(torn)
	require.NoError(t, err)
	assert.Contains(t, out,
		"0x1 to 0x17; the end from offset 2602 on is torn: the record ends with 0x0")
	out, err = verifyLogs(whole, whole)
	assert.Error(t, err)
	assert.Contains(t, out, "GAP: begins with 0x1, the previous file ends with 0x18")
	_, err = verifyLogs(bad, bad)
	assert.ErrorContains(t, err, "2 of 2 log files", "a corrupt log after a gap")
	_, err = verifyLogs("no-such-file")
	assert.Error(t, err, "missing file")
}
