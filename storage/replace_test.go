package storage

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// A snapshot that cannot be read at one start may be readable at the next. The old logs must not
// remain beside it then.
func TestReadErrorDuringInterruptedReplacement(t *testing.T) {
	const replacement = proto.Zxid(2<<32 | 1)
	opt := options(t.TempDir())
	writeHistory(t, opt, []proto.Zxid{0}, []proto.Zxid{1}, 9)
	s, _, _, _ := restore(t, opt)
	require.NoError(t,
		errors.Join(s.BeginReplace(replacement), writeSnapshot(s, replacement), s.Close()))
	faulty := opt
	faulty.FS = vfs.NewFaulty(vfs.OS, func(op vfs.Op, name string) *vfs.Fault {
		if op == vfs.OpRead && filepath.Base(name) == snapshotName(replacement, opt.Compression) {
			return &vfs.Fault{Err: syscall.EIO}
		}
		return nil
	})
	s, _, _, _, err := tryRestore(t, faulty)
	if err = errors.Join(err, s.Close()); !errors.Is(err, syscall.EIO) {
		t.Errorf("the first start returned %v, want the read error", err)
	}
	if _, _, _, res := restore(t, opt); res.LastZxid != replacement {
		t.Errorf("the second start restored %+v", res)
	}
	if _, err := os.Stat(dataPath(opt, logName(1))); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the old log is still part of the history (%v)", err)
	}
}
