package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/test/harness/must"
)

// firstUndo returns the request that undoes the first row of deletions below a name.
func (f *fixture) firstUndo(api, name string, count int) object {
	f.t.Helper()
	d := result[historyAnswer](f, asOwner, api+"/history", named(name)).Deletions[0]
	require.Equal(f.t, count, d.Count)
	return object{"root": d.Root, "zxid": d.Before}
}

func TestUndoRestoresExactlyItsZnodes(t *testing.T) {
	f := start(t)
	other := *f
	other.zk = must.Get(client.New(client.Options{Servers: f.Server.Addr().String()}))(t)
	defer other.zk.Close(t.Context())
	for _, path := range strings.Fields("/a /a/x /a/job /b /b/job /c /c/x") {
		f.create(path, "old")
	}
	must.Get(f.Server.TakeSnapshot())(t)
	f.delete("/a/x")
	other.delete("/b/job")
	other.set("/b", "new")
	other.create("/late", "new")
	f.delete("/b", "/late", "/c/x")
	other.delete("/a/job", "/c")
	other.set("/a", "new")

	undo := f.firstUndo("znode", "/", 4)
	f.want(asOwner, "znode/restore", undo, 200, `"created":5,"differing":0`) // with the parent /c
	for _, path := range []string{"/a", "/b", "/late"} {
		f.wantData(path, "new")
	}
	f.wantData("/c/x", "old")
	f.want(asOwner, "znode/search", object{"text": "job"}, 200, "!job")
	f.want(asOwner, "znode/restore", undo, 200, `"created":0,"differing":0`)
}

func TestUndoRestoresExactlyItsKeys(t *testing.T) {
	f := start(t)
	for _, key := range strings.Fields("s/a s/job s/z t") {
		f.put(key, "1")
	}
	f.deleteKeys("s/a")
	f.deleteKeys("t")
	must.Get(pb.NewKVClient(f.Etcd).Compact(t.Context(), &pb.CompactionRequest{Revision: 7}))(t)
	f.deleteKeys("s/z")
	undo := f.firstUndo("etcd", "s/", 2)
	f.deleteKeys("s/job")
	f.want(asOwner, "etcd/restore", undo, 200, `"created":2`)
	keys := get[keyList](f, asOwner, "etcd/list", nil).Items
	assert.Equal(t, "[s/a s/z]", fmt.Sprintf("%s", keys))
	f.want(asOwner, "etcd/get", object{"key": []byte("s/a")}, 200, "MQ==")
	f.want(asOwner, "etcd/restore", undo, 200, `"created":0,"differing":0`)
}

func TestAnonymousDeletionsUnderAnotherPrefixAreAnotherRow(t *testing.T) {
	f := start(t)
	keys := strings.Fields("s/flags s/routes s/jobs/1 s/jobs/2")
	for _, key := range keys {
		f.put(key, "1")
	}
	for _, key := range keys {
		f.deleteKeys(key)
	}
	f.want(asOwner, "etcd/restore", f.firstUndo("etcd", "s/", 2), 200, `"created":2`)
}

func TestRestoredVersionBringsBackNoChildren(t *testing.T) {
	f := start(t)
	for _, path := range strings.Fields("/a /a/b /a/b/job") {
		f.create(path, "old")
	}
	f.delete("/a/b/job", "/a/b", "/a")
	before, _, _ := strings.Cut(f.firstUndo("znode", "/", 3)["zxid"].(string), "..")
	f.want(asOwner, "znode/restore", object{"root": []byte("/a/b"), "zxid": before, "alone": true}, 200)
	f.wantData("/a/b", "old")
	f.want(asOwner, "znode/search", object{"text": "job"}, 200, "!job")
}

func TestRestoreLimitsItsMemory(t *testing.T) {
	f := start(t)
	const size = 1_000_000
	var paths []string
	for i := range maxStateBytes/size + 1 {
		paths = append(paths, fmt.Sprint("/n", i))
		f.create(paths[i], strings.Repeat("x", size))
	}
	f.delete(paths[:2]...)
	small := f.firstUndo("znode", "/", 2)
	f.delete(paths[2:]...)
	large := f.firstUndo("znode", "/", len(paths))
	f.want(asOwner, "znode/restore", large, 200, "zebu restore ", "--path / --deleted-until 0x")
	f.want(asOwner, "znode/restore", small, 200, `"created":2`)
}

func TestRequestsAndPagesAreLimitedInBytes(t *testing.T) {
	f := start(t)
	f.want(asOwner, "znode/acl", object{"acl": make([]struct{}, maxBody/2)}, 400, "too large")
	for i := range 8 {
		name := fmt.Sprint("/", i, strings.Repeat("x", pageBytes/2))
		f.create(name, "")
		f.put(name, "")
	}
	for _, route := range []string{"znode/list", "znode/search", "etcd/list"} {
		p := get[page[any]](f, asOwner, route, object{"path": "/"})
		assert.Equal(t, 2, len(p.Items), route)
		assert.True(t, p.More, route)
	}
}

func TestUndoWritesNothingWithoutAllPermissions(t *testing.T) {
	for name, perms := range map[string]int32{
		"to create a child":  proto.PermAll &^ proto.PermCreate,
		"to raise a counter": proto.PermAll &^ proto.PermDelete,
	} {
		t.Run(name, func(t *testing.T) {
			f := start(t)
			f.create("/q", "", append(creatorACL, proto.ACL{Perms: perms, ID: anyone})...)
			f.create("/q/item-0000000007", "")
			f.delete("/q/item-0000000007", "/q")
			undo := f.firstUndo("znode", "/", 2)
			f.want(asGuest, "znode/restore", undo, 200, "Nothing was written", `"signIn":"znode"`)
			f.want(asOwner, "znode/get", object{"path": "/q"}, 404)
			f.want(asOwner, "znode/restore", undo, 200, `"created":2`)
		})
	}
}

func TestUndoOfADrainedQueueNeedsPermissionForItsCounter(t *testing.T) {
	for _, missing := range []int32{proto.PermRead, proto.PermCreate} {
		f := start(t)
		f.create("/q", "", append(creatorACL, proto.ACL{Perms: proto.PermAll &^ missing, ID: anyone})...)
		f.create("/q/item-0000000000", "")
		f.delete("/q/item-0000000000")
		stat := must.Get(f.zk.Exists(t.Context(), "/q", false))(t)
		f.delete("/q")
		state := object{"root": []byte("/q"), "zxid": stat.Pzxid.String()}
		f.want(asGuest, "znode/restore", state, 200, "Nothing was written")
		f.want(asOwner, "znode/restore", state, 200, `"created":1`)
	}
}

func TestRestoreReusesNoLaterSequenceNumber(t *testing.T) {
	f := start(t)
	f.create("/q", "")
	stat := must.Get(f.zk.Exists(t.Context(), "/q", false))(t)
	f.create("/q/item", "")
	f.delete("/q/item", "/q")
	f.want(asOwner, "znode/restore", object{"root": []byte("/q"), "zxid": stat.Czxid.String()}, 200)
	assert.EqualValues(t, 2, must.Get(f.zk.Exists(t.Context(), "/q", false))(t).Cversion)
}

func TestStarIsPartOfAZnodesName(t *testing.T) {
	f := start(t)
	paths := strings.Fields("/star* /star*/a /starling")
	for _, path := range paths {
		f.create(path, "")
	}
	f.delete("/star*/a", "/starling", "/star*")
	f.want(asOwner, "znode/restore", f.firstUndo("znode", "/star*", 2), 200, `"created":2`)
	f.want(asOwner, "znode/get", object{"path": "/starling"}, 404)
}
