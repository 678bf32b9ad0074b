package storage

import (
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
)

// TestUnreadableParent opens a new data directory in one that may be passed but not listed.
func TestUnreadableParent(t *testing.T) {
	parent := t.TempDir()
	opt := DefaultOptions(filepath.Join(parent, "data"))
	opt.FS = vfs.NewFaulty(vfs.OS, func(op vfs.Op, name string) *vfs.Fault {
		if op == vfs.OpSyncDir && name == parent {
			return &vfs.Fault{Err: fs.ErrPermission}
		}
		return nil
	})
	s, err := Open(opt)
	require.NoError(t, err, "Open")
	assert.NoError(t, s.Close())
}
