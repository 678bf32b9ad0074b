package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	pathInText  = regexp.MustCompile("`([a-z]+/[a-z_/]+(?:\\.go)?)`")
	stepOfWrite = regexp.MustCompile("(?m)^\\| \\d+ \\| `(\\w+\\.\\w+)` \\| `(.*?)`")
)

// TestArchitectureIsCurrent checks that the files, packages and functions exist to which
// ARCHITECTURE.md sends the reader.
func TestArchitectureIsCurrent(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "ARCHITECTURE.md"))
	require.NoError(t, err)
	for _, match := range pathInText.FindAllStringSubmatch(string(text), -1) {
		_, err := os.Stat(filepath.Join(root, match[1]))
		assert.NoError(t, err)
	}
	steps := stepOfWrite.FindAllStringSubmatch(string(text), -1)
	require.Len(t, steps, 10+13+6, "steps of writes and reads found")
	for _, step := range steps {
		function, file := step[1], step[2]
		sizes := map[string]int{}
		measure(t, filepath.Join(root, file), sizes)
		assert.NotZero(t, sizes[file+" "+function], "%s has no function %s", file, function)
	}
}
