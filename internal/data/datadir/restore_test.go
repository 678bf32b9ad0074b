package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
)

func TestNewHistoryIgnoresTheMarkOfAnOldOne(t *testing.T) {
	cfg := conf.Default()
	cfg.DataDir, cfg.DataLogDir = t.TempDir(), t.TempDir()
	cfg.Etcd.Addr = conf.Address("127.0.0.1", 0)
	logs := VersionDir(cfg.DataLogDir)
	err := errors.Join(
		os.Mkdir(logs, 0o700),
		os.WriteFile(filepath.Join(logs, "historyEnd"), []byte("junk"), 0o600),
		FoundEtcdCluster(cfg, zap.NewNop()),
	)
	require.NoError(t, err)
	if problem, err := Check(cfg); problem != "" || err != nil {
		t.Errorf("got %q and %v, want a directory with which the server starts", problem, err)
	}
}
