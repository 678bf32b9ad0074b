package peers

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// Operators build a release from the commit that the changelog names.
func TestChangelogNamesEachRelease(t *testing.T) {
	text, err := os.ReadFile("../../../CHANGELOG.md")
	require.NoError(t, err)
	for _, r := range Releases {
		start := "## " + r.Version + "\n\nCommit `" + r.Commit[:8] + "`"
		assert.True(t, strings.Contains(string(text), start), "CHANGELOG.md lacks %q", start)
	}
}
