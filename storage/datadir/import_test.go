package datadir

import (
	"encoding/binary"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/security/etcdauth"
	"zebu/internal/sys/vfs"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/etcddir/etcddirtest"
	"zebu/storage/etcdfile"
	"zebu/storage/filenames"
	"zebu/storage/replicastore"
	"zebu/test/harness/must"
)

// contents returns the files in a directory except the locks, by relative path.
func contents(t *testing.T, dir string) map[string]string {
	all, root := map[string]string{}, os.DirFS(dir)
	require.NoError(t, fs.WalkDir(root, ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() && filepath.Ext(path) != ".lock" {
			all[path] = string(must.Get(fs.ReadFile(root, path))(t))
		}
		return err
	}))
	return all
}

// write writes a file with its directories.
func write(t *testing.T, path, text string) {
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o750))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

func put(key string) mvcc.Record { return mvcc.NewRecord(&pb.PutRequest{Key: []byte(key)}) }

// unknownRole is rejected here, but etcd may have had the role.
var unknownRole = mvcc.NewRecord(&pb.AuthRoleDeleteRequest{Role: "r"})

// databaseOf returns the database from which etcdSnapshot has made a file.
func databaseOf(snapshot string) string { return filepath.Dir(snapshot) + "/member/snap/db" }

func TestNoHistoryIsWrittenOverAnother(t *testing.T) {
	file, state := etcdSnapshot(t), restoredState(t, &mvcc.Memory{})
	for _, c := range []struct{ name, text, want string }{
		{"data/version-2/snapshot.0", "", "contains server data"},
		{"log/version-2/log.1", "", "contains transaction logs"},
		{"data/myid", "2\n", "is for server 1"},
		{"data/myid/file", "", "myid"},
	} {
		root := t.TempDir()
		cfg := memberIn(t, root+"/data")
		cfg.DataLogDir = root + "/log"
		write(t, filepath.Join(root, c.name), c.text)
		_, err := ImportEtcd(cfg, file, cfg.DataDir, zap.NewNop())
		assert.ErrorContains(t, err, c.want)
		assert.ErrorContains(t, FoundEtcdCluster(cfg, zap.NewNop()), c.want)
		assert.ErrorContains(t, WriteRestored(t.Context(), cfg, state), c.want)
		assert.Equal(t, map[string]string{c.name: c.text}, contents(t, root))
	}
}

func TestNoImportBesideARunningEtcd(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux shows open files")
	}
	cfg := memberIn(t, t.TempDir())
	write(t, cfg.DataDir+"/member/wal/0-0.wal", "")
	defer must.Get(os.Create(cfg.DataDir + "/member/wal/0-0.wal"))(t).Close()
	assert.ErrorContains(t, CheckUnused(cfg), "a server is running")
}

// Each import removes what looks like the remains of an earlier one.
func TestOnlyOneImportRuns(t *testing.T) {
	cfg := memberIn(t, t.TempDir())
	write(t, cfg.DataDir+"/.from-etcd.1/file", "of the first import")
	lock := must.Get(vfs.OS.Lock(cfg.DataDir + "/.import.lock"))(t)
	assert.ErrorIs(t, FoundEtcdCluster(cfg, zap.NewNop()), vfs.ErrLocked)
	assert.Len(t, contents(t, cfg.DataDir), 1)
	require.NoError(t, lock.Close())
	require.NoError(t, FoundEtcdCluster(cfg, zap.NewNop()))
	assert.NoDirExists(t, cfg.DataDir+"/.from-etcd.1")
}

