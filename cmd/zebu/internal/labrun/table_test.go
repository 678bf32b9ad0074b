package labrun

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/lab"
)

func TestTitleIsEscaped(t *testing.T) {
	var out strings.Builder
	sc := &lab.Scenario{Name: "a\x1b[2J", Title: "b\x1b[2J"}
	require.NoError(t, printTable(&out, sc, []lab.Series{{Protocol: "zab", Seeds: 1}}))
	assert.NotContains(t, out.String(), "\x1b")
}
