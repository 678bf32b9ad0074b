package datadir

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/client"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/test/harness/must"
)

const lastZxid = 0x500000005

// stoppedMember returns a member that has accepted epoch 7. Its log has a session, a znode, a user
// and two keys. The last key is not in its key space yet.
func stoppedMember(t *testing.T) *conf.Config {
	cfg := memberIn(t, t.TempDir())
	cfg.Log.PreAlloc = 1 << 10
	store := must.Get(storage.Open(StorageOptions(cfg, zap.NewNop())))(t)
	h := must.Get(HistoryWithKeys(cfg, store, zap.NewNop()))(t)
	keys := must.Get(h.Recover(replica.Clock{}))(t).Keys
	create := proto.CreateTxn{Path: "/a", ACL: client.OpenACL(), ParentCVersion: 1}
	user := &pb.AuthUserAddRequest{Name: "u", HashedPassword: "aGFzaA=="}
	var batch storage.Batch
	for i, txn := range []loggedTxn{
		{op: proto.OpCreateSession, body: proto.AppendInt32(nil, 1000)},
		{op: proto.OpCreate, body: create.Append(nil)},
		etcdTxn(t, user), etcdTxn(t, put("a").Request), etcdTxn(t, put("b").Request),
	} {
		hdr := proto.TxnHeader{ClientID: 7, Zxid: proto.MakeZxid(5, uint32(i+1)), Type: txn.op}
		batch.Add(hdr.Zxid, append(hdr.Append(nil), txn.body...))
		if txn.request != nil && hdr.Zxid < lastZxid {
			record := must.Get(mvcc.NewRecord(txn.request).Encode())(t)
			must.Get(keys.Store.Apply(hdr.Zxid, record))(t)
		}
	}
	require.NoError(t, errors.Join(store.Log().Append(&batch), store.SetAcceptedEpoch(7),
		store.SetCurrentEpoch(6), h.Keys.Use(keys), keys.Close(), store.Close()))
	return cfg
}

func standalone(cfg *conf.Config) *conf.Config {
	alone := *cfg
	alone.Quorum = conf.Default().Quorum
	return &alone
}

// damaged returns a copy of a server in which a file of version-2 has another text, or is missing.
func damaged(t *testing.T, cfg *conf.Config, name, text string) *conf.Config {
	c := *cfg
	c.DataDir = t.TempDir()
	c.DataLogDir = c.DataDir
	require.NoError(t, os.CopyFS(c.DataDir, os.DirFS(cfg.DataDir)))
	for _, second := range must.Get(filepath.Glob(VersionDir(c.DataDir) + "/copy.*"))(t) {
		require.NoError(t, os.Remove(second)) // it would repair the file
	}
	path := filepath.Join(VersionDir(c.DataDir), name)
	must.Get(os.Stat(path))(t)
	require.NoError(t, os.RemoveAll(path))
	if text != "" {
		write(t, path, text)
	}
	return &c
}

// The operator discards the old directory on the strength of this description.
func TestConversionKeepsTheTreeAndReportsWhatItOmits(t *testing.T) {
	t.Parallel()
	cfg := stoppedMember(t)
	withoutAPI := standalone(cfg)
	withoutAPI.Etcd = conf.Etcd{}
	o := must.Get(OpenOffline(withoutAPI, zap.NewNop()))(t)
	assert.Equal(t, OfflineEtcd{
		Txns:         3,
		Later:        1,
		Last:         lastZxid,
		Dir:          keysOf(cfg).Root(),
		Zxid:         lastZxid - 1,
		Revision:     2,
		Keys:         1,
		Users:        1,
		AuthRevision: 2,
		Size:         o.Etcd.Size,
	}, o.Etcd)
	assert.False(t, o.IsFenced)
	assert.ErrorIs(t, o.WriteForZooKeeper(t.TempDir()), fs.ErrExist)
	back := memberIn(t, t.TempDir()+"/back")
	write(t, cfg.DataDir+"/myid/unreadable", "")
	assert.ErrorContains(t, o.WriteForZooKeeper(back.DataDir), "myid")
	require.NoError(t, os.RemoveAll(cfg.DataDir+"/myid"))
	require.NoError(t, errors.Join(o.WriteForZooKeeper(back.DataDir), o.Close()))

	got := offline(t, back)
	assert.EqualValues(t, lastZxid, got.Zxid())
	assert.NotNil(t, got.rep.Tree().Lookup("/a"))
	assert.Equal(t, 1, got.Sessions())
	assert.Equal(t, []proto.Epoch{7, 6}, []proto.Epoch{got.accepted, got.current})
	assert.Error(t, offline(t, damaged(t, cfg, "etcd/0", "")).Etcd.Err, "lost keys are not empty")
}

