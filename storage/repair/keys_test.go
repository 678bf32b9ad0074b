package repair

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/conf"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/datadir"
	"zebu/storage/newensemble"
	"zebu/storage/replicastore"
	"zebu/test/harness/must"
)

func put(key string, lease int64) *pb.PutRequest {
	return &pb.PutRequest{Key: []byte(key), Lease: lease}
}

func record(t *testing.T, request mvcc.Message) []byte {
	return must.Get(mvcc.NewRecord(request).Encode())(t)
}

// newVoterWithKeys returns a voter whose zoo.cfg no longer enables the etcd API. The key "stored"
// is in its key space. The keys "leased" and "logged" are only in its log.
func newVoterWithKeys(t *testing.T) testMember {
	m := newMember(t, true)
	m.write("zoo.cfg.dynamic.100000000", voters)
	cfg := m.config()
	cfg.Etcd.Addr = conf.Address("127.0.0.1", 0)
	store := must.Get(storage.Open(datadir.StorageOptions(cfg, zap.NewNop())))(t)
	h := must.Get(datadir.HistoryWithKeys(cfg, store, zap.NewNop()))(t)
	keys := must.Get(h.Recover(replica.Clock{}))(t).Keys
	var batch storage.Batch
	grant := &pb.LeaseGrantRequest{ID: 1, TTL: 60}
	for i, r := range []mvcc.Message{put("stored", 0), grant, put("leased", 1), put("logged", 0)} {
		hdr := proto.TxnHeader{Zxid: oldZxid + 1 + proto.Zxid(i), Time: 77, Type: proto.OpEtcd}
		batch.Add(hdr.Zxid, proto.AppendBuf(hdr.Append(nil), record(t, r)))
	}
	must.Get(keys.Store.Apply(oldZxid+1, record(t, put("stored", 0))))(t)
	err := errors.Join(store.Log().Append(&batch), h.Keys.Use(keys), keys.Close(), store.Close())
	require.NoError(t, err)
	return m
}

// keys returns the etcd keys and their revision.
func (m testMember) keys() (names []string, revision int64) {
	keys := must.Get(keysIn(m.dir + "/data").OpenCurrent())(m.t)
	defer keys.Close()
	all := must.Get(keys.Store.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}))(m.t)
	for _, kv := range all.Kvs {
		names = append(names, string(kv.Key))
	}
	return names, keys.Store.Revision()
}

func TestRecoverKeepsEveryLoggedKey(t *testing.T) {
	t.Parallel()
	m := newVoterWithKeys(t)
	r := must.Get(Recover(t.Context(), m.config(), Options{}))(t)
	names, revision := m.keys()
	assert.Equal(t, []string{"logged", "stored"}, names)
	assert.Greater(t, revision, int64(newensemble.RevisionMargin))
	kept := func(dir string) string { return keptDir(filepath.Join(m.dir, dir, "version-2"), r) }
	assert.Equal(t, &Report{
		Zxid:        oldZxid + 4,
		NewZxid:     r.NewZxid,
		Revision:    4,
		NewRevision: revision,
		LastWrite:   77,
		Znodes:      r.Znodes,
		Sessions:    1,
		Keys:        3,
		Leases:      1,
		Removed:     []proto.ServerID{2, 3},
		OldFiles:    []string{kept("data"), kept("log")},
	}, r)
}

func TestLostKeysAreRebuiltOnlyWithConsent(t *testing.T) {
	t.Parallel()
	m := newVoterWithKeys(t)
	m.change("data/version-2/etcd/0", nil)
	m.requireRefusal("is corrupt", m.recovery(Options{}))

	m.change("zoo.cfg.dynamic.next", map[string]string{
		"zoo.cfg":                   m.read("zoo.cfg") + "standaloneEnabled=false\n",
		"zoo.cfg.dynamic.100000000": "server.1=127.0.0.1:1:2",
	})
	r := must.Get(Recover(t.Context(), m.config(), Options{AcceptLoss: true, DryRun: true}))(t)
	assert.False(t, r.Unchanged, "the only member cannot start without its keys")
	assert.Contains(t, r.KeysDamage, filepath.Join(m.dir, "data/version-2/etcd/0"))
}

// Clients hang, or miss events, if the revision goes back. Each earlier recovery has raised it.
func TestRevisionOfLostKeysIsNotReused(t *testing.T) {
	const twoRecoveries = 2*newensemble.EpochMargin + 9
	for _, c := range []struct {
		epoch    proto.Epoch
		lostKeys bool
		want     int64
	}{
		{twoRecoveries, false, 0},
		{twoRecoveries, true, 2 * newensemble.RevisionMargin},
		{twoRecoveries + newensemble.EpochMargin, false, 3 * newensemble.RevisionMargin},
	} {
		old, keys := stateAt(t, oldZxid), storeAt(t, 1)
		keys.Advance(proto.MakeZxid(twoRecoveries, 1))
		old.Replica.AttachEtcd(keys)
		old.originalPaths = strings.NewReplacer()
		old.BadKeys = &replicastore.KeysError{LostKeys: []string{"a"}}
		old.remains = &replicastore.Remains{Basis: proto.Position{LostKeys: c.lostKeys}}
		o, r := newensemble.Options{Epoch: c.epoch}, Report{}
		(&job{cfg: old.cfg}).acceptOptions(old, &o, &r)
		assert.Equal(t, c.want, o.Revision, "%+v", c)
		assert.Equal(t, []string{"a"}, r.LostKeys)
	}
}
