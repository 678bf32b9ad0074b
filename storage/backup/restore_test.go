package backup

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/golang/snappy"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.uber.org/zap"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/storage/backend"
	"zebu/storage/newensemble"
	"zebu/test/harness/must"
)

// withoutBackend makes restores quick, and makes each attempt to store an etcd key fail.
func withoutBackend(t *testing.T) {
	openBackend = func(string, *zap.Logger) (*backend.Backend, error) {
		return nil, errors.ErrUnsupported
	}
	t.Cleanup(func() { openBackend = backend.Open })
}

func putRecord(t *testing.T, key string, size int) []byte {
	put := &pb.PutRequest{Key: []byte(key), Value: make([]byte, size)}
	return must.Get(mvcc.NewRecord(put).Encode())(t)
}

func etcdTxn(z proto.Zxid, record []byte) []byte {
	return txnOf(z, proto.OpEtcd, proto.AppendBuf(nil, record))
}

// etcdStream returns a snapshot at zxid 3. Its image has the key, if any, and logged follows it.
func etcdStream(t *testing.T, key string, logged ...[]byte) *bytes.Buffer {
	var memory mvcc.Memory
	store := must.Get(mvcc.Open(&memory, mvcc.Options{}))(t)
	if key != "" {
		must.Get(store.Replay(1, putRecord(t, key, 1)))(t)
		memory.Commit(store.TakeBatch())
	}
	var stream bytes.Buffer
	w, p := NewWriter(&stream), positionAt(3)
	p.Revision = store.Revision() + int64(len(logged))
	image := replica.New(replica.Options{}).Image()
	require.NoError(t, storage.EncodeSnapshot(w.Znodes(t.Context()), image))
	require.NoError(t, mvcc.WriteImage(w.Etcd(t.Context()), memory.View()))
	for i, record := range logged {
		require.NoError(t, w.Logged(replica.EtcdTxn{Zxid: proto.Zxid(2 + i), Record: record}))
	}
	require.NoError(t, w.Position(p))
	return &stream
}

func receiveEtcd(t *testing.T, d *Dir, key string, logged ...[]byte) error {
	return d.receive(newFrameReader(etcdStream(t, key, logged...)), noProgress)
}

// appendTxns appends transactions that lead to an etcd revision.
func appendTxns(t *testing.T, b *Backup, revision int64, txns ...[]byte) {
	var stream bytes.Buffer
	w, p := NewWriter(&stream), positionAt(b.Last.Zxid+proto.Zxid(len(txns)))
	p.Revision = revision
	for _, txn := range txns {
		require.NoError(t, w.Txn(txn))
	}
	require.NoError(t, w.Position(p))
	require.NoError(t, appendLog(b, stream.Bytes()))
}

func keysOf(t *testing.T, store *mvcc.Store) (keys []string) {
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	for _, kv := range must.Get(store.Range(all))(t).Kvs {
		keys = append(keys, string(kv.Key))
	}
	return keys
}

func TestEtcdKeysOfASurvivorAreRestored(t *testing.T) {
	d := &Dir{Path: t.TempDir()}
	require.NoError(t, receiveEtcd(t, d, "image", putRecord(t, "l1", 1), putRecord(t, "l2", 1)))
	compact := must.Get(mvcc.NewRecord(&pb.CompactionRequest{Revision: 5}).Encode())(t)
	appendTxns(t, d.newest(), 5, etcdTxn(4, putRecord(t, "then", 1)), etcdTxn(5, compact))
	d, want := must.Get(Open(d.Path))(t), []string{"image", "l1", "l2", "then"}

	s := must.Get(d.Load(t.Context(), Target{}, noProgress))(t)
	defer s.Close()
	var memory mvcc.Memory
	restored := must.Get(s.Restore(Seen{Epoch: 8, Revision: 90}, false, false))(t)
	require.NoError(t, restored.WriteEtcd(func(b *mvcc.Batch) error {
		memory.Commit(b)
		return nil
	}))
	assert.Equal(t, want, keysOf(t, must.Get(mvcc.Open(&memory, mvcc.Options{}))(t)))
	assert.Greater(t, restored.Revision, int64(90))
	assert.Greater(t, restored.Zxid().Epoch(), proto.Epoch(8))

	keys := must.Get(OpenKeys(t.Context(), d.newest()))(t)
	defer keys.Close()
	require.NoError(t, d.newest().ReadLog(t.Context(), func(r *storage.Record) error {
		_, err := keys.Apply(r)
		return err
	}))
	assert.Equal(t, want, keysOf(t, keys.Store()))
	_, err := keys.Apply(&storage.Record{Header: proto.TxnHeader{Zxid: 6}})
	assert.Error(t, err, "an invalid record")
}