func TestIncompleteHistoryIsNotConverted(t *testing.T) {
	cfg := stoppedMember(t)
	for _, c := range [][3]string{
		{"log.500000001", "", "ends at"},
		{"snapshot.0", "corrupt", "snapshot"},
		{"acceptedEpoch", "4", "acceptedEpoch"},
		{".", "", "version-2"},
	} {
		broken := damaged(t, cfg, c[0], c[1])
		before := contents(t, broken.DataDir)
		_, err := OpenOffline(broken, zap.NewNop())
		assert.ErrorContains(t, err, c[2])
		assert.Equal(t, before, contents(t, broken.DataDir), c[0])
	}
	if runtime.GOOS == "linux" {
		log := must.Get(os.OpenFile(VersionDir(cfg.DataDir)+"/log.500000001", os.O_WRONLY, 0))(t)
		defer log.Close()
		_, err := OpenOffline(cfg, zap.NewNop())
		assert.ErrorContains(t, err, "a server is running", "ZooKeeper, which takes no lock")
	}
}

type wrongDigest struct{ storage.Image }

func (wrongDigest) Digest() (uint64, bool) { return 1, true }

// The new snapshot would have a valid digest, and hide the corruption.
func TestTreeWithAWrongDigestIsNotConverted(t *testing.T) {
	cfg := memberIn(t, t.TempDir())
	store := must.Get(storage.Open(StorageOptions(cfg, zap.NewNop())))(t)
	must.Get(store.WriteSnapshot(wrongDigest{restoredState(t, &mvcc.Memory{})}))(t)
	require.NoError(t, store.Close())
	_, err := OpenOffline(cfg, zap.NewNop())
	assert.ErrorContains(t, err, "digest")
}

func TestCheckPredictsTheStartAndChangesNothing(t *testing.T) {
	t.Parallel()
	cfg := stoppedMember(t)
	for _, c := range []struct{ name, text, problem, advice string }{
		{"log.500000001", "", "its history is corrupt", ""},
		{"etcd/0", "", "its etcd keys cannot be used", ""},
		{"acceptedEpoch", "4", "", "zebu rejoin"},
	} {
		broken := damaged(t, cfg, c.name, c.text)
		before := contents(t, broken.DataDir)
		problem, err := Check(broken)
		assert.Contains(t, problem, c.problem)
		if c.advice != "" {
			assert.ErrorContains(t, err, c.advice)
			broken.Quorum.Config = *configAt(t, "server.1=a:1:2", 0)
			broken.Quorum.Standalone = false
		} else {
			assert.NoError(t, err, c.name)
			broken = standalone(broken)
		}
		_, err = Check(broken)
		require.ErrorContains(t, err, "--accept-loss", "%s without peers", c.name)
		assert.NotContains(t, err.Error(), "rejoin", "that would wipe the only copy")
		assert.Equal(t, before, contents(t, broken.DataDir), c.name)
	}

	store := must.Get(storage.Open(StorageOptions(cfg, zap.NewNop())))(t)
	defer store.Close()
	_, err := Check(cfg)
	assert.ErrorIs(t, err, vfs.ErrLocked)
}

func TestInitializeRemovesOnlyTheHistory(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	for _, dir := range []string{".", "data", "log"} {
		for _, name := range []string{"myid", "version-2/log.1", "notes"} {
			write(t, filepath.Join(dir, name), "old")
		}
	}
	before := contents(t, root)
	assert.Error(t, Initialize("", "log", "1"), "an unset variable of the script")
	assert.Error(t, Initialize("data", "", "1"), "an unset variable of the script")
	require.Equal(t, before, contents(t, root))

	require.NoError(t, Initialize("data", "log", "1"))
	want := map[string]string{"notes": "old", "myid": "1\n", "initialize": ""}
	assert.Equal(t, want, contents(t, "data"))
	assert.Equal(t, map[string]string{"notes": "old"}, contents(t, "log"))
	assert.DirExists(t, "log/version-2")
}

// Each of these settings decides whether a server keeps its writes, or notices their loss.
func TestStorageFollowsTheSettings(t *testing.T) {
	cfg := conf.Default()
	cfg.DataDir, cfg.DataLogDir, cfg.Limits.MaxBuffer = "data", "log", 512<<20
	cfg.Log.AutoCreateDirs, cfg.Log.AutoCreateDB, cfg.Snapshot.TrustEmpty = false, false, true
	opt := StorageOptions(cfg, zap.NewNop())
	assert.Equal(t, "log", opt.LogDir)
	assert.Greater(t, opt.MaxRecord, cfg.Limits.MaxBuffer, "a large write must be read back")
	assert.False(t, opt.AutoCreateDir, "datadir.autocreate")
	assert.False(t, opt.AutoCreateDB, "db.autocreate")
	assert.True(t, opt.TrustEmpty, "snapshot.trust.empty")
}
