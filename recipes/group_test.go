package recipes

import (
	"context"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
)

func TestGroup(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	seen := make(chan string, 100)
	observer := NewGroup(client(t), dir)
	go func() {
		_ = observer.Watch(ctx, func(m map[string][]byte) { // ends with the test
			var all []string
			for _, id := range slices.Sorted(maps.Keys(m)) {
				all = append(all, id+"="+string(m[id]))
			}
			seen <- strings.Join(all, " ")
		})
	}()
	expect := func(want string) {
		t.Helper()
		for got := receive(t, seen, want); got != want; got = receive(t, seen, want) {
			t.Logf("meanwhile %q", got)
		}
	}
	expect("")
	f := newFaults(-1, requestLost)
	a := must.Get(NewGroup(faultyClient(t, f), dir).Join(ctx, "a", []byte("1")))(t)
	expect("a=1")
	b := must.Get(NewGroup(client(t), dir).Join(ctx, "b", nil))(t)
	expect("a=1 b=")
	a.Update([]byte("2"))
	expect("a=2 b=")
	f.expire(t)
	require.NoError(t, b.Leave(ctx))
	expect("a=2") // it has joined again by itself
	short, cancel := context.WithCancel(ctx)
	cancel()
	_, err := NewGroup(client(t), dir).Join(short, "a", nil)
	assert.ErrorIs(t, err, context.Canceled)
	require.NoError(t, a.Leave(ctx))
	expect("")
	m, err := observer.Members(ctx)
	require.NoError(t, err)
	assert.Empty(t, m)
}

func TestGroupWithAnACL(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	outsider := client(t)
	require.NoError(t, outsider.ensure(ctx, dir))
	o := Options{Scheme: "digest", Auth: []byte("a:b"), ACL: zk.DigestACL(zk.PermAll, "a", "b")}
	g := NewGroup(clientWith(t, o), dir)
	must.Get(g.Join(ctx, "a", nil))(t)
	_, err := NewGroup(outsider, dir).Members(ctx)
	assert.ErrorIs(t, err, zk.ErrNoAuth)
	watching, stop := context.WithCancel(ctx)
	err = g.Watch(watching, func(m map[string][]byte) {
		assert.Contains(t, m, "a")
		stop()
	})
	assert.ErrorIs(t, err, context.Canceled)
}

func TestGroupEachStep(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, dir := testContext(t), uniquePath(t)
		m := must.Get(NewGroup(c, dir).Join(ctx, "x", []byte("y")))(t)
		awaitChildCount(t, client(t), dir, 1)
		m.Update([]byte("z"))
		watcher := NewGroup(client(t), dir)
		saw, stop := context.WithCancel(ctx)
		_ = watcher.Watch(saw, func(m map[string][]byte) {
			if string(m["x"]) == "z" {
				stop()
			}
		})
		assert.NoError(t, ctx.Err(), "the update is not seen")
		require.NoError(t, m.Leave(ctx))
		awaitNoChildren(t, client(t), dir)
	})
}

// TestGroupLeaveWhileJoining makes members leave while their nodes are being created. No node may
// appear after its member has left.
func TestGroupLeaveWhileJoining(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	c := client(t)
	require.NoError(t, c.ensureContainer(ctx, dir))
	_, err := c.session(ctx)
	require.NoError(t, err)
	released := make(chan struct{})
	c.authenticated = released // requests now wait for this channel, and then run in any order
	const members = 100
	all := make([]*ephemeralNode, members)
	for i := range all {
		all[i] = c.keepNode(path.Join(dir, strconv.Itoa(i)), nil)
	}
	left := make(chan error, members)
	for _, k := range all {
		go func() { left <- k.close(ctx) }()
	}
	close(released)
	for range all {
		require.NoError(t, <-left)
	}
	names, err := c.children(ctx, dir)
	assert.NoError(t, err)
	assert.Empty(t, names)
}

func TestGroupWatchEndsIfItsDirectoryIsUnreadable(t *testing.T) {
	t.Parallel()
	ctx, dir, c, f := testContext(t), uniquePath(t), client(t), newFaults(-1, requestLost)
	require.NoError(t, c.ensure(ctx, dir))
	group, called, ended := NewGroup(faultyClient(t, f), dir), make(chan bool, 1), make(chan error, 1)
	go func() { ended <- group.Watch(ctx, func(map[string][]byte) { called <- true }) }()
	receive(t, called, "the first call")
	must.Get(retry(ctx, c, func(conn *zk.Conn) (*zk.Stat, error) {
		return conn.SetACL(dir, zk.WorldACL(zk.PermAll&^zk.PermRead), -1)
	}))(t)
	f.expire(t) // no event reports a change of an ACL
	assert.ErrorIs(t, <-ended, zk.ErrNoAuth)
}
