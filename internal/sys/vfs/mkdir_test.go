package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/test/harness/need"
	"zebu/test/harness/powercut"
)

func TestMissingTemporaryDirectoryNamesTheRemedy(t *testing.T) {
	need.Unix(t, "TMPDIR")
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	_, err := MkdirTemp("zebu-")
	require.ErrorContains(t, err, "set TMPDIR")
}

// The operator, or a run that was killed, may have created the directories without an fsync.
func TestExistingDirectoriesBecomeDurable(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "a", "b", "c")
	powercut.Sweep(t, powercut.Command{
		Dir: root,
		Run: func(func(string)) error {
			return errors.Join(os.MkdirAll(dir, 0o700), MkdirAllDurably(Guarded, dir, 0o700))
		},
		Check: func(s powercut.State) {
			if s.Done && !s.HasFailed {
				require.DirExists(t, dir)
			}
		},
	})
}