func TestSurvivorWithoutItsLastWritesIsNotSaved(t *testing.T) {
	withoutBackend(t)
	d := &Dir{Path: t.TempDir()}
	assert.Error(t, receiveEtcd(t, d, "", []byte("not a record")))
	assert.Error(t, receiveEtcd(t, d, "", putRecord(t, "cannot be stored", 1)))
	assert.Error(t, receiveEtcd(t, d, "", putRecord(t, "nor can a full batch", batchBytes)))
	empty := must.Get(mvcc.NewRecord(&pb.TxnRequest{}).Encode())(t)
	assert.Error(t, receiveEtcd(t, d, "cannot be loaded", empty))
	cut := etcdStream(t, "", empty)
	cut.Truncate(cut.Len() - 1)
	assert.Error(t, d.receive(newFrameReader(cut), noProgress))
	for _, kind := range []byte{kindLogged, kindTxn, '?'} {
		var stream bytes.Buffer
		w := NewWriter(&stream)
		require.NoError(t, errors.Join(w.frame(kind, []byte("short")), w.Position(positionAt(2))))
		assert.Error(t, d.receive(newFrameReader(&stream), noProgress), "a frame %q", kind)
	}
	assert.Empty(t, must.Get(os.ReadDir(d.Path))(t))
}

// All checksums are right here.
func TestStateThatCannotBeRebuiltIsNotRestored(t *testing.T) {
	withoutBackend(t)
	znodes := func(b *Backup, data []byte) {
		b.Znodes = fileSum{}
		p := must.Get(createPart(b.file(znodesName), &b.Znodes))(t)
		require.NoError(t, errors.Join(p.write(data), p.close()))
		b.Log.CRC = b.Znodes.CRC
	}
	put := func(size int) []byte { return etcdTxn(3, putRecord(t, "cannot be stored", size)) }
	for name, spoil := range map[string]func(*Backup){
		"invalid create":   func(b *Backup) { appendTxns(t, b, 0, txnOf(3, proto.OpCreate, nil)) },
		"invalid record":   func(b *Backup) { appendTxns(t, b, 0, etcdTxn(3, []byte("x"))) },
		"another revision": func(b *Backup) { appendTxns(t, b, 2, sessionTxn(3)) },
		"a key in the log": func(b *Backup) { appendTxns(t, b, 0, put(1)) },
		"a full batch":     func(b *Backup) { appendTxns(t, b, 0, put(batchBytes)) },
		"foreign keys": func(b *Backup) {
			require.NoError(t, os.WriteFile(b.file(etcdName), []byte("keys"), fileMode))
		},
		"another log": func(b *Backup) {
			appendTxns(t, b, 0, sessionTxn(3))
			b.Log.CRC++
		},
		"truncated znodes": func(b *Backup) {
			all := must.Get(os.ReadFile(b.file(znodesName)))(t)
			var plain bytes.Buffer
			must.Get(plain.ReadFrom(snappy.NewReader(bytes.NewReader(all))))(t)
			znodes(b, plain.Bytes()[:plain.Len()-1])
		},
	} {
		d := &Dir{Path: t.TempDir()}
		spoil(addBackup(t, d, 2))
		_, err := d.Load(t.Context(), Target{}, noProgress)
		assert.Error(t, err, name)
	}
	d := &Dir{Path: t.TempDir()}
	require.NoError(t, receiveEtcd(t, d, "cannot be stored"))
	d.newest().Last.Revision = 0
	_, err := d.Load(t.Context(), Target{}, noProgress)
	assert.Error(t, err, "a key in the snapshot")
	_, err = OpenKeys(t.Context(), d.newest())
	assert.Error(t, err, "a key in the snapshot")
}

