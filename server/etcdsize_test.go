package server

import (
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/test/harness/level"
	"zebu/test/harness/wait"
)

// TestEtcdSize writes 40 MB and then compacts most of it. The reported size must always be that of
// the files. Defragmentation directly after the compaction must free the space.
func TestEtcdSize(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	s, stop := startServer(t, etcdConfig(t))
	value := make([]byte, 100_000)
	for i := range 400 {
		rand.Read(value)
		s.mustPut(t, fmt.Sprint(i%4), string(value))
	}
	full := s.Status()
	assert.GreaterOrEqual(t, full.InUse, int64(40_000_000))
	assert.GreaterOrEqual(t, full.Size, full.InUse)
	compaction := &pb.CompactionRequest{Revision: 401}
	res, err := propose(t.Context(), s, mvcc.NewRecord(compaction))
	require.NoError(t, err)
	require.NoError(t, res.Err)
	require.NoError(t, s.Defragment(t.Context()))
	assert.LessOrEqual(t, s.Status().InUse, int64(500_000),
		"bytes are in use after defragmentation")
	// Badger removes files in the background.
	wait.Until(t, "the size is that of the files, and at most 20 MB", func() bool {
		size := s.Status().Size
		return size <= 20_000_000 && size == vfs.DiskUsage(s.keys.Root())
	})
	assert.NoError(t, stop())
}
