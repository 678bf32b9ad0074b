package recipes

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/must"
)

const opGetACL = 6

var teamACL = zk.DigestACL(zk.PermAll, "team", "secret")

func teamClient(t *testing.T, acl []zk.ACL) *Client {
	return clientWith(t, Options{Scheme: "digest", Auth: []byte("team:secret"), ACL: acl})
}

// dirWithACL creates a directory, and the given children with the same ACL.
func dirWithACL(t *testing.T, acl []zk.ACL, children ...string) string {
	dir, owner := uniquePath(t), teamClient(t, acl)
	for _, child := range append(children, "") {
		require.NoError(t, owner.ensure(testContext(t), dir+child))
	}
	return dir
}

func errorOf[T any](_ T, err error) error { return err }

// creators returns a call for each way in which the recipes create a child of dir.
func creators(ctx context.Context, c *Client, dir string) map[string]func() error {
	kazoo := LockOptions{Layout: Kazoo}
	return map[string]func() error{
		"lock":      func() error { return errorOf(NewMutex(c, dir, LockOptions{}).Lock(ctx)) },
		"container": func() error { return errorOf(NewMutex(c, dir+"/a/b", LockOptions{}).Lock(ctx)) },
		"barrier":   func() error { return NewBarrier(c, dir+"/b").Set(ctx) },
		"double":    func() error { return NewDoubleBarrier(c, dir, 1).Enter(ctx) },
		"counter":   func() error { return errorOf(NewCounter(c, dir+"/c", Curator).Add(ctx, 1)) },
		"group":     func() error { return errorOf(NewGroup(c, dir).Join(ctx, "a", nil)) },
		"put":       func() error { return NewQueue(c, dir, QueueOptions{}).Put(ctx, nil) },
		"sequence":  func() error { return errorOf(NewSequence(c, dir).Next(ctx)) },
		"semaphore": func() error { return errorOf(NewSemaphore(c, dir, 1, kazoo).Acquire(ctx)) },
		"snowflake": func() error { return errorOf(NewSnowflake(c, dir, SnowflakeOptions{}).Next(ctx)) },
		"ticket": func() error {
			return errorOf(NewQueue(c, dir+"-queue", QueueOptions{LockPath: dir}).queue.currentSessionNode(ctx))
		},
	}
}

func TestNoOpenNodeBelowAProtectedOne(t *testing.T) {
	t.Parallel()
	ctx := testContext(t)
	for _, anyone := range []int32{zk.PermRead, zk.PermAll &^ zk.PermDelete, zk.PermAll &^ zk.PermCreate} {
		c, dir := teamClient(t, nil), dirWithACL(t, append(zk.WorldACL(anyone), teamACL...))
		for name, create := range creators(ctx, c, dir) {
			err := create()
			assert.ErrorIs(t, err, ErrProtectedParent, name)
			assert.ErrorContains(t, err, "set Options.ACL, or add 'inherit' to the ACL of "+dir, name)
		}
		assert.Empty(t, must.Get(c.children(ctx, dir))(t))
	}
}

func TestRemediesForAProtectedParent(t *testing.T) {
	t.Parallel()
	ctx, c, dir := testContext(t), teamClient(t, nil), dirWithACL(t, teamACL, "/old")
	require.NoError(t, NewBarrier(c, dir+"/old").Set(ctx), "it exists")
	require.ErrorIs(t, NewBarrier(c, dir+"/new").Set(ctx), ErrProtectedParent)
	require.NoError(t, NewBarrier(teamClient(t, teamACL), dir+"/own").Set(ctx))
	require.NoError(t, NewBarrier(teamClient(t, zk.WorldACL(zk.PermAll)), dir+"/open").Set(ctx))

	err := NewBarrier(client(t), dir+"/new").Set(ctx)
	assert.ErrorIs(t, err, zk.ErrNoAuth)
	assert.ErrorContains(t, err, "cannot read the ACL of "+dir)

	must.Get(c.conn.SetACL(dir, append([]zk.ACL{inheritMarker}, teamACL...), -1))(t)
	assert.NoError(t, NewBarrier(c, dir+"/new").Set(ctx), "the same client, after setAcl")
	assert.False(t, c.staysOpen(dir+"/new"))
	assert.False(t, c.staysOpen(dir+"/new/child"))
}

func TestProtectedRootIsExempt(t *testing.T) {
	t.Parallel()
	c := client(t)
	for _, kind := range []parentKind{parentProtected, parentHidden} {
		c.parents.set("/", kind)
		assert.NoError(t, c.checkParent(testContext(t), "/app"))
	}
}

func TestParentIsCheckedOnce(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), dirWithACL(t, nil)
	var reads atomic.Int64
	c := spiedClient(t, func(request []byte) {
		if int32At(request, 8) == opGetACL {
			reads.Add(1)
		}
	})
	for path, want := range map[string]int64{dir: 1, uniquePath(t): 2} { // the second is missing
		reads.Store(0)
		for range 3 {
			require.NoError(t, must.Get(NewMutex(c, path, LockOptions{}).Lock(ctx))(t).Release(ctx))
		}
		assert.Equal(t, want, reads.Load(), path)
		assert.True(t, c.staysOpen(path+"/child"))
	}
}

func TestParentCacheIsLimited(t *testing.T) {
	var p parentCache
	for i := range maxParents + 1 {
		p.set(fmt.Sprint(i), parentOpen)
	}
	assert.Len(t, p.kinds, 1)
}

func TestMarkerIsTheServers(t *testing.T) {
	m := proto.InheritMarker
	assert.Equal(t, zk.ACL{Perms: m.Perms, Scheme: m.ID.Scheme, ID: m.ID.ID}, inheritMarker)
}

func TestJoinReportsAnInheritedACLThatForbidsItsWatch(t *testing.T) {
	t.Parallel()
	acl := append(zk.WorldACL(zk.PermAll&^zk.PermRead), inheritMarker)
	ctx, dir := testContext(t), dirWithACL(t, acl)
	for id, c := range map[string]*Client{"default": client(t), "open": teamClient(t, zk.WorldACL(zk.PermAll))} {
		require.NoError(t, c.ensure(ctx, dir+"/probe"))
		if _, err := c.get(ctx, dir+"/probe"); err == nil {
			t.Skip("this server does not inherit ACLs")
		}
		assert.ErrorIs(t, errorOf(NewGroup(c, dir).Join(ctx, id, nil)), zk.ErrNoAuth, id)
	}
}

func TestUnhealthyInstanceBelowAProtectedParent(t *testing.T) {
	t.Parallel()
	r := NewRegistry(teamClient(t, nil), dirWithACL(t, teamACL)+"/services", CuratorServices)
	down := Health{Check: func(context.Context) error { return assert.AnError }}
	_, err := r.Register(testContext(t), Instance{Service: "a"}, down)
	assert.ErrorIs(t, err, ErrProtectedParent)
}
