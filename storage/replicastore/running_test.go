package replicastore

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"reflect"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/proto"
	"zebu/replica"
	"zebu/storage"
	"zebu/test/harness/must"
	"zebu/zab"
)

// Each change begins with the committed keys a and b, and an uncommitted c.
func TestFailedCallInARunningMember(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*server) error
		want   string // the facts of the next start
	}{
		"snapshot": {func(s *server) error {
			require.NoError(s, s.r.Replica.ConfirmEtcd(1))
			_, err := s.h.Snapshot(s.r.Replica.Image())
			return err
		}, "keys(a,b,c) last=3 voters=1"},
		"truncation": {func(s *server) error {
			state, err := s.h.Truncate(2, 2)
			if err == nil {
				require.EqualValues(s, 2, state.Applied())
			}
			return err
		}, "keys(a,b) last=2 voters=1"},
		"truncation of the log": {func(s *server) error { return s.h.TruncateLog(2) },
			"keys(a,b) last=2 voters=1"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newPlainServer(t, "member")
			s.run("a", "b")
			s.logOnly("c")
			newSweep(writeOfKeys).run(s, func(s *server, arm func(bool)) (string, error) {
				require.NoError(s, s.recover())
				arm(true)
				err := tt.change(s)
				arm(false)
				s.abandon()
				if err == nil {
					require.Equal(t, tt.want, must.Get(startFacts(s, unarmed))(t))
				}
				return "", err
			})
		})
	}
}

type wrongDigest struct{ *replica.Image }

func (wrongDigest) Digest() (uint64, bool) { return 1, true }

func TestSnapshotWithAWrongDigestIsNotUsed(t *testing.T) {
	s := newPlainServer(t, "member")
	require.NoError(t, s.recover())
	s.do("znode")
	must.Get(s.h.Snapshot(wrongDigest{s.r.Replica.Image()}))(t)
	s.log("znode")
	_, err := s.h.Truncate(1, 0)
	assert.ErrorContains(t, err, "digest", "a truncation")
	s.stop()
	assert.ErrorContains(t, s.recover(), "digest", "a start")
}

// The keys and the logs can be lost before the next sync. A recovery must then know that clients
// needed a password.
func TestAuthenticationIsRecordedBeforeTheNextSync(t *testing.T) {
	s := newPlainServer(t, "member")
	s.run()
	newSweep(allCalls).run(s, func(s *server, arm func(bool)) (string, error) {
		require.NoError(s, s.recover())
		defer s.stop()
		s.do(enableAuth...)
		arm(true)
		err := s.h.Keys.RecordAuth(s.r.Keys)
		arm(false)
		replaced := &OpenKeys{Storage: must.Get(s.engine.readIntact("none"))(t), id: "replaced"}
		require.NoError(s, s.h.Keys.RecordAuth(replaced))
		require.True(t, err != nil || must.Get(s.h.Keys.synced())(t).hasAuth)
		return "", err
	})
}

func TestAdoptedKeysAreUsed(t *testing.T) {
	old, s := newPlainServer(t, "standalone"), newPlainServer(t, "standalone")
	old.run("a", "b")
	require.NoError(s, os.MkdirAll(s.path(), 0o700))
	newSweep(allCalls).run(s, func(s *server, arm func(bool)) (string, error) {
		keys := Keys{FS: s.fs, Dir: s.path()}
		arm(true)
		err := keys.Adopt(func(dir string) error {
			return errors.Join(s.fs.MkdirAll(dir), copyAll(old.path("etcd/0"), dir))
		})
		arm(false)
		if err == nil {
			s.requireKeys("a b")
		}
		return "", err
	})
}

// The reader of a log reuses its buffer, while the keys and the transactions for learners remain.
func TestStartWithLargeLogs(t *testing.T) {
	s := newPlainServer(t, "member")
	s.run()
	restore, steps := s.backUp("etcd"), []string{"fill a", "large", "large", "large", "large"}
	s.run(append(steps, "snapshot")...)
	s.logOnly(steps...)
	restore(s)
	require.NoError(t, s.recover())
	defer s.stop()
	found := must.Get(s.r.Keys.Store.Range(&pb.RangeRequest{Key: []byte("a")}))(t)
	require.Len(t, found.Kvs, 1)
	assert.Equal(t, valueOf("a"), found.Kvs[0].Value)
	want := zab.NewCommitLog(0)
	for i, step := range steps {
		hdr, body := transaction(t, proto.Zxid(len(steps)+i+1), step)
		require.NoError(t, want.Append(zab.Txn{Zxid: hdr.Zxid, Data: append(hdr.Append(nil), body...)}))
	}
	assert.True(t, reflect.DeepEqual(want, s.r.Disk.Log), "the transactions for learners differ")
}

