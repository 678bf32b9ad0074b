package datadir

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/mvcc"
	"zebu/replica"
	"zebu/storage/newensemble"
	"zebu/test/harness/must"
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

// restoredState returns an empty tree, and the keys in memory.
func restoredState(t *testing.T, memory *mvcc.Memory) *newensemble.State {
	store := must.Get(mvcc.Open(memory, mvcc.Options{}))(t)
	keys := newensemble.Keys{Store: store, View: memory.View, Commit: func() error { return nil }}
	o := newensemble.Options{Epoch: 8, Revision: 7}
	return must.Get(newensemble.New(replica.New(replica.Options{}), keys, o))(t)
}

func TestFailedRestoreLeavesNoHistory(t *testing.T) {
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	cfg, memory := memberIn(t, t.TempDir()), &mvcc.Memory{}
	state := restoredState(t, memory)
	memory.Commit(&mvcc.Batch{Ops: []mvcc.Op{{Key: []byte("ljunk"), Value: []byte("junk")}}})
	assert.ErrorIs(t, WriteRestored(t.Context(), cfg, state), mvcc.ErrDamaged)
	cfg.Etcd = conf.Etcd{}
	assert.ErrorIs(t, WriteRestored(cancelled, cfg, state), context.Canceled)
	assert.Empty(t, contents(t, cfg.DataDir))
}
