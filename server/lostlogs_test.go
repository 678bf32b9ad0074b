package server

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/conf"
	"zebu/proto"
	"zebu/storage/datadir"
	"zebu/test/harness/zktest"
)

func removeFiles(t *testing.T, dir, pattern string) {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(dir, "version-2", pattern))
	for _, path := range paths {
		require.NoError(t, os.Remove(path))
	}
}

// killedWithoutLogs returns the configuration for a copy of a running server's dataDir, with an
// empty dataLogDir.
func killedWithoutLogs(t *testing.T, running *conf.Config) *conf.Config {
	t.Helper()
	cfg := zktest.Config(t)
	cfg.DataLogDir = t.TempDir()
	require.NoError(t, os.Mkdir(datadir.VersionDir(cfg.DataLogDir), 0o700))
	files := os.DirFS(datadir.VersionDir(running.DataDir))
	require.NoError(t, os.CopyFS(datadir.VersionDir(cfg.DataDir), files))
	return cfg
}

func requireLostLogs(t *testing.T, cfg *conf.Config) {
	t.Helper()
	s, startErr := New(Options{Config: cfg})
	if startErr == nil {
		s.Close()
	}
	_, checkErr := datadir.Check(cfg)
	_, offlineErr := datadir.OpenOffline(cfg, zap.NewNop())
	for _, err := range []error{startErr, checkErr, offlineErr} {
		if err == nil || !strings.Contains(err.Error(), "there are none now") {
			t.Fatalf("got %v, want an error about the lost logs", err)
		}
	}
}

func TestStandaloneNoticesLostLogs(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.DataLogDir = t.TempDir()
	s, stop := startServer(t, cfg)
	startServer(t, killedWithoutLogs(t, cfg)) // there has been no log yet

	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/a", 0))
	lost := killedWithoutLogs(t, cfg)
	requireLostLogs(t, lost)
	removeFiles(t, lost.DataDir, "*historyEnd")
	startServer(t, lost)

	// A directory of ZooKeeper has no mark. It gets one without a write.
	require.NoError(t, stop())
	removeFiles(t, cfg.DataDir, "*historyEnd")
	startServer(t, cfg)
	requireLostLogs(t, killedWithoutLogs(t, cfg))
}

// ZooKeeper and older releases leave no mark, so the first start on their files can only warn.
func TestStandaloneWarnsWithoutLogsAndMark(t *testing.T) {
	cfg := zktest.Config(t)
	cfg.DataLogDir = t.TempDir()
	s, stop := startServer(t, cfg)
	newClient(t, s).Must(1, proto.OpCreate, zktest.Create("/a", 0))
	require.NoError(t, stop())
	removeFiles(t, cfg.DataDir, "*historyEnd")
	for c, want := range map[*conf.Config]int{killedWithoutLogs(t, cfg): 1, cfg: 0} {
		core, logs := observer.New(zap.WarnLevel)
		s, err := New(Options{Config: c, Log: zap.New(core)})
		require.NoError(t, err)
		s.Close()
		assert.Equal(t, want, logs.FilterMessageSnippet("no transaction log").Len(),
			"warnings about missing logs")
	}
}
