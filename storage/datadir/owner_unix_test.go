//go:build unix

package datadir

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
)

func TestCommandsOfRootLeaveNoFilesOfRoot(t *testing.T) {
	const user = 65534
	top, cfg := t.TempDir(), conf.Default()
	cfg.DataDir, cfg.DataLogDir = filepath.Join(top, "data"), filepath.Join(top, "data")
	cfg.Etcd.Addr = conf.Address("127.0.0.1", 0)
	require.NoError(t, FoundEtcdCluster(cfg, zap.NewNop()))
	if vfs.ChownAll(top, user, user) != nil || os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	restored := memberIn(t, filepath.Join(top, "restored"))
	require.NoError(t, os.Mkdir(restored.DataDir, 0o700))
	require.NoError(t, os.Chown(restored.DataDir, user, user))
	require.NoError(t, WriteRestored(t.Context(), restored, restoredState(t, &mvcc.Memory{})))
	o, err := OpenOffline(cfg, zap.NewNop())
	require.NoError(t, err)
	require.NoError(t, o.WriteForZooKeeper(filepath.Join(top, "back")))
	require.NoError(t, o.Close())
	require.NoError(t, filepath.Walk(top, func(path string, info fs.FileInfo, err error) error {
		if err == nil {
			assert.EqualValues(t, user, info.Sys().(*syscall.Stat_t).Uid, path)
		}
		return err
	}))
}