func TestFailedImportLeavesNoHistory(t *testing.T) {
	t.Parallel()
	cfg, log, database := memberIn(t, t.TempDir()), zap.NewNop(), databaseOf(etcdSnapshot(t))
	_, err := ImportEtcd(cfg, database, cfg.DataDir, log)
	assert.ErrorIs(t, err, etcdfile.ErrFile, "a file without a checksum")
	_, err = ImportEtcdMember(cfg, database, []mvcc.Record{put("b"), unknownRole}, log)
	assert.ErrorContains(t, err, "may have acknowledged")
	_, err = ImportEtcdMember(cfg, database, []mvcc.Record{{Request: &pb.PutRequest{}}}, log)
	assert.ErrorIs(t, err, mvcc.ErrRecord)
	write(t, cfg.DataDir+"/myid.tmp/in the way", "")
	_, err = ImportEtcdMember(cfg, database, nil, log)
	assert.ErrorContains(t, err, "myid")
	require.NoError(t, os.RemoveAll(cfg.DataDir+"/myid.tmp"))
	setRecord(t, database, "key", "no revision", []byte("no value"))
	_, err = ImportEtcdMember(cfg, database, nil, log)
	assert.ErrorIs(t, err, etcdfile.ErrFile, "a corrupt record")
	assert.Empty(t, contents(t, cfg.DataDir))
}

func setRecord(t *testing.T, database, bucket, key string, value []byte) {
	db := must.Get(bbolt.Open(database, 0o600, &bbolt.Options{NoSync: true}))(t)
	defer db.Close()
	require.NoError(t, db.Update(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte(bucket)).Put([]byte(key), value)
	}))
}

func TestWhichRejectedWritesStopAnImport(t *testing.T) {
	for _, c := range []struct {
		request mvcc.Message
		stops   bool
	}{
		{&pb.PutRequest{}, false},
		{&pb.PutRequest{Lease: 1}, true},
		{&pb.PutRequest{PrevKv: true}, true},
		{&pb.PutRequest{IgnoreValue: true}, true},
		{&pb.PutRequest{IgnoreLease: true}, true},
		{&pb.TxnRequest{}, true},
	} {
		write := mvcc.NewRecord(c.request)
		assert.Equal(t, c.stops, mayHaveSucceeded(write, mvcc.ErrNoSpace), "%T %[1]v", c.request)
		assert.False(t, mayHaveSucceeded(write, mvcc.ErrLeaseNotFound), "%T %[1]v", c.request)
	}
}

func offline(t *testing.T, cfg *conf.Config) *Offline {
	o := must.Get(OpenOffline(cfg, zap.NewNop()))(t)
	require.NoError(t, o.Close())
	return o
}

// Members with the same origin and zxid take each other's data for their own.
func TestImportOfAMemberHasItsLogAndAnOriginOfItsOwn(t *testing.T) {
	t.Parallel()
	database, origins := databaseOf(etcdSnapshot(t)), map[proto.Zxid]bool{}
	logged := []mvcc.Record{put("b"), {}}
	for range 2 {
		cfg := memberIn(t, t.TempDir())
		made := must.Get(ImportEtcdMember(cfg, database, logged, zap.NewNop()))(t)
		assert.EqualValues(t, 2, made.Keys)
		assert.EqualValues(t, importEpochMargin, made.Zxid.Epoch())
		assert.Nil(t, must.Get(FindImport(cfg))(t), "its log has been applied already")
		origins[made.Zxid] = true
	}
	assert.Len(t, origins, 2)
}

func TestFoundedClustersDiffer(t *testing.T) {
	t.Parallel()
	a, b := memberIn(t, t.TempDir()), memberIn(t, t.TempDir())
	require.NoError(t, FoundEtcdCluster(a, zap.NewNop()))
	require.NoError(t, FoundEtcdCluster(b, zap.NewNop()))
	assert.NotEqual(t, offline(t, a).Origin(), offline(t, b).Origin())
}

// The members of the old cluster must be behind the import.
func TestImportEpochExceedsTheTerm(t *testing.T) {
	database := databaseOf(etcdSnapshot(t))
	for _, c := range [][2]uint64{{1, 1}, {9, 9 + importEpochMargin}} {
		setRecord(t, database, "meta", "term", binary.BigEndian.AppendUint64(nil, c[0]))
		assert.EqualValues(t, c[1], must.Get(importZxid(etcdSource{file: database}))(t).Epoch())
	}
}

func openImport(t *testing.T, cfg *conf.Config) *Import {
	im := must.Get(FindImport(cfg))(t)
	require.NoError(t, im.Open(must.Get(etcdauth.New(etcdauth.Options{}))(t), zap.NewNop()))
	t.Cleanup(func() { assert.NoError(t, im.Close()) })
	return im
}

