package vfs

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestReadOnly(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "file")
	require.NoError(t, os.WriteFile(name, []byte("content"), 0o644))
	ro := ReadOnly(OS)
	f, err := ro.OpenWrite(name)
	require.NoError(t, err)
	defer f.Close()
	for what, err := range map[string]error{
		"truncate":              f.Truncate(1),
		"sync":                  f.Sync(),
		"remove":                ro.Remove(name),
		"sync of the directory": ro.SyncDir(dir),
	} {
		assert.NoError(t, err, what)
	}
	_, written := f.Write([]byte("x"))
	_, writtenAt := f.WriteAt([]byte("x"), 0)
	_, created := ro.Create(name)
	for what, err := range map[string]error{
		"write":       written,
		"write at":    writtenAt,
		"preallocate": f.Preallocate(100),
		"create":      created,
		"rename":      ro.Rename(name, name+"2"),
		"mkdir":       ro.MkdirAll(filepath.Join(dir, "new")),
	} {
		assert.ErrorIs(t, err, ErrReadOnly, what)
	}
	b, err := os.ReadFile(name)
	require.NoError(t, err)
	assert.Equal(t, "content", string(b))
}
