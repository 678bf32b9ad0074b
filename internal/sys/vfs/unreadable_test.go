package vfs

import (
	"fmt"
	"io/fs"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestIsUnreadable(t *testing.T) {
	for _, c := range []struct {
		op   Op
		err  error
		want bool
	}{
		{OpRead, syscall.EIO, true},
		{OpRead, syscall.ENOMEM, false},
		{OpOpen, syscall.EMFILE, false},
		{OpWrite, syscall.EIO, false},
		{OpSync, syscall.EIO, false},
	} {
		err := fmt.Errorf("restore: %w", &fs.PathError{Op: string(c.op), Path: "log.1", Err: c.err})
		assert.Equal(t, c.want, IsUnreadable(err), "%v", err)
	}
}

func TestRereading(t *testing.T) {
	disk := NewCrashing(func(int) int { return 0 })
	require.NoError(t, ReplaceFile(disk, "/a", []byte("a")))
	failures := 0
	f, err := Rereading(NewFaulty(disk, func(op Op, _ string) *Fault {
		if op != OpRead || failures == 0 {
			return nil
		}
		failures--
		return &Fault{Err: syscall.EIO}
	})).Open("/a")
	require.NoError(t, err)
	readAt := func(b []byte) (int, error) { return f.ReadAt(b, 0) }
	for _, read := range []func([]byte) (int, error){f.Read, readAt} {
		failures = 2
		if _, err := read(make([]byte, 1)); !IsUnreadable(err) {
			t.Errorf("after two failures: got %v, want the read error", err)
		}
		failures = 1
		n, err := read(make([]byte, 1))
		assert.Equal(t, 1, n)
		assert.NoError(t, err)
	}
}
