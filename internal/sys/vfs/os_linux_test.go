package vfs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// TestSyncReportsWritebackError checks that Sync fails if the kernel has reported a failed write to
// AwaitWriteback. Sync must succeed if the system only refuses sync_file_range.
func TestSyncReportsWritebackError(t *testing.T) {
	t.Cleanup(func() { syncFileRange = unix.SyncFileRange })
	for reported, want := range map[error]error{
		unix.EIO:    unix.EIO,
		unix.ENOSPC: unix.ENOSPC,
		unix.ENOSYS: nil,
		unix.EPERM:  nil,
	} {
		f, err := OS.Create(filepath.Join(t.TempDir(), "snapshot"))
		require.NoError(t, err)
		for _, result := range []error{nil, reported, nil} {
			syncFileRange = func(int, int64, int64, int) error { return result }
			f.AwaitWriteback(0, 1)
		}
		assert.ErrorIs(t, f.Sync(), want, "Sync after %q", reported)
		assert.NoError(t, f.Close())
	}
}

func TestExchangeSwapsADirectoryAndAFile(t *testing.T) {
	dir := t.TempDir()
	a, b := filepath.Join(dir, "a"), filepath.Join(dir, "b")
	require.NoError(t, os.Mkdir(a, 0o700))
	require.Error(t, Exchange(a, b), "b is missing")
	require.NoError(t, os.WriteFile(b, nil, 0o600))
	if err := Exchange(a, b); err != nil {
		t.Skipf("this file system cannot exchange names: %v", err)
	}
	require.FileExists(t, a)
	require.DirExists(t, b)
}
