package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/storage/dump"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

var byAddress = headers{"Authorization": "ip"}

// result returns the result of a job.
func result[T any](f *fixture, h headers, name string, in object) T {
	f.t.Helper()
	body := bytes.TrimSpace(f.want(h, name, in, 200, `"result"`))
	var last struct{ Result T }
	require.NoError(f.t, json.Unmarshal(body[bytes.LastIndexByte(body, '\n')+1:], &last))
	return last.Result
}

func named(name string) object { return object{"name": []byte(name)} }

func (f *fixture) set(path, data string) {
	f.t.Helper()
	must.Get(f.zk.Set(f.t.Context(), path, []byte(data), -1))(f.t)
}

func (f *fixture) delete(paths ...string) {
	f.t.Helper()
	for _, path := range paths {
		require.NoError(f.t, f.zk.Delete(f.t.Context(), path, -1))
	}
}

func (f *fixture) deleteKeys(prefix string) {
	f.t.Helper()
	var q pb.DeleteRangeRequest
	q.Key, q.RangeEnd = prefixRange([]byte(prefix))
	must.Get(pb.NewKVClient(f.Etcd).DeleteRange(f.t.Context(), &q))(f.t)
}

func (h historyAnswer) describe() (all []string) {
	for _, v := range h.Versions {
		all = append(all, v.Type+" "+string(v.Data))
	}
	return all
}

func TestRestoreNeedsTheRightsOfItsWrites(t *testing.T) {
	f := start(t)
	f.create("/app", "", append(creatorACL, proto.ACL{Perms: proto.PermRead, ID: anyone})...)
	f.create("/app/a", "1", creatorACL...)
	f.create("/app/a/b", "child")
	f.put("/app/a", "a key")
	must.Get(f.Server.TakeSnapshot())(t)
	f.set("/app/a", "2")
	f.delete("/app/a/b", "/app/a")

	h := result[historyAnswer](f, asOwner, "znode/history", named("/app/a"))
	require.Equal(t, []string{"create 1", "setData 2", "delete "}, h.describe())
	assert.Equal(t, []string{"digest:owner:x:cdrwa"}, h.Versions[0].ACL)
	require.Len(t, h.Deletions, 1)
	d := h.Deletions[0]
	assert.Equal(t, []string{"owner"}, d.Users)
	earlier := object{"name": []byte("/app/a"), "until": h.Versions[0].Zxid}
	assert.Equal(t, []string{"create 1"},
		result[historyAnswer](f, asOwner, "znode/history", earlier).describe())

	in := object{"root": d.Root, "zxid": d.Before, "preview": true}
	f.want(asOwner, "znode/restore", in, 200, `"created":2`, `"text":"create"`)
	in["preview"] = false
	f.want(asGuest, "znode/restore", in, 200, "do not allow you to restore 2 znodes", "!created")
	f.want(asOwner, "znode/restore", in, 200, `"created":2`)
	f.wantData("/app/a/b", "child")
	f.want(asGuest, "znode/get", object{"path": "/app/a"}, 403)
	f.set("/app/a", "newer")
	f.want(asOwner, "znode/restore", in, 200, `"created":0,"differing":1`)
	f.wantData("/app/a", "newer")

	for zxid, text := range map[string]string{
		"x":      "Expected a zxid",
		"0x1":    "did not exist",
		"0xffff": "do not contain",
	} {
		f.want(asOwner, "znode/restore", object{"root": d.Root, "zxid": zxid}, 200, text)
	}
}

func TestRestoreIsCheckedWithTodaysACLs(t *testing.T) {
	for name, c := range map[string]struct {
		path    string
		missing int32
	}{
		"to create a child": {"/app/b", proto.PermCreate},
		"to compare data":   {"/app/c", proto.PermRead},
	} {
		t.Run(name, func(t *testing.T) {
			f := start(t)
			for _, path := range strings.Fields("/app /app/a /app/b /app/b/x /app/c") {
				f.create(path, "")
			}
			last := must.Get(f.zk.Exists(t.Context(), "/app/c", false))(t).Czxid
			f.delete("/app/a", "/app/b/x")
			acl := []proto.ACL{{Perms: proto.PermAll &^ c.missing, ID: anyone}}
			must.Get(f.zk.SetACL(t.Context(), c.path, acl, -1))(t)
			in := object{"root": []byte("/app"), "zxid": last.String()}
			f.want(asGuest, "znode/restore", in, 200, "Nothing was written")
			f.want(asOwner, "znode/get", object{"path": "/app/a"}, 404)
		})
	}
}

