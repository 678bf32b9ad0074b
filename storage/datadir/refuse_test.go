package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/sys/vfs"
	"zebu/proto"
	"zebu/quorum"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/filenames"
	"zebu/storage/historyend"
	"zebu/storage/voting"
	"zebu/test/harness/must"
)

func standaloneIn(t *testing.T) *conf.Config {
	cfg := conf.Default()
	cfg.DataDir, cfg.DataLogDir = t.TempDir(), t.TempDir()
	require.NoError(t, os.Mkdir(filenames.Dir(cfg.DataDir), 0o700))
	return cfg
}

func startError(cfg *conf.Config) error {
	store, err := OpenForStart(cfg, StorageOptions(cfg, zap.NewNop()), vfs.OS)
	if err != nil {
		return err
	}
	return store.Close()
}

func TestSnapshotsNeedTheirLogVolume(t *testing.T) {
	assert.NoError(t, startError(standaloneIn(t)), "without snapshots")
	cfg := standaloneIn(t)
	require.NoError(t, os.WriteFile(filepath.Join(filenames.Dir(cfg.DataDir), "snapshot.0"), nil, 0o600))
	for range 2 { // the refusal must not create the directory
		assert.ErrorContains(t, startError(cfg), "Mount the volume")
	}
	_, err := Check(cfg)
	assert.ErrorContains(t, err, "Mount the volume")
	require.NoError(t, os.Mkdir(filenames.Dir(cfg.DataLogDir), 0o700))
	assert.NoError(t, startError(cfg))
}

// withoutLogVolume returns server 1 of these lines, with only the files of ZooKeeper's dataDir.
func withoutLogVolume(t *testing.T, lines string) *conf.Config {
	cfg := standaloneIn(t)
	cfg.Quorum.ServerID, cfg.Quorum.Standalone = 1, false
	cfg.Quorum.Config = *must.Get(quorum.ParseConfig(lines))(t)
	store := must.Get(storage.Open(storage.DefaultOptions(cfg.DataDir)))(t)
	must.Get(store.WriteSnapshot(replica.New(replica.Options{}).Image()))(t)
	require.NoError(t, store.Close())
	return cfg
}

// startDamage returns why a member that starts does not vote, or "".
func startDamage(t *testing.T, cfg *conf.Config) string {
	store := must.Get(OpenForStart(cfg, StorageOptions(cfg, zap.NewNop()), vfs.OS))(t)
	defer store.Close()
	r := must.Get(History(cfg, store, nil).Recover(replica.Clock{}))(t)
	assert.Equal(t, r.Damage != "", r.Disk.Lost)
	return r.Damage
}

const twoVoters = "server.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4"

func TestMemberWithoutLogVolumeAbstainsUntilItHasLogs(t *testing.T) {
	for name, files := range map[string]map[string][]byte{
		"ZooKeeper": {"acceptedEpoch": []byte("2"), "currentEpoch": []byte("2")},
		"a stopped zebu": {
			"acceptedEpoch":          []byte("2"),
			filenames.HistoryEndCopy: historyend.Mark{State: historyend.Closed}.Append(nil),
		},
		"ZooKeeper after zebu": {
			"acceptedEpoch":        []byte("2"),
			"copy.acceptedEpoch.1": nil,
			"currentEpoch":         []byte("2"),
			"copy.currentEpoch.1":  nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := withoutLogVolume(t, twoVoters)
			for name, content := range files {
				path := filepath.Join(filenames.Dir(cfg.DataDir), name)
				require.NoError(t, os.WriteFile(path, content, 0o600))
			}
			for range 3 { // the first start creates the directory
				assert.Regexp(t, "does not vote.*(?i:mount)", must.Get(Check(cfg))(t))
				assert.Contains(t, startDamage(t, cfg), "mount it")
			}

			cfg.DataLogDir = t.TempDir()
			volume := must.Get(storage.Open(storage.DefaultOptions(cfg.DataLogDir)))(t)
			must.Get(volume.Restore(replica.New(replica.Options{}).Loader(), nil))(t)
			hdr := proto.TxnHeader{ClientID: 1, Zxid: proto.MakeZxid(2, 1), Type: proto.OpCreateSession}
			var b storage.Batch
			b.Add(hdr.Zxid, proto.AppendInt32(hdr.Append(nil), 1000))
			require.NoError(t, errors.Join(volume.Log().Append(&b), volume.Close()))
			assert.Empty(t, startDamage(t, cfg), "after the volume is mounted")
		})
	}
}

