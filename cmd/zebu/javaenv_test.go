package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/exit"
	"zebu/test/harness/peertest"
	"zebu/test/harness/zoocfg"
)

// TestJavaEnvThatNeedsAShell is refused unless ZooKeeper's scripts have run the file.
func TestJavaEnvThatNeedsAShell(t *testing.T) {
	peertest.Program(t, "bash", "bash")
	file := zoocfg.WriteSettings(t, "clientPort=2181 admin.enableServer=false")
	dir := filepath.Dir(file)
	const text = "if false; then SERVER_JVMFLAGS=-Dzookeeper.audit.enable=true; fi\n"
	require.NoError(t, os.WriteFile(filepath.Join(dir, "java.env"), []byte(text), 0o600))
	for _, args := range [][]string{{"config", "check", file}, {"server", file}} {
		out, code := run(t, args...)
		require.Equal(t, exit.Invalid, code, "%q: %s", args, out)
		require.Contains(t, out, "java.env:1", "%q", args)
	}
	out, code := run(t, "config", "get", "--config", file, "dataDir")
	assert.Zero(t, code, "config get: %s", out)

	// Go test repeats a test if a file has changed that the test itself has looked at.
	_, err := os.Stat("../../dist/zkEnv.sh")
	require.NoError(t, err)
	const variable = "ZEBU_SOURCED_DIR"
	script := exec.Command("bash", "-c", ". ../../dist/zkEnv.sh; printenv "+variable)
	script.Env = append(os.Environ(), "ZOOBINDIR=.", "ZOOCFGDIR="+dir)
	value, err := script.Output()
	require.NoError(t, err)
	t.Setenv(variable, strings.TrimSpace(string(value)))
	out, code = run(t, "config", "check", file)
	assert.Zero(t, code, out)
	assert.NotContains(t, out, "java.env")
}
