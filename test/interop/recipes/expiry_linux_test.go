package recipes

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/peertest"
)

func TestPytestExample(t *testing.T) {
	t.Parallel()
	peertest.Program(t, "pytest-3", "python3-pytest")
	// The example takes the default ports, which other tests must find free.
	dir := t.TempDir()
	script := fmt.Sprintf("#!/bin/sh\n"+`[ "$1" = ensemble ] && set -- "$@" --base-port %d`+
		"\n"+`exec '%s' "$@"`, peertest.FreePorts(t, 12), peertest.Zebu(t).Binary)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "zebu"), []byte(script), 0o755))
	cmd := peertest.Kazoo(t, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider",
		"--basetemp", filepath.Join(dir, "tmp"), "../../../examples/python/test_expiry.py")
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "1 passed")
}
