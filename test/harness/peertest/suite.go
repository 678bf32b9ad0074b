package peertest

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"zebu/test/harness/peers"
)

// PythonWith returns a Python interpreter with the packages that NAME.txt lists. The first call
// installs them in the cache. If that is not possible, the message contains what.
func PythonWith(t *testing.T, what, name string) string {
	t.Helper()
	requirements := name + ".txt"
	text, err := os.ReadFile(requirements)
	if err != nil {
		t.Fatal(err)
	}
	cache, err := peers.CacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, name+"-"+fmt.Sprintf("%x", sha256.Sum256(text))[:12])
	python := filepath.Join(dir, "bin", "python")
	done := filepath.Join(dir, "complete")
	if _, err := os.Stat(done); err == nil {
		return python
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"python3", "-m", "venv", dir},
		{
			python, "-m", "pip", "install", "--quiet", "--disable-pip-version-check",
			"-r", requirements,
		},
	} {
		out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput()
		if err != nil {
			why := fmt.Sprintf("%v\n%s: %s", err, strings.Join(args, " "), out)
			RequirePeer(t, &peers.Missing{What: what, Why: why})
		}
	}
	if err := os.WriteFile(done, []byte(time.Now().UTC().String()+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	return python
}
