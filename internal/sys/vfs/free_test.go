package vfs

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestFreeBytes(t *testing.T) {
	dir := t.TempDir()
	if n := FreeBytes(dir); n <= 0 {
		t.Errorf("%d bytes are free in %s, where other tests write", n, dir)
	}
	assert.EqualValues(t, -1, FreeBytes(filepath.Join(dir, "missing")),
		"bytes are free in a directory that does not exist")
}

func TestAllocate(t *testing.T) {
	const size = 4 << 20
	dir := t.TempDir()
	f, err := os.Create(filepath.Join(dir, "f"))
	require.NoError(t, err)
	defer f.Close()
	_, err = f.WriteString("kept")
	require.NoError(t, err)
	require.NoError(t, f.Truncate(size))
	before := DiskUsage(dir)
	require.NoError(t, Allocate(f, size/2))
	st, err := f.Stat()
	if err != nil || st.Size() != size {
		t.Errorf("the file has %d bytes, want %d: %v", st.Size(), size, err)
	}
	if n := DiskUsage(dir); runtime.GOOS == "linux" && n < size/2 {
		t.Errorf("%d bytes are allocated, want %d; %d were before", n, size/2, before)
	}
	b := make([]byte, 5)
	_, err = f.ReadAt(b, 0)
	assert.NoError(t, err)
	assert.Equal(t, "kept\x00", string(b))
}
