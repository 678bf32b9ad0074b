package storage

import (
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
)

// TestUnreadableParent opens a new data directory in one that may be passed but not listed, or
// that is read-only, as the parent of a mount point can be.
func TestUnreadableParent(t *testing.T) {
	for _, tt := range []struct {
		op        vfs.Op
		err, want error
	}{
		{vfs.OpSyncDir, fs.ErrPermission, nil},
		{vfs.OpSyncDir, syscall.EROFS, nil},
		{vfs.OpStat, fs.ErrPermission, nil},
		{vfs.OpStat, syscall.EIO, syscall.EIO},
	} {
		parent := t.TempDir()
		opt := DefaultOptions(filepath.Join(parent, "volume", "data"))
		opt.FS = vfs.NewFaulty(vfs.OS, func(op vfs.Op, name string) *vfs.Fault {
			if op == tt.op && name == parent {
				return &vfs.Fault{Err: tt.err}
			}
			return nil
		})
		s, err := Open(opt)
		require.ErrorIs(t, err, tt.want, "%+v", tt)
		if err == nil {
			assert.NoError(t, s.Close())
		}
	}
}
