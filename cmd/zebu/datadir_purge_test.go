package main

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/exit"
	"zebu/test/harness/zoocfg"
)

// dirToPurge creates a data directory with five snapshots and their logs.
func dirToPurge(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "version-2"), 0o755))
	snapshot, err := os.ReadFile(filepath.Join(goldenDir, "snapshot.18"))
	require.NoError(t, err)
	for i := 1; i <= 5; i++ {
		writeAt(t, filepath.Join(dir, "version-2", fmt.Sprintf("snapshot.%d0", i)), string(snapshot))
		writeAt(t, filepath.Join(dir, "version-2", fmt.Sprintf("log.%d1", i)), "")
	}
	return dir
}

func TestPurge(t *testing.T) {
	dir := dirToPurge(t)
	cfg := zoocfg.Write(t, t.TempDir(), "dataDir="+dir+"\nclientPort=2181\n")
	out, err := runCommand(t, "datadir", "purge", "--config", cfg, "-n", "4", "--dry-run", "-o", "json")
	require.NoError(t, err)
	assert.Equal(t, `{"dryRun":true,"removed":["`+dir+`/version-2/snapshot.10"]}`+"\n", out)
	out, err = runCommand(t, "datadir", "purge", "--config", cfg, "-n", "4")
	require.NoError(t, err)
	assert.Equal(t, "Removed "+dir+"/version-2/snapshot.10\n", out)
	out, err = runCommand(t, "datadir", "purge", dir)
	require.NoError(t, err)
	assert.Equal(t, "Removed "+dir+"/version-2/snapshot.20\nRemoved "+dir+"/version-2/log.11\n",
		out)
	out, err = runCommand(t, "datadir", "purge", dir, dir)
	require.NoError(t, err)
	assert.Equal(t, "Nothing to remove.\n", out)
	_, err = runCommand(t, "datadir", "purge", dir, "-n", "2")
	assert.Equal(t, exit.Invalid, exit.Code(err))
	assert.Contains(t, err.Error(), "at least 3")
	_, err = runCommand(t, "datadir", "purge", t.TempDir())
	assert.Equal(t, 1, exit.Code(err), "%v", err)
}

func TestConfigGet(t *testing.T) {
	dir := t.TempDir()
	cfg := filepath.Join(dir, "zoo.cfg")
	writeAt(t, filepath.Join(dir, "myid"), "1")
	writeAt(t, cfg, "dataDir="+dir+"\ntickTime=wrong\nserver.1=localhost\\:2888\\:3888;127.0.0.1\\:2182\n")
	out, err := runCommand(t, "config", "get", "--config", cfg, "clientPort", "clientPortAddress", "secureClientPort", "dataLogDir")
	if want := "2182\n127.0.0.1\n\n" + dir + "\n"; err != nil || out != want {
		t.Errorf("%q, want %q: %v", out, want, err)
	}
	for _, args := range [][]string{{"-c", cfg, "nokey"}, {"-c", dir + "/none", "dataDir"}, {"-c", cfg}} {
		_, err := runCommand(t, append([]string{"config", "get"}, args...)...)
		assert.Equal(t, exit.Invalid, exit.Code(err), "%q: %v", args, err)
	}
}

func writeAt(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
}
