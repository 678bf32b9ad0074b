package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMakeHelpListsEachTarget(t *testing.T) {
	data, err := os.ReadFile(root + "/Makefile")
	require.NoError(t, err)
	text := string(data)
	targets := regexp.MustCompile(`(?m)^([a-z-]+):.*## (\w*)`).FindAllStringSubmatch(text, -1)
	require.NotEmpty(t, targets)
	for _, m := range targets {
		isListed := strings.Contains(text, "\tlist "+m[2]+" '") && strings.Contains(text, m[0]+": ")
		assert.True(t, isListed, "the comment of %s must begin with a group of make help", m[1])
	}
}

// runMake runs the Makefile in another directory.
func runMake(t *testing.T, dir string, args ...string) (string, error) {
	t.Helper()
	if _, err := exec.LookPath("make"); err != nil {
		t.Skip("make is not installed")
	}
	source, err := filepath.Abs(root)
	require.NoError(t, err)
	args = append([]string{"-C", dir, "-I", source, "-f", source + "/Makefile"}, args...)
	out, err := exec.CommandContext(t.Context(), "make", args...).CombinedOutput()
	return string(out), err
}

func TestMakeFuzzContinuesAfterAFailure(t *testing.T) {
	checkout := t.TempDir()
	targets := []byte("func FuzzFirst(\nfunc FuzzSecond(\n")
	require.NoError(t, os.WriteFile(checkout+"/a_test.go", targets, 0o600))
	out, err := runMake(t, checkout, "fuzz", "GO=false")
	require.Error(t, err)
	assert.Contains(t, out, "FuzzSecond")
}

func TestMakeInstall(t *testing.T) {
	checkout, target := t.TempDir(), filepath.Join(t.TempDir(), "a b")
	install := func() (string, error) {
		return runMake(t, checkout, "install", "SUDO_USER=someone", "DESTDIR="+target, "PREFIX=/opt")
	}
	out, err := install()
	require.Error(t, err)
	assert.Contains(t, out, "make build")

	require.NoError(t, os.Mkdir(checkout+"/bin", 0o755))
	require.NoError(t, os.WriteFile(checkout+"/bin/zebu", []byte("program"), 0o700))
	out, err = install()
	require.NoError(t, err, out)
	info, err := os.Stat(target + "/opt/bin/zebu")
	require.NoError(t, err)
	assert.Equal(t, os.FileMode(0o755), info.Mode())
}

func TestMakeInstallExpandsATilde(t *testing.T) {
	out, err := runMake(t, t.TempDir(), "--dry-run", "install", "DESTDIR=", "PREFIX=~/.local")
	require.NoError(t, err, out)
	assert.Contains(t, out, "'"+os.Getenv("HOME")+"/.local/bin/zebu'")
}
