package server

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/storage/backup"
	"zebu/storage/datadir"
)

// TestDamagedValueStopsServer changes a value on the disk of a server that gets no writes. The
// server must stop when it reads the value, and must not start again.
func TestDamagedValueStopsServer(t *testing.T) {
	cfg := etcdConfig(t)
	s, failed := startFaulty(t, cfg, func(vfs.Op, string) *vfs.Fault { return nil })
	s.mustPut(t, "k", strings.Repeat("v", 1000))
	v, err := s.Snapshot(t.Context()) // waits until the storage has the key
	require.NoError(t, err)
	const name = "000001.segment"
	path := filepath.Join(datadir.EtcdDir(cfg), name)
	assert.NoError(t, os.WriteFile(path, make([]byte, 2000), 0))
	saved := fetch(t.Context(), s.SendSnapshot, requestAfter(backup.HistoryPoint{}))
	assert.ErrorIs(t, saved.err, mvcc.ErrDamaged, "backup")
	assert.ErrorIs(t, mvcc.WriteImage(io.Discard, v), mvcc.ErrDamaged, "image")
	v.Close()
	stopped := failed()
	// This process still has the files open, so the next server needs another directory.
	next := etcdConfig(t)
	require.NoError(t, os.CopyFS(next.DataDir, os.DirFS(cfg.DataDir)))
	_, refused := New(Options{Config: next, Log: zap.NewNop()})
	for _, err := range []error{stopped, refused} {
		assert.ErrorContains(t, err, name)
	}
}
