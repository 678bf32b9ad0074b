package vfs

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOS(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "a", "b")
	require.NoError(t, OS.MkdirAll(dir))
	name, other := filepath.Join(dir, "x"), filepath.Join(dir, "y")
	f, err := OS.Create(name)
	require.NoError(t, err)
	_, err = f.Write([]byte("hello"))
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("J"), 0)
	require.NoError(t, err)
	require.NoError(t, f.Preallocate(10_000))
	require.NoError(t, f.Preallocate(5_000)) // does not shrink
	f.StartWriteback(0, 10_000)
	f.AwaitWriteback(0, 10_000)
	n, err := f.Size()
	assert.EqualValues(t, 10_000, n)
	require.NoError(t, err)
	assert.Equal(t, name, f.Name())
	require.NoError(t, errors.Join(f.Sync(), f.Close(), OS.Rename(name, other), OS.SyncDir(dir)))
	_, err = OS.OpenWrite(name)
	assert.ErrorIs(t, err, fs.ErrNotExist)
	f, err = OS.OpenWrite(other)
	require.NoError(t, err)
	require.NoError(t, errors.Join(f.Truncate(6), f.Close()))
	f, err = OS.Open(other)
	require.NoError(t, err)
	b, err := io.ReadAll(f)
	assert.Equal(t, "Jello\x00", string(b))
	assert.NoError(t, err)
	_ = f.Close()
	names, err := OS.ReadDir(dir)
	assert.Equal(t, []string{"y"}, names)
	assert.NoError(t, err)
	st, err := OS.Stat(other)
	require.NoError(t, err)
	assert.EqualValues(t, 6, st.Size())
	assert.NoError(t, OS.Remove(other))
}

func TestLock(t *testing.T) {
	name := filepath.Join(t.TempDir(), "lock")
	l, err := OS.Lock(name)
	require.NoError(t, err)
	_, err = OS.Lock(name)
	assert.ErrorIs(t, err, ErrLocked)
	require.NoError(t, l.Close())
	l, err = OS.Lock(name)
	require.NoError(t, err)
	_ = l.Close()
}

// TestFaultyFailsSelectedOperation makes each operation fail once and checks that the others still
// work.
func TestFaultyFailsSelectedOperation(t *testing.T) {
	for _, bad := range []Op{
		OpCreate, OpOpen, OpRename, OpRemove, OpReadDir, OpMkdirAll, OpStat, OpSyncDir, OpLock,
		OpRead, OpWrite, OpSync, OpTruncate, OpPreallocate, OpClose,
	} {
		dir := t.TempDir()
		seen := map[Op]error{}
		fsys := NewFaulty(OS, func(op Op, _ string) *Fault {
			if op == bad {
				return &Fault{Err: syscall.ENOSPC, Short: 2}
			}
			return nil
		})
		note := func(op Op, err error) {
			if seen[op] == nil {
				seen[op] = err
			}
		}
		name := filepath.Join(dir, "x")
		f, err := fsys.Create(name)
		note(OpCreate, err)
		if err == nil {
			n, err := f.Write([]byte("abcd"))
			note(OpWrite, err)
			if bad == OpWrite && n != 2 {
				t.Errorf("short write of %d, want 2", n)
			}
			_, err = f.WriteAt([]byte("a"), 0)
			note(OpWrite, err)
			_, err = f.ReadAt(make([]byte, 1), 0)
			note(OpRead, err)
			note(OpSync, f.Sync())
			note(OpPreallocate, f.Preallocate(8))
			note(OpTruncate, f.Truncate(4))
			note(OpClose, f.Close())
			g, err := fsys.Open(name)
			note(OpOpen, err)
			if err == nil {
				_, err = g.Read(make([]byte, 1))
				note(OpRead, err)
				note(OpClose, g.Close())
			}
			note(OpRename, fsys.Rename(name, name+"y"))
			if bad != OpRename {
				note(OpRemove, fsys.Remove(name+"y"))
			}
		}
		_, err = fsys.ReadDir(dir)
		note(OpReadDir, err)
		_, err = fsys.Stat(dir)
		note(OpStat, err)
		note(OpMkdirAll, fsys.MkdirAll(filepath.Join(dir, "d")))
		note(OpSyncDir, fsys.SyncDir(dir))
		l, err := fsys.Lock(filepath.Join(dir, "lock"))
		note(OpLock, err)
		if err == nil {
			_ = l.Close()
		}
		for op, err := range seen {
			if (op == bad) != errors.Is(err, syscall.ENOSPC) || (op != bad && err != nil) {
				t.Errorf("with a faulty %s: %s returned %v, want ENOSPC from that call alone",
					bad, op, err)
			}
		}
		if _, ok := seen[bad]; !ok {
			t.Errorf("%s was not tried", bad)
		}
	}
}