func TestEtcdKeysNeedTemporaryStorage(t *testing.T) {
	withoutBackend(t)
	d := &Dir{Path: t.TempDir()}
	for _, b := range []*Backup{nil, addBackup(t, d, 1)} {
		require.NoError(t, must.Get(OpenKeys(t.Context(), b))(t).Close())
	}
	openBackend = func(string, *zap.Logger) (*backend.Backend, error) { return nil, errInjected }
	_, err := d.Load(t.Context(), Target{}, noProgress)
	assert.ErrorIs(t, err, errInjected)
	_, err = OpenKeys(t.Context(), nil)
	assert.ErrorIs(t, err, errInjected)
	assert.ErrorIs(t, receiveEtcd(t, d, "", putRecord(t, "key", 1)), errInjected)
}

func TestReadersNoticeALostFile(t *testing.T) {
	withoutBackend(t)
	d, ctx := &Dir{Path: t.TempDir()}, t.Context()
	require.NoError(t, receiveEtcd(t, d, ""))
	b := d.newest()
	appendTxns(t, b, 0, sessionTxn(4), sessionTxn(5))
	for file, readers := range map[string][]func() error{
		znodesName: {func() error { return b.ReadZnodes(replica.New(replica.Options{}).Loader()) }},
		etcdName: {func() error {
			keys, err := OpenKeys(ctx, b)
			if err == nil {
				err = keys.Close()
			}
			return err
		}},
		logName: {
			func() error { return b.ReadLog(ctx, func(*storage.Record) error { return nil }) },
			func() error { return b.CheckLog(ctx, 0) },
			func() error { return b.CheckLog(ctx, b.Log.Size/2) },
		},
	} {
		readers = append(readers, func() error {
			_, _, err := stateAt(ctx, d, Target{})
			return err
		})
		good := must.Get(os.ReadFile(b.file(file)))(t)
		for i, read := range readers {
			require.NoError(t, read(), "%s, reader %d", file, i)
			require.NoError(t, os.Truncate(b.file(file), int64(len(good)-1)))
			assert.Error(t, read(), "%s is truncated, reader %d", file, i)
			require.NoError(t, os.Remove(b.file(file)))
			assert.ErrorIs(t, read(), os.ErrNotExist, "%s is missing, reader %d", file, i)
			require.NoError(t, os.WriteFile(b.file(file), good, fileMode))
		}
	}
}

// stateAt returns the zxid of a restore, and its time in seconds.
func stateAt(ctx context.Context, d *Dir, target Target) (proto.Zxid, float64, error) {
	s, err := d.Load(ctx, target, noProgress)
	if err != nil {
		return 0, 0, err
	}
	return s.Zxid(), float64(s.Time.UnixMilli()) / 1000, s.Close()
}

func TestOnlyIntactStatesAreRestored(t *testing.T) {
	withoutBackend(t)
	d := &Dir{Path: t.TempDir()}
	// Three logs lose their last two transactions. The second one overlaps that of the first.
	for _, zxids := range [][]proto.Zxid{{1, 2, 3, 4, 5}, {3, 4, 5, 6, 7, 8}, {10, 11, 12, 13}} {
		b := addBackup(t, d, zxids[0], zxids[1:]...)
		require.NoError(t, os.Truncate(b.file(logName), b.Log.Size-b.Log.Size/b.Txns-1))
	}
	require.NoError(t, os.Remove(addBackup(t, d, 15, 16).file(logName)))
	addBackup(t, d, 20, 21, 22).Last.Time = time.Unix(25, 0)
	require.NoError(t, os.Remove(addBackup(t, d, 21).file(znodesName)))
	zxid := func(z proto.Zxid) Target { return Target{Zxid: &z} }
	at := func(ms int64) Target { return Target{Time: new(time.UnixMilli(ms))} }
	for i, tt := range []struct {
		target  Target
		want    proto.Zxid // 0 for an error
		seconds float64
	}{
		{zxid(1), 1, 1}, {zxid(3), 3, 3}, {zxid(6), 6, 6}, {zxid(7), 0, 0}, {zxid(10), 10, 10},
		{zxid(11), 11, 11}, {zxid(12), 0, 0}, {zxid(15), 15, 15}, {Target{}, 22, 25},
		{at(3500), 3, 3.5}, {at(5500), 5, 5.5}, {at(7500), 0, 0}, {at(9000), 0, 0},
		{at(10_500), 10, 10.5}, {at(12_500), 0, 0}, {at(23_000), 22, 23}, {at(99_000), 22, 25},
	} {
		z, seconds, err := stateAt(t.Context(), d, tt.target)
		assert.Equal(t, tt.want, z, "case %d: %v", i, err)
		assert.InDelta(t, tt.seconds, seconds, 0.01, "case %d", i)
	}
}

