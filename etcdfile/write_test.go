package etcdfile

import (
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

// TestSendLeavesSpace checks that a large snapshot does not fill the disk of its server.
func TestSendLeavesSpace(t *testing.T) {
	memory := &mvcc.Memory{}
	im := mvcc.NewImporter(func(b *mvcc.Batch) error { memory.Commit(b); return nil })
	err := im.Change(encodeRevision(2), make([]byte, commitBytes))
	require.NoError(t,
		errors.Join(err, im.Finish(mvcc.Meta{Revision: 2, Scheduled: -1, Finished: -1})))
	defer func() { freeBytes = vfs.FreeBytes }()
	for free, want := range map[int64]error{spareBytes - 1: syscall.ENOSPC, spareBytes: nil} {
		freeBytes = func(string) int64 { return free }
		err := Send(memory.View(), t.TempDir(), nil, func(io.Reader, int64) error { return nil })
		assert.ErrorIs(t, err, want, "with %d bytes", free)
	}
}
