package vfs

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/dev/need"
)

func TestMissingTemporaryDirectoryNamesTheRemedy(t *testing.T) {
	need.Unix(t, "TMPDIR")
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	_, err := MkdirTemp("zebu-")
	require.ErrorContains(t, err, "set TMPDIR")
}
