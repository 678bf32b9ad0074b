package vfs

import (
	"errors"
	"testing"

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
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(events)
	if _, err := unix.InotifyAddWatch(events, dir, unix.IN_CREATE); err != nil {
		t.Fatal(err)
	}

	var r Reserve
	defer r.Release()
	if err := r.Resize(dir, 1<<20); err != nil {
		t.Fatal(err)
	}
	if n, err := unix.Read(events, make([]byte, 1024)); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("got %d bytes of events about new names and error %v, want no event", n, err)
	}
}
