package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestListedTestsExist checks that renaming a test does not silently remove it from CI.
func TestListedTestsExist(t *testing.T) {
	files, err := filepath.Glob("../../interop/*/*_test.go")
	require.NoError(t, err)
	var source strings.Builder
	for _, name := range files {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		source.Write(text)
	}
	list, err := os.ReadFile("../runtests/ci.txt")
	require.NoError(t, err)
	names := regexp.MustCompile(`(?m)^Test\w+`).FindAllString(string(list), -1)
	require.NotEmpty(t, names)
	for _, name := range names {
		exists := strings.Contains(source.String(), "\nfunc "+name+"(")
		assert.True(t, exists, "ci.txt lists %s, which no package under interop has", name)
	}
}