func TestServerThatCannotResyncNeedsItsLogVolume(t *testing.T) {
	assert.ErrorContains(t, startError(withoutLogVolume(t, twoVoters)), "create that directory", "a seed")
	for _, lines := range []string{"server.1=127.0.0.1:1:2", twoVoters + ":observer"} {
		cfg := withoutLogVolume(t, lines)
		path := filepath.Join(filenames.Dir(cfg.DataDir), filenames.AcceptedEpoch)
		require.NoError(t, os.WriteFile(path, []byte("2"), 0o600))
		assert.ErrorContains(t, startError(cfg), "Mount the volume")
	}
}

func TestStandaloneServerRefusesAMembersData(t *testing.T) {
	cfg := standaloneIn(t)
	store := must.Get(OpenForStart(cfg, StorageOptions(cfg, zap.NewNop()), vfs.OS))(t)
	require.NoError(t, voting.Save(store, replica.VotingRecord{LastVoters: "1 2 3"}))
	require.NoError(t, store.Close())
	const want = "voters 1,2,3.*Restore the server lines.*zebu recover --accept-loss"
	assert.Regexp(t, want, startError(cfg))
	_, err := Check(cfg)
	assert.Regexp(t, want, err)
}

func TestOnlyMemberRefusesDataOfSeveral(t *testing.T) {
	cfg := standaloneIn(t)
	cfg.Quorum.ServerID, cfg.Quorum.Standalone = 1, false
	cfg.Quorum.Config = *must.Get(quorum.ParseConfig("server.1=127.0.0.1:1:2"))(t)
	store := must.Get(OpenForStart(cfg, StorageOptions(cfg, zap.NewNop()), vfs.OS))(t)
	defer store.Close()
	dropped := func(v replica.VotingRecord) string {
		require.NoError(t, voting.Save(store, v))
		return must.Get(DroppedVoters(cfg, store))(t)
	}
	several := replica.VotingRecord{LastVoters: "1 2 3"}
	assert.Equal(t, "1,2,3", dropped(several))
	assert.Empty(t, dropped(replica.VotingRecord{LastVoters: "1 2", Lineage: `[{"voters":[1,2]}]`}))
	cfg.Quorum.Config.Version = 7
	assert.Empty(t, dropped(several), "after a reconfiguration")
	cfg.Quorum.Config = *must.Get(quorum.ParseConfig("server.1=127.0.0.1:1:2\nserver.2=127.0.0.1:3:4"))(t)
	assert.Empty(t, dropped(several), "with another server")
}

func TestMembersDataStaysRefusedAfterZooKeeperHasRun(t *testing.T) {
	cfg := standaloneIn(t)
	store := must.Get(OpenForStart(cfg, StorageOptions(cfg, zap.NewNop()), vfs.OS))(t)
	require.NoError(t, errors.Join(voting.Save(store, replica.VotingRecord{LastVoters: "1 2 3"}),
		store.SetAcceptedEpoch(1), store.SetCurrentEpoch(1), store.Close()))
	require.Error(t, startError(cfg))
	for _, name := range []string{filenames.AcceptedEpoch, filenames.CurrentEpoch} {
		require.NoError(t, os.WriteFile(filepath.Join(filenames.Dir(cfg.DataDir), name), []byte("2"), 0o600))
	}
	assert.ErrorContains(t, startError(cfg), "voters 1,2,3")
}

func TestNewDirectoryNeedsNoLogVolume(t *testing.T) {
	cfg := conf.Default()
	cfg.DataDir, cfg.DataLogDir = t.TempDir(), t.TempDir()
	require.NoError(t, FoundEtcdCluster(cfg, zap.NewNop()))
	assert.NoError(t, startError(cfg))
}

func TestOnlyServersWithSessionsGetAKeySeed(t *testing.T) {
	var none conf.HostPort
	port := conf.Address("", 2181)
	for i, c := range []struct {
		etcdMember    bool
		plain, secure conf.HostPort
		want          bool
	}{
		{false, none, none, true}, // the port is in its server line
		{true, port, none, true},
		{true, none, port, true},
		{true, none, none, false},
	} {
		cfg := conf.Default()
		cfg.Etcd.Member, cfg.Client.Addr, cfg.Client.SecureAddr = c.etcdMember, c.plain, c.secure
		assert.Equal(t, c.want, replicaOptions(cfg).KeySeed != "", i)
	}
}
