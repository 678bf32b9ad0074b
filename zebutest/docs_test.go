package zebutest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
)

const (
	page      = "../docs/zebutest.md"
	reference = "../docs/reference/zebutest.md"
)

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(b)
}

// codeBlocks returns the blocks of the page that begin with prefix.
func codeBlocks(t *testing.T, prefix string) (blocks []string) {
	t.Helper()
	pattern := regexp.MustCompile("(?s)```[a-z]*\n(.*?)```")
	for _, match := range pattern.FindAllStringSubmatch(read(t, page), -1) {
		if strings.HasPrefix(match[1], prefix) {
			blocks = append(blocks, match[1])
		}
	}
	require.NotEmpty(t, blocks, "%s has no code that begins with %q", page, prefix)
	return blocks
}

func TestPageShowsTheExamples(t *testing.T) {
	text := read(t, page) + read(t, reference)
	examples := regexp.MustCompile(`(?ms)^func .*?^}`).FindAllString(read(t, "example_test.go"), -1)
	if n := strings.Count(text, "\nfunc "); n != len(examples) {
		t.Errorf("the page has %d functions, and example_test.go has %d", n, len(examples))
	}
	for _, example := range examples {
		assert.Contains(t, text, example, "the page lacks")
	}
	for key, value := range defaults {
		assert.Contains(t, text, "`"+key+"="+value+"`",
			"the page lacks the default %s=%s", key, value)
	}
	assert.NotRegexp(t, `(?m)^replace\b`, read(t, "../go.mod"),
		"go.mod has a replace line, which other modules must repeat: say so in the manual")
}

// TestFromAnotherModule runs the page's commands in a directory that has only its example.
func TestFromAnotherModule(t *testing.T) {
	level.NeedLong(t) // it downloads modules, and compiles zebu again
	root, err := filepath.Abs("..")
	require.NoError(t, err)
	dir := t.TempDir()
	example := []byte(codeBlocks(t, "package")[0])
	require.NoError(t, os.WriteFile(filepath.Join(dir, "app_test.go"), example, 0o600))
	var out []byte
	for line := range strings.Lines(codeBlocks(t, "go mod init")[0]) {
		args := strings.Fields(line)
		for i := range args {
			args[i] = strings.Replace(args[i], "/path/to/zebu", root, 1)
		}
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off")
		out, err = cmd.CombinedOutput()
		require.NoError(t, err, "%s%s", line, out)
	}
	assert.Contains(t, string(out), "--- PASS")
}