// A start removes all key spaces except the one that CURRENT names.
func TestMalformedCurrentNamesNoDirectory(t *testing.T) {
	s := newPlainServer(t, "standalone")
	s.run("a")
	for _, text := range []string{"", "0", "0 x", ". 0", ".. 0", "0/. 0", "../etcd/0 0"} {
		s.write("etcd/"+currentName, text)
		_, err := s.h.Keys.OpenCurrent()
		assert.ErrorIs(t, err, errMalformed, "%q", text)
		_, err = s.h.Keys.ReplacedDirs()
		assert.ErrorIs(t, err, errMalformed, "%q", text)
	}
}

func TestStartRemovesOnlyUnusedKeySpaces(t *testing.T) {
	s := newPlainServer(t, "standalone")
	s.run("a")
	for _, name := range []string{"0.1", "0.backup", "ff", "old"} {
		require.NoError(t, copyAll(s.path("etcd/0"), s.path("etcd", name)))
	}
	s.write("etcd/0/"+differsName, "")
	s.requireOnly("a")
	want := []string{s.path("etcd/0/ID"), s.path("etcd/0.backup/ID"), s.path("etcd/old/ID")}
	assert.ElementsMatch(t, want, s.files("etcd/*/ID"))
	assert.Empty(t, must.Get(s.h.Keys.ReplacedDirs())(t), "what an operator may purge")
}

// ZooKeeper and older releases leave no mark, so a warning is the only sign of lost logs.
func TestStartFromASnapshotAloneIsSuspect(t *testing.T) {
	for _, tt := range []struct {
		steps, lost     []string
		hasLogDir, want bool
	}{
		{steps: []string{"znode", "snapshot"}},
		{steps: []string{"znode", "snapshot"}, lost: []string{"log.*", bothMarks}, want: true},
		{},
		{hasLogDir: true, want: true},
	} {
		s := newPlainServer(t, "standalone")
		if dir := s.TempDir(); tt.hasLogDir {
			s.options = func(o *storage.Options) { o.LogDir = dir }
		}
		s.etcdOff = true
		s.run(tt.steps...)
		s.remove(tt.lost...)
		require.NoError(t, s.recover())
		assert.Equal(t, tt.want, s.h.MayHaveLostLogs(s.r), "%+v", tt)
		s.stop()
	}
}

func TestCorruptSnapshotIsNotReceived(t *testing.T) {
	data, z := plainSnapshot(t)
	s := newPlainServer(t, "member")
	require.NoError(t, s.recover())
	defer s.stop()
	receive := func(data []byte, withKeys bool) error {
		r := bufio.NewReaderSize(bytes.NewReader(data), 64<<10)
		_, err := s.h.Receive(r, replica.New(s.h.Replica).Loader(), z, withKeys, nil)
		return err
	}
	keys := bytes.Index(data, []byte(signature)) + len(signature)
	require.NoError(t, receive(data[:keys], false))
	assert.Error(t, receive(data[:keys-1], false), "an incomplete signature")
	assert.Error(t, receive(bytes.Replace(data, []byte("Ben"), []byte("Bob"), 1), false))

	_, body := transaction(t, z, "b")
	record := len(data) - (len(body) - 4)
	junk := append(bytes.Clone(data[:record]), bytes.Repeat([]byte{0xff}, len(data)-record)...)
	assert.Error(t, receive(junk, true), "a transaction that cannot be decoded")
	assert.Len(t, s.files("etcd/[0-9]*"), 1)
}

func TestKeysThatCannotBeReadAreNotSent(t *testing.T) {
	s := newPlainServer(t, "member")
	require.NoError(t, s.recover())
	defer s.stop()
	s.engine.failAll(func() {
		assert.ErrorIs(t, SendKeys(io.Discard, s.r.Keys.Storage.View(), nil), assert.AnError)
	})
}