func TestRestoreOfACounterNeedsPermissionToDelete(t *testing.T) {
	f := start(t)
	f.create("/q", "", append(creatorACL, proto.ACL{Perms: proto.PermAll &^ proto.PermDelete, ID: anyone})...)
	f.create("/q/item-0000000000", "")
	f.delete("/q/item-0000000000")
	drained := must.Get(f.zk.Exists(t.Context(), "/q", false))(t).Pzxid
	f.delete("/q")
	in := object{"root": []byte("/q"), "zxid": drained.String()}
	f.want(asGuest, "znode/restore", in, 200, "Nothing was written")
}

func TestRestoreListsTheZnodesThatFailed(t *testing.T) {
	f := start(t)
	f.create("/app", "")
	f.create("/app/a", "")
	last := must.Get(f.zk.Exists(t.Context(), "/app/a", false))(t).Czxid
	f.delete("/app/a", "/app")
	childless := client.Create{Path: "/app", ACL: client.OpenACL(), Mode: proto.Ephemeral}
	_, _, err := f.zk.Create(t.Context(), childless)
	require.NoError(t, err)
	in := object{"root": []byte("/app"), "zxid": last.String()}
	failures := result[restoreAnswer](f, asOwner, "znode/restore", in).Failures.Items
	require.Len(t, failures, 2, "the znode and its child")
	assert.Equal(t, "/app/a", string(failures[1].Name))
}

func TestHistoryOfKeysNeedsRoot(t *testing.T) {
	f := start(t)
	f.put("app/a", "1")
	f.put("app/\xff", "2")
	f.deleteKeys("app/")
	f.enableUsers()
	as := func(user, inBase64 string) headers {
		token := get[string](f, nil, "etcd/signin", object{"user": user, "password": "pw"})
		return headers{"Authorization": "ip", tokenHeader: token, proto.EtcdUserHeader: inBase64}
	}
	reader, root := as("reader", "cmVhZGVyOnB3"), as("root", "cm9vdDpwdw==")
	for _, name := range []string{"etcd/history", "etcd/restore"} {
		f.want(reader, name, nil, 403, "role root", `"signIn":"etcd"`)
	}
	h := result[historyAnswer](f, root, "etcd/history", named(""))
	require.Len(t, h.Deletions, 1)
	assert.Equal(t, "app/*", string(h.Deletions[0].Root))
	in := object{"root": h.Deletions[0].Root, "zxid": h.Deletions[0].Before}
	f.want(root, "etcd/restore", in, 200, `"created":2`)
	f.want(root, "etcd/get", object{"key": []byte("app/\xff")}, 200, "Mg==")
}

func TestHistoryOfKeysWithoutTempDir(t *testing.T) {
	f := start(t)
	f.put("a", "1")
	missing := filepath.Join(os.TempDir(), "zebu-missing", "dir")
	t.Setenv("TMPDIR", missing)
	t.Setenv("TMP", missing)
	f.want(byAddress, "etcd/history", named("a"), 200, "it was not refused", "MQ==")
}

// TestHistoryHidesDeletedSecrets calls the handler as an anonymous visitor from another machine.
// ACLs do not apply to earlier values. Nothing protects etcd keys while there are no users.
func TestHistoryOfZnodesNeedsAnAdministrator(t *testing.T) {
	f := start(t, withAuto)
	f.create("/a", "")
	f.put("/a", "")
	f.want(byAddress, "znode/get", object{"path": "/a"}, 200, "!watches")
	for _, name := range []string{"znode/history", "znode/restore"} {
		f.want(byAddress, name, named("/a"), 403, hasOldValues, "needs an administrator",
			`"signIn":"znode"`)
	}
	f.want(byAddress, "etcd/history", named("/a"), 200)
}

func TestVersionsAreLimited(t *testing.T) {
	for size, want := range map[int]int{1: pageSize, maxVersionBytes / 32: 32} {
		var h historyAnswer
		data := make([]byte, size)
		for z := range proto.Zxid(want + 2) {
			h.addVersion(&dump.Change{Zxid: z + 1, Data: data})
		}
		assert.Equal(t, want, len(h.Versions))
		assert.Equal(t, "0x2", h.EarlierVersions)
	}
}

func TestJobsAreLimitedAndEndWithTheirPage(t *testing.T) {
	f := start(t)
	c := &console{
		Options:    f.Options,
		jobs:       make(chan struct{}, 2),
		runningJob: make(chan struct{}, 1),
	}
	endless := *f
	endless.web = httptest.NewServer(jobCall(c, readZnodes, func(j *job, _ *object) (any, error) {
		for {
			if err := j.pace(); err != nil {
				return nil, err
			}
		}
	}))
	t.Cleanup(endless.web.Close)
	for range 2 {
		first, second := endless.post(asOwner, "", nil), endless.post(asOwner, "", nil)
		endless.want(asOwner, "", nil, 429)
		first.Body.Close()
		second.Body.Close()
		wait.NoError(t, "the jobs end", func() error {
			if n := len(c.jobs); n > 0 {
				return fmt.Errorf("%d jobs remain", n)
			}
			return nil
		})
	}
}