func TestFindChoosesTheLastState(t *testing.T) {
	// between returns a backup whose transactions at both ends have these hashes.
	between := func(number int, first, last proto.Zxid, begin, end string) *Backup {
		m := Manifest{Number: number, First: *positionAt(first), Last: *positionAt(last)}
		m.First.Txn, m.Last.Txn = begin, end
		return &Backup{Manifest: m}
	}
	for name, tt := range map[string]struct {
		a, b *Backup
		err  error
	}{
		"the state was replaced": {between(1, 1, 5, "", "x"), between(2, 5, 5, "", ""), nil},
		"the same transaction":   {between(1, 1, 5, "", "x"), between(2, 5, 5, "x", "x"), nil},
		"an unknown transaction": {between(1, 1, 5, "", ""), between(2, 5, 5, "x", "x"), nil},
		"the logs overlap":       {between(1, 1, 5, "", "x"), between(2, 4, 5, "y", "x"), nil},
		"only one has the zxid":  {between(1, 1, 5, "", "x"), between(2, 5, 6, "y", "z"), nil},
		"a clone has more": {
			between(1, 1, 5, "", "x"), between(1, 7, 9, "y", "z"), ErrTwoHistories,
		},
	} {
		found, err := (&Dir{Backups: []*Backup{tt.a, tt.b}}).Find(Target{})
		assert.ErrorIs(t, err, tt.err, name)
		assert.True(t, err != nil || found == tt.b, name)
	}
}

func TestInterruptedReadIsNoSuccess(t *testing.T) {
	withoutBackend(t)
	d := &Dir{Path: t.TempDir()}
	b := addBackup(t, d, 1, 2, 3)
	for n, isDone := 1, false; !isDone; n++ {
		ctx, cancel := context.WithCancel(t.Context())
		reads := 0
		s, err := d.Load(ctx, Target{Time: new(time.Unix(9, 0))}, func(string, int64, int64) {
			reads++
			if reads == n {
				cancel()
			}
		})
		isDone = ctx.Err() == nil
		cancel()
		if err == nil {
			assert.EqualValues(t, 3, s.Zxid(), "read %d", n)
			require.NoError(t, s.Close())
		} else {
			require.ErrorIs(t, err, context.Canceled, "read %d", n)
			require.NotErrorIs(t, err, ErrCorrupt, "read %d", n)
		}
		assert.Error(t, b.CheckLog(ctx, 0))
	}
	err := b.ReadLog(t.Context(), func(*storage.Record) error { return errInjected })
	assert.ErrorIs(t, err, errInjected)
}

func TestExtendJoinsOverlappingLogs(t *testing.T) {
	d := &Dir{Path: t.TempDir()}
	b := addBackup(t, d, 1, 2, 3)
	before := b.Manifest
	shorter, longer := addBackup(t, d, 1, 2), addBackup(t, d, 2, 3, 4)
	broken := addBackup(t, d, 4, 5, 6)
	require.NoError(t, os.Truncate(broken.file(logName), broken.Log.Size-1))
	require.NoError(t, b.Extend(t.Context(), shorter))
	assert.Equal(t, before, b.Manifest)
	require.NoError(t, b.Extend(t.Context(), longer))
	require.ErrorIs(t, b.Extend(t.Context(), broken), ErrCorrupt)
	got := must.Get(openAndCheck(t, b.Path))(t)
	assert.EqualValues(t, 4, got.Last.Zxid)
	assert.EqualValues(t, 3, got.Txns)

	assert.True(t, b.HasLogOf(&before))
	assert.True(t, b.HasLogOf(b.WithoutLog()))
	assert.False(t, b.HasLogOf(&longer.Manifest), "other transactions")
	assert.False(t, shorter.HasLogOf(&before), "more transactions")
	require.NoError(t, os.Remove(b.file(logName)))
	assert.False(t, b.HasLogOf(&before), "no log")
}

