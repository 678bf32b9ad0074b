package server

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/sys/vfs"
)

// TestEtcdSyncFails makes a sync of the etcd keys fail. The server must stop, because a later sync
// could succeed without writing the data. After a restart, all acknowledged data must be there.
func TestEtcdSyncFails(t *testing.T) {
	cfg := etcdConfig(t)
	s, failed := startFaulty(t, cfg, func(vfs.Op, string) *vfs.Fault { return nil })
	s.mustPut(t, "k", "v")
	want := s.etcdDump(t)
	blockingDir := filepath.Join(s.keys.Root(), "0", "STATE.new")
	require.NoError(t, os.Mkdir(blockingDir, 0o750))
	assert.Error(t, s.keys.Sync(), "the sync succeeds")
	err := failed()
	require.ErrorContains(t, err, "write etcd storage")
	assert.NotContains(t, err.Error(), "\n")
	require.NoError(t, os.Remove(blockingDir))
	// This process still has the files open, so the next server needs another directory.
	next := etcdConfig(t)
	require.NoError(t, os.CopyFS(next.DataDir, os.DirFS(cfg.DataDir)))
	s, stop := startServer(t, next)
	assert.Equal(t, want, s.etcdDump(t))
	assert.NoError(t, stop())
}
