package inuse

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/storage/filenames"
	"zebu/test/harness/must"
)

func TestLockOfAnyDirectoryIsFound(t *testing.T) {
	free, used := t.TempDir(), t.TempDir()
	for _, dir := range []string{free, used} {
		require.NoError(t, os.Mkdir(filepath.Join(dir, versionDir), 0o700))
	}
	lock := must.Get(vfs.OS.Lock(filepath.Join(used, versionDir, filenames.Lock)))(t)
	assert.ErrorIs(t, Check(free, used), vfs.ErrLocked)
	require.NoError(t, lock.Close())
	for range 2 { // the check leaves no lock behind
		assert.NoError(t, Check(free, used))
	}
	assert.Empty(t, must.Get(os.ReadDir(filepath.Join(free, versionDir)))(t))
}