// Otherwise a log would be taken for one of ZooKeeper, or be read with the wrong manifest.
func TestLogNeedsItsManifest(t *testing.T) {
	b := addBackup(t, &Dir{Path: t.TempDir()}, 1, 2)
	assert.Equal(t, b.Txns, must.Get(OfLog(b.file(logName)))(t).Txns)
	assert.Nil(t, must.Get(OfLog(b.file(znodesName)))(t))
	log := must.Get(os.ReadFile(b.file(logName)))(t)
	for _, file := range []string{b.file("copy"), filepath.Join(t.TempDir(), logName)} {
		require.NoError(t, os.WriteFile(file, log, fileMode))
		_, err := OfLog(file)
		assert.Error(t, err, file)
	}
	text := must.Get(os.ReadFile(b.file(manifestName)))(t)
	text = bytes.Replace(text, []byte(`"transactions":1`), []byte(`"transactions":0`), 1)
	require.NoError(t, os.WriteFile(b.file(manifestName), text, fileMode))
	_, err := Open(b.Path)
	assert.ErrorIs(t, err, ErrCorrupt)
}

// Clients hang or miss events if a restore takes zxids or revisions back.
func TestSeenCoversTheBackupsAndTheServers(t *testing.T) {
	d := must.Get(Open(ensembleDir(t)))(t)
	ahead, behind := fakeMember{zxid: 6, epoch: 7, revision: 70}, fakeMember{zxid: 9, epoch: 1}
	assert.Zero(t, must.Get(newFakeClient(t, phase{a: behind}).Seen(t.Context(), d))(t).Revision,
		"an unused key space stays unused")
	d.Backups = append(d.Backups, new(*d.newest()))
	d.Backups[0].Last.Epoch, d.Backups[1].Last.Revision = 4, 40
	for p, want := range map[phase]Seen{{a: behind}: {4, 40}, {a: behind, b: ahead}: {7, 70}} {
		want.Epoch += newensemble.EpochMargin
		want.Revision += newensemble.RevisionMargin
		assert.Equal(t, want, must.Get(newFakeClient(t, p).Seen(t.Context(), d))(t))
	}
	for _, p := range []phase{{}, {a: electing}, {a: foreign}} {
		_, err := newFakeClient(t, p).Seen(t.Context(), d)
		assert.Error(t, err, "%+v", p)
	}
	for seen, isValid := range map[Seen]bool{
		{4, 40}: true,
		{3, 40}: false,
		{4, 39}: false,
		{newensemble.MaxEpoch, newensemble.MaxRevision}: true,
		{newensemble.MaxEpoch + 1, 40}:                  false,
		{4, newensemble.MaxRevision + 1}:                false,
	} {
		assert.Equal(t, isValid, seen.Check(d) == nil, "%+v", seen)
	}
}

// ZooKeeper as the first leader would delete them only from its own tree.
func TestRestoreRemovesEphemeralNodesWithTheirSessions(t *testing.T) {
	withoutBackend(t)
	d := &Dir{Path: t.TempDir()}
	b := addBackup(t, d, 1, 2)
	hdr := proto.TxnHeader{ClientID: 2, Zxid: 3, Type: proto.OpCreate}
	lock := proto.CreateTxn{Path: "/lock", Ephemeral: true, ParentCVersion: 1}
	appendTxns(t, b, b.Last.Revision, lock.Append(hdr.Append(nil)))
	for _, endSessions := range []bool{false, true} {
		s := must.Get(d.Load(t.Context(), Target{}, noProgress))(t)
		hasLock := false
		must.Get(s.Restore(Seen{}, endSessions, false))(t).Nodes(
			func(path string, _ []byte, _ int64, _ *proto.StatPersisted) bool {
				hasLock = hasLock || path == lock.Path
				return true
			})
		assert.Equal(t, !endSessions, hasLock)
		require.NoError(t, s.Close())
	}
}
