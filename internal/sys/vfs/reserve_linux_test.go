package vfs

import (
	"errors"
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
