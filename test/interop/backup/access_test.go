//go:build unix

package backup

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/storage/backup"
	"zebu/test/harness/wait"
)

func TestZnodePermissions(t *testing.T) {
	t.Parallel()
	n, dir := startNode(t, "zebu.admin.socket=false"), t.TempDir()
	for _, route := range []string{"position", "snapshot", "log"} {
		for _, header := range [][]string{nil, {"Authorization", "ip", "Origin", "http://example.com"}} {
			if r := n.request("GET", backup.Path+route, nil, header...); r.StatusCode != http.StatusForbidden {
				t.Errorf("%s with %q: %s, want 403", route, header, r.Status)
			}
		}
	}
	p, c := follow(t, n.admin, dir), n.connect()
	acl := append(zk.DigestACL(zk.PermAll, "admin", "pw"), zk.WorldACL(zk.PermAll&^zk.PermAdmin)...)
	require.NoError(t, errorOf(c.SetACL("/", acl, -1)))
	c.MustCreate("/secret", "", 0)
	p.wait(1, "needs an administrator")
	assert.False(t, contains(dir+"/*/log", "secret"), "the backup has continued without permission")
	zebu(t, 1, "access denied", "backup", n.admin, dir, "--auth", "digest:admin:wrong")
	zebu(t, 0, "Saved", "backup", n.admin, dir, "--auth", "digest:admin:pw")
	zebu(t, 1, "admin.snapshot.enabled", "backup", startNode(t, "admin.snapshot.enabled=false").admin, t.TempDir())
}

func TestLogRequests(t *testing.T) {
	t.Parallel()
	n, dir := startNode(t), t.TempDir()
	n.create("/a")
	zebu(t, 0, "Saved", "backup", n.admin, dir)
	last := backups(t, dir)[0].Last
	expectStatus := func(zxid any, want int) {
		t.Helper()
		path := fmt.Sprintf("%slog?follow=true&zxid=%v&token=%s", backup.Path, zxid, last.Token)
		var got int
		wait.Until(t, "end of earlier requests", func() bool {
			got = n.request("GET", path, nil, "Authorization", "ip").StatusCode
			return got == want || got != http.StatusTooManyRequests
		})
		if got != want {
			t.Fatalf("%s: status %d, want %d", path, got, want)
		}
	}
	expectStatus("x", http.StatusBadRequest)
	expectStatus(last.Zxid-1, http.StatusGone) // the log before a snapshot has data that was deleted
	for range 8 {
		expectStatus(last.Zxid, http.StatusOK)
	}
	expectStatus(last.Zxid, http.StatusTooManyRequests)
	require.NoError(t, n.Stop())
}

func enableUsers(t *testing.T, e *clientv3.Client) {
	ctx := timeoutContext(t)
	require.NoError(t, errors.Join(errorOf(e.UserAdd(ctx, "root", "pw")), errorOf(e.UserGrantRole(ctx, "root", "root")),
		errorOf(e.UserAdd(ctx, "app", "pw")), errorOf(e.AuthEnable(ctx))))
}

func TestEtcdUsers(t *testing.T) {
	t.Parallel()
	n, dir := startNode(t, "zebu.admin.socket=false"), t.TempDir()
	p, ctx := follow(t, n.admin, dir), timeoutContext(t)
	enableUsers(t, n.connectEtcd("", ""))
	p.wait(1, "role root")
	for _, user := range []string{"", "root:", "root:wrong", "app:pw", "nobody:pw"} {
		zebu(t, 1, "role root", "backup", n.admin, dir, "--auth", "digest:super:test", "--etcd-user", user)
	}
	p, root := follow(t, n.admin, dir, "--etcd-user", "root:pw"), n.connectEtcd("root", "pw")
	requireDenied := func() {
		_, err := n.connectEtcd("app", "pw").Put(ctx, "k", "denied")
		require.ErrorIs(t, err, rpctypes.ErrPermissionDenied, "put without permission")
	}
	require.NoError(t, errorOf(root.Put(ctx, "k", "old")))
	require.NoError(t, errorOf(root.Put(ctx, "k", "permitted")))
	require.NoError(t, errorOf(root.Compact(ctx, 3)))
	requireDenied() // this write is in the log too
	awaitSaved(t, dir, n.create("/a"))
	require.NoError(t, errorOf(root.UserChangePassword(ctx, "root", "new")))
	p.wait(1, "role root")
	zebu(t, 0, `~ "user root"`, "restore", dir, "-n", "--old", n.admin, "--etcd-user", "root:new")

	n.restore(dir, "--new-clients")
	start(n)
	requireDenied()
	r, err := n.connectEtcd("root", "pw").Get(ctx, "k")
	require.NoError(t, err)
	assert.EqualValues(t, 1, r.Count)
	assert.Equal(t, "permitted", string(r.Kvs[0].Value))
}
