package console

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"zebu/internal/security/audit"
	"zebu/proto"
	"zebu/server/httpaccess"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
)

func withAuditFile(t *testing.T) func(*Options) {
	return func(o *Options) {
		o.Config.Audit, o.Config.AuditFile.Path = true, filepath.Join(t.TempDir(), "audit.log")
		o.Config.AuditFile.Keep = 1
	}
}

func withToken(t *testing.T, token string) context.Context {
	return metadata.AppendToOutgoingContext(t.Context(), rpctypes.TokenFieldNameGRPC, token)
}

// purgeLogs removes the first snapshot, so that the keys cannot be replayed.
func (f *fixture) purgeLogs() {
	must.Get(f.Server.TakeSnapshot())(f.t)
	require.NoError(f.t, os.Remove(filepath.Join(f.Config.DataDir, "version-2", "snapshot.0")))
}

func (f *fixture) deleteKeysFrom(ip, prefix string) {
	var q pb.DeleteRangeRequest
	q.Key, q.RangeEnd = prefixRange([]byte(prefix))
	ctx := audit.WithCaller(f.t.Context(), audit.Caller{IP: ip})
	must.Get(pb.NewKVClient(f.Etcd).DeleteRange(ctx, &q))(f.t)
}

func (l *revisionList) describe() (all []string) {
	for _, r := range l.Deletions {
		all = append(all, fmt.Sprintf("%d..%d %s %d", r.First, r.Last, r.Root, r.Count))
	}
	return all
}

func TestUndoUsesTheKeySpace(t *testing.T) {
	f := start(t)
	kv := pb.NewKVClient(f.Etcd)
	for _, key := range []string{"s/a", "s/b", "t/a", "t/b", "u*"} { // revisions 2 to 6
		f.put(key, "old")
	}
	lease := must.Get(pb.NewLeaseClient(f.Etcd).LeaseGrant(t.Context(),
		&pb.LeaseGrantRequest{TTL: 3600}))(t)
	must.Get(kv.Put(t.Context(), &pb.PutRequest{Key: []byte("s/leased"), Lease: lease.ID}))(t)
	for _, prefix := range []string{"s/", "t/a", "t/b", "u", "nothing"} { // 8 to 11
		f.deleteKeys(prefix)
	}
	f.put("s/b", "new")
	history := func(prefix string) *revisionList {
		return result[historyAnswer](f, asOwner, "etcd/history", named(prefix)).Revisions
	}
	assert.Nil(t, history(""), "the logs show all effects")

	f.purgeLogs()
	assert.Equal(t, []string{"8..8 s/* 2", "9..10 t/* 2", "11..11 u** 1"}, history("").describe())
	assert.Equal(t, []string{"10..10 t/b 1"}, history("t/b").describe())
	undo := object{"root": []byte("s/*"), "revisions": "8..8", "preview": true}
	f.want(asOwner, "etcd/restore", undo, 200, `"created":1,"differing":1`)
	f.want(asOwner, "etcd/get", object{"key": []byte("s/a")}, 404)
	undo["preview"] = false
	f.want(asOwner, "etcd/restore", undo, 200, `"created":1,"differing":1`)
	f.want(asOwner, "etcd/get", object{"key": []byte("s/a")}, 200, "b2xk")
	f.want(asOwner, "etcd/get", object{"key": []byte("s/b")}, 200, "bmV3")

	must.Get(kv.Compact(t.Context(), &pb.CompactionRequest{Revision: 9, Physical: true}))(t)
	assert.Equal(t, []string{"10..10 t/b 1", "11..11 u** 1"}, history("").describe())
	assert.EqualValues(t, 9, history("").Compacted)
	for revisions, want := range map[string]string{
		"8..10":  "A compaction has removed",
		"9..10":  "A compaction has removed",
		"10..99": "Expected past revisions",
		"0..10":  "Expected past revisions",
		"10..9":  "Expected past revisions",
		"x":      "Expected past revisions",
		"10..10": `"created":1`,
	} {
		f.want(asOwner, "etcd/restore", object{"root": []byte("t/*"), "revisions": revisions},
			200, want)
	}
	keys := get[keyList](f, asOwner, "etcd/list", nil).Items
	assert.Equal(t, "[s/a s/b t/b]", fmt.Sprintf("%s", keys))
	assert.False(t, f.node.watchedOldValues.Load(), "one revision can delete gigabytes")
}

