package vfs

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// TestModes checks that other users of the machine can neither read new files nor enter new
// directories.
func TestModes(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("files inherit the ACL of their directory")
	}
	dir := filepath.Join(t.TempDir(), "data", "version-2")
	require.NoError(t, OS.MkdirAll(dir))
	old := filepath.Join(dir, "old")
	require.NoError(t, os.WriteFile(old, nil, 0o600))
	require.NoError(t, os.Chmod(old, 0o644))
	for _, name := range []string{"old", "new"} {
		f, err := OS.Create(filepath.Join(dir, name))
		require.NoError(t, err)
		require.NoError(t, f.Close())
	}
	lock, err := OS.Lock(filepath.Join(dir, "lock"))
	require.NoError(t, err)
	defer lock.Close()
	for name, others := range map[string]os.FileMode{"..": 0, ".": 0, "new": 0, "lock": 0, "old": 0} {
		st, err := os.Stat(filepath.Join(dir, name))
		require.NoError(t, err)
		if got := st.Mode() & 0o007; got != others {
			t.Errorf("%s has the mode %v, want %v for others", name, st.Mode(), others)
		}
	}
}

// TestOpenFileCanGo renames and removes a file that is being read. Windows allows that only if the
// reader has agreed.
func TestOpenFileCanGo(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	require.NoError(t, ReplaceFile(OS, path, []byte("data")))
	f, err := OS.Open(path)
	require.NoError(t, err)
	defer f.Close()
	require.NoError(t, errors.Join(OS.Rename(path, path+".old"), OS.Remove(path+".old")))
	if got, err := io.ReadAll(f); string(got) != "data" {
		t.Errorf("read %q (%v), want the data", got, err)
	}
}

func TestIsUnsupported(t *testing.T) {
	for err, want := range map[syscall.Errno]bool{
		syscall.EINVAL:     true,
		syscall.ENOSYS:     true,
		syscall.ENOLCK:     true,
		syscall.EOPNOTSUPP: true,
		syscall.EIO:        false,
		syscall.ENOSPC:     false,
		syscall.EACCES:     false,
	} {
		got := isUnsupported(&os.PathError{Op: "sync", Err: err})
		assert.Equal(t, want, got, "%v", err)
	}
	if isUnsupported(nil) || isUnsupported(ErrLocked) {
		t.Error("nil or ErrLocked counts as unsupported")
	}
}
