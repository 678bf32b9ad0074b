package vfs

import (
	"errors"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// A program that copies the directory fails on a name that vanishes.
func TestReserveNeverHasName(t *testing.T) {
	dir := t.TempDir()
	probe, err := unix.Open(dir, unix.O_TMPFILE|unix.O_RDWR, 0o600)
	if err != nil {
		t.Skipf("this file system has no files without a name: %v", err)
	}
	unix.Close(probe)
	events, err := unix.InotifyInit1(unix.IN_NONBLOCK)
	require.NoError(t, err)
	defer unix.Close(events)
	_, err = unix.InotifyAddWatch(events, dir, unix.IN_CREATE)
	require.NoError(t, err)

	var r Reserve
	defer r.Release()
	require.NoError(t, r.Resize(dir, 1<<20))
	if n, err := unix.Read(events, make([]byte, 1024)); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("got %d bytes of events about new names and error %v, want no event", n, err)
	}
}

func TestReserveNoticesThatItTakesNoSpace(t *testing.T) {
	r := Reserve{Allocate: func(*os.File, int64) error { return nil }}
	defer r.Release()
	require.ErrorIs(t, r.Resize(t.TempDir(), 1<<20), ErrCannotReserve)
	require.Zero(t, r.Size())
}

// Btrfs makes one extent for each allocation, and a truncation frees only whole ones.
func TestReserveGrowsInSteps(t *testing.T) {
	var allocated int64
	r := Reserve{Allocate: func(f *os.File, n int64) error {
		require.LessOrEqual(t, n-allocated, max(allocated/8, 1<<20))
		allocated = n
		return Allocate(f, n)
	}}
	defer r.Release()
	require.NoError(t, r.Resize(t.TempDir(), 20<<20))
	require.EqualValues(t, 20<<20, allocated)
}

// Each step allocates only its own part of the file.
func TestReserveHasNoHoles(t *testing.T) {
	var r Reserve
	defer r.Release()
	dir := t.TempDir()
	for _, size := range []int64{3 << 20, 1<<20 + 1, 12 << 20} {
		require.NoError(t, r.Resize(dir, size))
		info, err := r.file.Stat()
		require.NoError(t, err)
		require.GreaterOrEqual(t, allocated(info), size)
	}
}

func TestReserveReportsThatItsLastStepFails(t *testing.T) {
	r := Reserve{Allocate: func(f *os.File, n int64) error {
		if n > 2<<20 {
			return unix.ENOSPC
		}
		return Allocate(f, n)
	}}
	defer r.Release()
	require.ErrorIs(t, r.Resize(t.TempDir(), 3<<20), unix.ENOSPC)
}