func TestUndoIsLimitedToItsRevisions(t *testing.T) {
	f := start(t)
	f.put("/k/a", "")
	f.put("/k/b", "")
	f.deleteKeys("/k/a") // revision 4
	f.put("other", "")
	f.deleteKeys("/k/b")
	f.purgeLogs()
	history := func(in object) []string {
		return result[historyAnswer](f, asOwner, "etcd/history", in).Revisions.describe()
	}
	assert.Equal(t, []string{"4..4 /k/a 1", "6..6 /k/b 1"}, history(named("")))
	assert.Equal(t, []string{"4..4 /k/a 1"}, history(object{"untilRevision": "5"}))

	f.create("/k", "", creatorACL...) // its ACL does not concern the keys
	undo := object{"root": []byte("/k/*"), "revisions": "4..4"}
	f.want(asGuest, "etcd/restore", undo, 200, `"created":1`)
	f.want(asOwner, "etcd/get", object{"key": []byte("/k/b")}, 404)

	f.node.cancelsWatches.Store(true)
	undo["revisions"] = "6..7"
	f.want(asOwner, "etcd/restore", undo, 200, "The watch was closed", "!created")
	f.node.cancelsWatches.Store(false)

	must.Get(pb.NewKVClient(f.Etcd).Compact(t.Context(), &pb.CompactionRequest{Revision: 7}))(t)
	assert.Empty(t, history(named("")), "after a compaction of all revisions")
}

func TestUndoOfRevisionsLimitsItsMemory(t *testing.T) {
	level.NeedAll(t)
	f := start(t)
	const size = 1_000_000
	const n = maxStateBytes/size + 1
	for i := range n {
		key := fmt.Sprint("k", i, strings.Repeat("x", size))
		f.put(key, "")
		must.Get(pb.NewKVClient(f.Etcd).DeleteRange(t.Context(), &pb.DeleteRangeRequest{Key: []byte(key)}))(t)
	}
	undo := object{"root": []byte("k*"), "revisions": fmt.Sprint("2..", 2*n+1), "preview": true}
	f.want(asOwner, "etcd/restore", undo, 200, "too much server memory")
}

func TestKeySpaceIsReadWithTheUsersToken(t *testing.T) {
	f := start(t)
	f.put("secret", "1")
	f.purgeLogs()
	f.deleteKeys("secret")
	f.enableUsers()
	token := get[string](f, nil, "etcd/signin", object{"user": "reader", "password": "pw"})
	h := headers{tokenHeader: token, proto.EtcdUserHeader: "cm9vdDpwdw=="}
	undo := object{"root": []byte("secret"), "revisions": "3..3", "preview": true}
	f.want(h, "etcd/restore", undo, 200, "Your etcd roles")
}

func TestRevisionsArePaged(t *testing.T) {
	var l revisionList
	for i := range int64(pageSize + 5) {
		require.NoError(t, l.add("k", 2*i+2))
	}
	assert.LessOrEqual(t, len(l.Deletions), pageSize+1)
	assert.Equal(t, l.Deletions[0].First-2, l.Earlier)
}

func TestHistorySaysWhoDeletedKeys(t *testing.T) {
	toServerLog := func(o *Options) { o.Config.Audit = true }
	for want, settings := range map[string][]func(*Options){
		`"addresses":["10.0.0.7"]`: {withAuditFile(t)},
		"as an administrator":      {withAuditFile(t), withAuto},
		"--audit FILE":             {toServerLog},
		"set audit.enable=true":    nil,
	} {
		f := start(t, settings...)
		f.put("k", "")
		f.deleteKeysFrom("10.0.0.7", "k")
		if file := f.Config.AuditFile.Path; file != "" { // as after a rotation
			require.NoError(t, os.Rename(file, file+".1"))
			require.NoError(t, os.WriteFile(file, nil, 0o600))
		}
		body := string(f.want(byAddress, "etcd/history", named(""), 200, want))
		if want[0] != '"' {
			assert.NotContains(t, body, "10.0.0.7")
		}
	}
}

func TestInterruptedUndoSaysThatItHasWritten(t *testing.T) {
	f := start(t)
	for i := range 200 { // more than fit in a transaction
		f.put(fmt.Sprint("k", i), "")
	}
	f.deleteKeys("k")
	compact := func() {
		_, err := pb.NewKVClient(f.Etcd).Compact(t.Context(), &pb.CompactionRequest{Revision: 203})
		assert.NoError(t, err)
	}
	f.node.afterNextWrite.Store(&compact)
	f.want(asOwner, "etcd/restore", object{"root": []byte("k*"), "revisions": "202..202"},
		200, "The restore is incomplete", "A compaction has removed")
}

func TestRootSeesWhoDeletedKeysIfThereIsOnlyEtcd(t *testing.T) {
	f := start(t, withAuditFile(t), withAuto)
	f.put("k", "")
	f.deleteKeysFrom("10.0.0.7", "k")
	f.enableUsers()
	token := get[string](f, nil, "etcd/signin", object{"user": "root", "password": "pw"})
	root := headers{tokenHeader: token, proto.EtcdUserHeader: "cm9vdDpwdw=="}
	f.want(root, "etcd/history", named(""), 200, "!10.0.0.7")
	inspect := f.Guard.Inspect
	f.Guard.Inspect = func(ctx context.Context, _ httpaccess.Need, v *httpaccess.Visit, fs *httpaccess.Facts) error {
		err := inspect(ctx, httpaccess.AllKeys, v, fs)
		fs.OnlyEtcd = true
		return err
	}
	f.want(root, "etcd/history", named(""), 200, "10.0.0.7")
}
