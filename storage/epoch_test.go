package storage

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/proto"
)

// TestEpochIsDurableOnceRead checks that an epoch does not change after the server has read it,
// even at a power failure. This must also hold if an earlier process has crashed while it was
// writing the epoch.
func TestEpochIsDurableOnceRead(t *testing.T) {
	opt := DefaultOptions("/data")
	for steps := range 10 {
		for _, how := range []int{0, 1} { // 0: a crash keeps unsynced data; 1: it loses it
			lose := func(int) int { return how }
			disk := vfs.NewCrashing(lose)
			opt.FS = disk
			s, err := Open(opt)
			require.NoError(t, err)
			require.NoError(t, s.SetAcceptedEpoch(4))
			disk.CrashAfter(steps)
			_ = s.SetAcceptedEpoch(5)
			disk.Kill()
			read := func() proto.Epoch {
				t.Helper()
				s, err := Open(opt)
				require.NoError(t, err)
				e, err := s.AcceptedEpoch()
				require.NoError(t, err)
				return e
			}
			before := read()
			disk.Crash()
			if after := read(); after != before {
				t.Errorf("crashed after %d steps: epoch %d was read, then %d", steps, before, after)
			}
		}
	}
}

// TestFirstEpochIsDurableOnceRead does the same without a previous epoch. Then only the temporary
// file exists.
func TestFirstEpochIsDurableOnceRead(t *testing.T) {
	opt := DefaultOptions("/data")
	disk := vfs.NewCrashing(func(int) int { return 1 }) // loses all unsynced data
	opt.FS = disk
	for range 2 {
		s, err := Open(opt)
		require.NoError(t, err)
		if e, err := s.AcceptedEpoch(); err == nil {
			disk.Crash()
			s, err = Open(opt)
			require.NoError(t, err)
			again, err := s.AcceptedEpoch()
			assert.Equal(t, e, again)
			assert.NoError(t, err)
			return
		}
		disk.CrashAfter(3) // after the copy and the file have been created, and the file written
		_ = s.SetAcceptedEpoch(5)
		disk.Kill()
	}
	t.Error("the temporary file was not read")
}