func TestImportCatchesUp(t *testing.T) {
	t.Parallel()
	cfg := importedMember(t)
	im := openImport(t, cfg)
	first := im.Index()
	assert.False(t, im.HasEntries())
	assert.ErrorIs(t, must.Get(FindImport(cfg))(t).Open(nil, zap.NewNop()), vfs.ErrLocked)

	grant := mvcc.NewRecord(&pb.LeaseGrantRequest{ID: 1, TTL: 1})
	require.NoError(t, im.Apply([]mvcc.Record{put("b"), grant, unknownRole, {}}))
	assert.Equal(t, first+4, im.Index())
	assert.EqualValues(t, MinLeaseTTL, im.Keys.Store.Leases()[0].TTL, "as in etcd")
	assert.False(t, im.IsComplete(), "a server would start without the later entries")
	assert.ErrorIs(t, im.Apply([]mvcc.Record{{Request: &pb.PutRequest{}}}), mvcc.ErrRecord)

	require.NoError(t, im.Complete())
	assert.Equal(t, first+4, must.Get(im.SyncedIndex())(t))
	require.NoError(t, im.Finish())
	assert.ErrorContains(t, im.Apply(nil), "has been removed")
	require.NoError(t, im.Close())
	o := offline(t, cfg)
	assert.Equal(t, im.zxid+4, o.Zxid())
	assert.Equal(t, o.Zxid(), o.Origin())
	assert.EqualValues(t, 2, o.Etcd.Keys)
}

type failingSync struct{ replicastore.Storage }

func (failingSync) Sync() (proto.Zxid, error) { return 0, fs.ErrInvalid }

func TestImportStaysIncompleteWithoutDurableKeys(t *testing.T) {
	t.Parallel()
	im := openImport(t, importedMember(t))
	stuck := VersionDir(im.cfg.DataDir) + "/snapshot.1"
	write(t, stuck+"/file", "")
	assert.Error(t, im.Apply([]mvcc.Record{put("b")}), "an old snapshot cannot be removed")
	require.NoError(t, os.RemoveAll(stuck))
	require.NoError(t, im.Apply([]mvcc.Record{put("b")}))
	im.Keys.Storage = failingSync{im.Keys.Storage}
	assert.ErrorIs(t, im.Complete(), replicastore.ErrSyncFailed)
	assert.False(t, im.IsComplete())
}

// Apply deletes the snapshots of whatever FindImport returns.
func TestWhatIsNoImport(t *testing.T) {
	cfg := memberIn(t, t.TempDir())
	assert.Nil(t, must.Get(FindImport(cfg))(t), "an empty directory")
	write(t, raftIndexPath(cfg), "corrupt")
	_, err := FindImport(cfg)
	assert.ErrorContains(t, err, filenames.RaftIndex)
	write(t, raftIndexPath(cfg), "7 100000001 0\n")
	assert.Error(t, must.Get(FindImport(cfg))(t).Open(&etcdauth.Keeper{}, zap.NewNop()), "no keys")
	write(t, VersionDir(cfg.DataDir)+"/log.1", "")
	assert.Nil(t, must.Get(FindImport(cfg))(t), "a server has used it")
}

func TestFencedSnapshotIsComplete(t *testing.T) {
	cfg, file := memberIn(t, t.TempDir()), snapshotOf(t, etcddirtest.Dir{IsFenced: true})
	must.Get(ImportEtcd(cfg, file, cfg.DataDir, zap.NewNop()))(t)
	assert.Nil(t, must.Get(FindImport(cfg))(t))
	assert.True(t, offline(t, cfg).IsFenced)
}

// The mark lets the server in dataDir notice that its last log is missing.
func TestImportIntoAnotherDirectoryKeepsTheMark(t *testing.T) {
	cfg := memberIn(t, t.TempDir())
	write(t, filepath.Join(VersionDir(cfg.DataDir), filenames.HistoryEnd), "mark")
	before := contents(t, cfg.DataDir)
	must.Get(ImportEtcd(cfg, etcdSnapshot(t), t.TempDir(), zap.NewNop()))(t)
	assert.Equal(t, before, contents(t, cfg.DataDir))
}
