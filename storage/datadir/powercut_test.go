package datadir

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/backend"
	"zebu/storage/etcddir/etcddirtest"
	"zebu/storage/newensemble"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/powercut"
)

// memberIn returns the configuration of server 1 of two, with the etcd API.
func memberIn(t *testing.T, dir string) *conf.Config {
	cfg := conf.Default()
	cfg.DataDir, cfg.DataLogDir = dir, dir
	cfg.Etcd.Addr = conf.Address("127.0.0.1", 0)
	cfg.Quorum.ServerID = 1
	cfg.Quorum.Config = *must.Get(quorum.ParseConfig("server.1=a:1:2\nserver.2=b:1:2"))(t)
	return cfg
}

// etcdSnapshot returns a file with one key.
func etcdSnapshot(t *testing.T) string {
	return snapshotOf(t, etcddirtest.Dir{Changes: []etcddirtest.Change{{Key: "a"}}})
}

func snapshotOf(t *testing.T, member etcddirtest.Dir) string {
	dir := t.TempDir()
	member.PeerURLs, member.Self = []string{"http://a:1"}, 1
	member.Write(t, dir)
	db := must.Get(os.ReadFile(dir + "/member/snap/db"))(t)
	sum := sha256.Sum256(db)
	require.NoError(t, os.WriteFile(dir+"/etcd.db", append(db, sum[:]...), 0o600))
	return dir + "/etcd.db"
}

func importedMember(t *testing.T) *conf.Config {
	cfg := memberIn(t, t.TempDir())
	must.Get(ImportEtcd(cfg, etcdSnapshot(t), cfg.DataDir, zap.NewNop()))(t)
	return cfg
}

// creation sweeps a command that creates a directory below root. An interrupted run may have
// created it, and the next one then refuses to. In both cases it must be complete.
func creation(t *testing.T, root string, create func() error, check func()) powercut.Command {
	return powercut.Command{
		Dir:     root,
		Scratch: []string{".*", "*.tmp"},
		Run:     func(func(string)) error { return create() },
		Check: func(s powercut.State) {
			if !s.Done {
				if err := create(); !errors.Is(err, fs.ErrExist) {
					require.NoError(t, err, "the second run")
				}
			}
			check()
		},
	}
}

func requireState(t *testing.T, cfg *conf.Config, z proto.Zxid, keys int64) {
	require.Empty(t, must.Get(Check(cfg))(t))
	o := must.Get(OpenOffline(cfg, zap.NewNop()))(t)
	defer o.Close()
	require.NoError(t, o.Etcd.Err)
	require.Equal(t, z, o.Zxid())
	require.Equal(t, z.Epoch(), must.Get(o.store.CurrentEpoch())(t))
	require.Equal(t, z.Epoch(), must.Get(o.store.AcceptedEpoch())(t))
	require.Equal(t, keys, o.Etcd.Keys, "keys")
}

func requireID(t *testing.T, cfg *conf.Config) {
	require.Equal(t, "1\n", string(must.Get(os.ReadFile(filepath.Join(cfg.DataDir, "myid")))(t)))
}

func TestPowerCutInImport(t *testing.T) {
	root, file := t.TempDir(), etcdSnapshot(t)
	cfg, want := memberIn(t, root+"/new/data"), must.Get(FindImport(importedMember(t)))(t)
	c := creation(t, root, func() error {
		_, err := ImportEtcd(cfg, file, cfg.DataDir, zap.NewNop())
		return err
	}, func() {
		requireState(t, cfg, want.zxid, 1)
		requireID(t, cfg)
		require.Equal(t, want.index, must.Get(FindImport(cfg))(t).index)
	})
	c.Quick = !level.Long()
	powercut.Sweep(t, c)
}

func TestPowerCutInRestore(t *testing.T) {
	from := importedMember(t)
	store := must.Get(storage.Open(StorageOptions(from, zap.NewNop())))(t)
	defer store.Close()
	r := must.Get(must.Get(HistoryWithKeys(from, store, zap.NewNop()))(t).Recover(replica.Clock{}))(t)
	defer r.Keys.Close()
	keys := newensemble.Keys{
		Store:  r.Keys.Store,
		Commit: r.Keys.Commit,
		View:   r.Keys.Storage.(*backend.Shared).View,
	}
	state := must.Get(newensemble.New(r.Replica, keys, newensemble.Options{Epoch: 1 << 20}))(t)
	root := t.TempDir()
	cfg := memberIn(t, root+"/new/data")
	c := creation(t, root, func() error { return WriteRestored(t.Context(), cfg, state) },
		func() { requireState(t, cfg, state.Zxid(), 1) })
	c.Quick = !level.Long()
	powercut.Sweep(t, c)
}

// Without keys, the command is fast enough to let each of its calls fail. forceSync=no applies only
// to the server.
func TestPowerCutInRestoreOfZnodes(t *testing.T) {
	t.Parallel()
	root, state := t.TempDir(), restoredState(t, &mvcc.Memory{})
	cfg := memberIn(t, root+"/data")
	cfg.DataLogDir, cfg.Etcd, cfg.Log.ForceSync = root+"/log", conf.Etcd{}, false
	write(t, root+"/log/version-2/historyEnd", "of an old history")
	restore := func() error { return WriteRestored(t.Context(), cfg, state) }
	powercut.Sweep(t, creation(t, root, restore, func() { requireState(t, cfg, state.Zxid(), 0) }))
}

func TestInitializeReportsWhatItCannotRemove(t *testing.T) {
	root := t.TempDir()
	write(t, root+"/version-2/log.1", "old")
	powercut.Sweep(t, powercut.Command{
		Dir: root,
		Run: func(note func(string)) error {
			err := Initialize(root, root+"/log", "1")
			_, errLog := os.Stat(root + "/version-2/log.1")
			id, _ := os.ReadFile(root + "/myid")
			note(fmt.Sprintf("has the log: %t, id: %s", errLog == nil, id))
			return err
		},
		Check: func(s powercut.State) {
			if s.Done {
				require.Equal(t, "has the log: false, id: 1\n", s.Note)
			}
		},
	})
}

func TestPowerCutInConversionForZooKeeper(t *testing.T) {
	o := must.Get(OpenOffline(importedMember(t), zap.NewNop()))(t)
	defer o.Close()
	root := t.TempDir()
	cfg := memberIn(t, root+"/data")
	cfg.Etcd = conf.Default().Etcd
	powercut.Sweep(t, creation(t, root, func() error { return o.WriteForZooKeeper(cfg.DataDir) },
		func() {
			requireState(t, cfg, o.Zxid(), 0)
			requireID(t, cfg)
		}))
}
