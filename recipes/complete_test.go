package recipes

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"path"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// TestListsAreComplete replaces all instances of a service, which is also a group, at once.
func TestListsAreComplete(t *testing.T) {
	t.Parallel()
	const n = 20
	ctx, base, c := testContext(t), uniquePath(t), client(t)
	fill(t, c, base+"/s", n, []byte("{}"), numbered("a"))
	lists, groups := make(chan []Instance, 100), make(chan map[string][]byte, 100)
	r := NewRegistry(client(t), base, CuratorServices)
	must.Get(r.Discover(ctx, "s", func(l []Instance) { lists <- l }))(t)
	g := NewGroup(client(t), base+"/s")
	go func() { _ = g.Watch(ctx, func(m map[string][]byte) { groups <- m }) }()
	require.Len(t, lists, 1)
	assert.Len(t, <-lists, n)
	first := receive(t, groups, "the members")
	assert.Len(t, first, n)
	var ops []any
	for i := range n {
		old, next := base+"/s/"+numbered("a")(i), base+"/s/"+numbered("b")(i)
		ops = append(ops, &zk.DeleteRequest{Path: old, Version: -1},
			&zk.CreateRequest{Path: next, Data: []byte("{}"), Acl: c.acl})
	}
	must.Get(c.multi(ctx, ops...))(t)
	list, members := receive(t, lists, "the new instances"), receive(t, groups, "the new members")
	require.Len(t, list, n)
	assert.Equal(t, numbered("b")(0), list[0].ID)
	assert.Len(t, members, n)
	assert.Contains(t, members, numbered("b")(0))
	assert.Contains(t, first, numbered("a")(0), "an earlier map has changed")
}

const opGetChildren2 = 12

// spyingConn calls onWrite before it sends a request.
type spyingConn struct {
	net.Conn
	onWrite func(request []byte)
}

func (c spyingConn) Write(b []byte) (int, error) {
	c.onWrite(b)
	return c.Conn.Write(b)
}

func spiedClient(t *testing.T, onWrite func(request []byte)) *Client {
	dial := func(network, address string, timeout time.Duration) (net.Conn, error) {
		conn, err := net.DialTimeout(network, address, timeout)
		return spyingConn{conn, onWrite}, err
	}
	return clientWith(t, Options{Dial: dial})
}

// replace deletes a node and creates another in one transaction.
func replace(t *testing.T, c *Client, old, successor string) {
	_, err := c.multi(context.Background(), &zk.DeleteRequest{Path: old, Version: -1},
		&zk.CreateRequest{Path: successor, Data: []byte("{}"), Acl: c.acl})
	assert.NoError(t, err)
}

// outrunClient returns a client for which the only child of dir is replaced just before each read
// of it, so many times.
func outrunClient(t *testing.T, dir string, times int) *Client {
	c, name, n := client(t), numbered(dir+"/i"), 0
	fill(t, c, dir, 1, []byte("{}"), numbered("i"))
	return spiedClient(t, func(request []byte) {
		if n < times && bytes.Contains(request, []byte(name(n))) {
			replace(t, c, name(n), name(n+1))
			n++
		}
	})
}

func TestInstanceReplacedBeforeItsRead(t *testing.T) {
	t.Parallel()
	const times = 20
	ctx, base := testContext(t), uniquePath(t)
	r := NewRegistry(outrunClient(t, base+"/s", times), base, CuratorServices)
	list := must.Get(r.Discover(ctx, "s"))(t).Instances()
	require.Len(t, list, 1)
	assert.Equal(t, numbered("i")(times), list[0].ID)

	g, groups := NewGroup(outrunClient(t, base+"/g", times), base+"/g"), make(chan int, times)
	go func() { _ = g.Watch(ctx, func(m map[string][]byte) { groups <- len(m) }) }()
	assert.Equal(t, 1, receive(t, groups, "the members"))
}

// The directory is deleted while the cache lacks a member, and before it has listed them again.
func TestIncompleteListOfADeletedDirectory(t *testing.T) {
	t.Parallel()
	ctx, dir, c, lists := testContext(t), uniquePath(t), client(t), make(chan []Change, 3)
	for _, name := range []string{"/a", "/b"} {
		require.NoError(t, c.ensure(ctx, dir+name))
	}
	listings := 0
	reader := spiedClient(t, func(request []byte) {
		if bytes.Contains(request, []byte(dir+"/b")) {
			replace(t, c, dir+"/b", dir+"/c")
		} else if int32At(request, 8) == opGetChildren2 {
			listings++
			if listings == 2 {
				for _, name := range []string{"/a", "/c", ""} {
					assert.NoError(t, c.remove(ctx, dir+name))
				}
			}
		}
	})
	k := newCache(reader, dir, cacheOptions{depth: 1, onComplete: func(c []Change) { lists <- c }})
	defer k.Close()
	assert.Empty(t, describe(receive(t, lists, "the first list")), "a was never alone")
}

func TestCacheIsReadyWithoutACompleteList(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	reader := outrunClient(t, dir, 1<<30)
	k := NewChildrenCache(reader, dir)
	require.NoError(t, k.Ready(ctx))
	k.Close()
	must.Get(reader.exists(ctx, "/"))(t) // the last replacement has ended
}

// describe returns the type and the name of each change.
func describe(changes []Change) (all []string) {
	for _, c := range changes {
		all = append(all, fmt.Sprintf("%c%s", "+~-"[c.Type], path.Base(c.Node.Path)))
	}
	return all
}

// TestKnownNodesDelayNoList deletes a node that the cache has read, just before each further read
// of it, and creates it again before each listing. The cache never sees it again.
func TestKnownNodesDelayNoList(t *testing.T) {
	t.Parallel()
	ctx, dir, c := testContext(t), uniquePath(t), client(t)
	require.NoError(t, c.ensure(ctx, dir+"/flapping"))
	lists, reads := make(chan []string, 1000), 0
	var wasRemoved atomic.Bool
	reader := spiedClient(t, func(request []byte) {
		if bytes.Contains(request, []byte("/flapping")) {
			reads++
			if reads > 1 {
				_ = c.remove(ctx, dir+"/flapping")
				wasRemoved.Store(true)
			}
		} else if int32At(request, 8) == opGetChildren2 {
			_, _ = c.create(ctx, dir+"/flapping", nil, 0)
		}
	})
	record := func(c []Change) { lists <- describe(c) }
	k := newCache(reader, dir, cacheOptions{depth: 1, onComplete: record})
	defer k.Close()
	assert.Equal(t, []string{"+flapping"}, receive(t, lists, "the first list"))
	must.Get(c.set(ctx, dir+"/flapping", nil, -1))(t)
	wait.Until(t, "a removal that no listing overlaps", wasRemoved.Load)
	for _, name := range []string{"a", "b", "c"} {
		must.Get(c.create(ctx, dir+"/"+name, nil, 0))(t)
		assert.Equal(t, []string{"+" + name}, receive(t, lists, "the next list"))
	}
}

// TestKnownNodeHidesNoGap has a known node and a new one that are both gone when they are read.
func TestKnownNodeHidesNoGap(t *testing.T) {
	t.Parallel()
	ctx, dir, c, lists := testContext(t), uniquePath(t), client(t), make(chan []Change, 10)
	name, known, n := numbered(dir+"/i"), dir+"/known", 1
	for _, p := range []string{name(0), known} {
		require.NoError(t, c.ensure(ctx, p))
	}
	var isFlapping, wasRemoved atomic.Bool
	reader := spiedClient(t, func(request []byte) {
		switch {
		case !isFlapping.Load():
		case int32At(request, 8) == opGetChildren2:
			_, _ = c.create(ctx, known, nil, 0)
		case bytes.Contains(request, []byte(known)):
			_ = c.remove(ctx, known)
			wasRemoved.Store(true)
		case n < 5 && bytes.Contains(request, []byte(name(n))):
			replace(t, c, name(n), name(n+1))
			n++
		}
	})
	k := newCache(reader, dir, cacheOptions{depth: 1, onComplete: func(c []Change) { lists <- c }})
	defer k.Close()
	receive(t, lists, "the first list")
	isFlapping.Store(true)
	must.Get(c.set(ctx, known, nil, -1))(t)
	wait.Until(t, "a removal that no listing overlaps", wasRemoved.Load)
	replace(t, c, name(0), name(1))
	assert.Equal(t, []string{"-" + path.Base(name(0)), "+" + path.Base(name(5))},
		describe(receive(t, lists, "the second list")))
}

func TestStoppedCachePublishesNoPartialList(t *testing.T) {
	t.Parallel()
	dir, c, started := uniquePath(t), client(t), make(chan *cache, 1)
	fill(t, c, dir, 2, nil, numbered("i"))
	k := newCache(c, dir, cacheOptions{
		depth: 1,
		onChange: []func(Change){func(change Change) {
			if change.Node.Path == numbered(dir+"/i")(0) {
				(<-started).stop()
			}
		}},
		onComplete: func(list []Change) { t.Errorf("got the list %v", describe(list)) },
	})
	started <- k
	receive(t, k.ended, "the end of the cache")
}

// TestDeletionReportedBeforeItsSuccessor gives a cache only the event of a replaced node. After a
// reconnect, that of its parent can come many round trips later.
func TestDeletionReportedBeforeItsSuccessor(t *testing.T) {
	t.Parallel()
	dir, reader, lists := uniquePath(t), client(t), make(chan []Change, 3)
	require.NoError(t, reader.ensure(testContext(t), dir+"/a"))
	k := newCache(reader, dir, cacheOptions{depth: 1, onComplete: func(c []Change) { lists <- c }})
	defer k.Close()
	receive(t, lists, "the first list")
	reader.mu.Lock()
	clear(reader.hooks)
	reader.mu.Unlock()
	replace(t, reader, dir+"/a", dir+"/b")
	k.handleEvent(zk.Event{Type: zk.EventNodeDeleted, Path: dir + "/a"})
	assert.Equal(t, []string{"-a", "+b"}, describe(receive(t, lists, "the second list")))
}

// TestListHasAWholeTransaction lets a cache start to read between the events of one transaction.
func TestListHasAWholeTransaction(t *testing.T) {
	t.Parallel()
	ctx, dir, c, lists := testContext(t), uniquePath(t), client(t), make(chan []Change, 3)
	for _, name := range []string{"/a", "/b"} {
		require.NoError(t, c.ensure(ctx, dir+name))
	}
	var k atomic.Pointer[cache]
	reader := spiedClient(t, func(request []byte) {
		if k := k.Load(); k != nil && bytes.Contains(request, []byte(dir+"/a")) {
			k.handleEvent(zk.Event{Type: zk.EventNodeDataChanged, Path: dir + "/b"})
		}
	})
	o := cacheOptions{depth: 1, onComplete: func(c []Change) { lists <- c }}
	started := newCache(reader, dir, o)
	defer started.Close()
	receive(t, lists, "the first list")
	reader.mu.Lock()
	clear(reader.hooks)
	reader.mu.Unlock()
	must.Get(c.multi(ctx, &zk.SetDataRequest{Path: dir + "/a", Version: -1},
		&zk.SetDataRequest{Path: dir + "/b", Version: -1}))(t)
	k.Store(started)
	started.handleEvent(zk.Event{Type: zk.EventNodeDataChanged, Path: dir + "/a"})
	assert.Equal(t, []string{"~a", "~b"}, describe(receive(t, lists, "the second list")))
}

func TestDeletionBelowAParentThatCannotBeListed(t *testing.T) {
	t.Parallel()
	ctx, dir, c, reported := testContext(t), uniquePath(t), client(t), make(changes, 10)
	fill(t, c, dir, 2, nil, func(i int) string { return fmt.Sprint(i) })
	k := NewChildrenCache(client(t), dir, reported.record)
	reported.expect(t, "added "+dir+"/0=", "added "+dir+"/1=")
	forbid(t, c, dir)
	require.NoError(t, c.remove(ctx, dir+"/0"))
	reported.expect(t, "removed "+dir+"/0=")
	k.Close()
	assert.Len(t, k.Children(), 1)
}

func TestPendingChangesAreCoalesced(t *testing.T) {
	for _, test := range []struct {
		types []ChangeType
		want  []string
	}{
		{[]ChangeType{Added, Updated}, []string{"+a"}},
		{[]ChangeType{Added, Updated, Removed}, nil},
		{[]ChangeType{Removed, Added}, []string{"~a"}},
		{[]ChangeType{Removed, Added, Removed}, []string{"-a"}},
	} {
		c := &cache{root: "/", changes: map[string]Change{}}
		c.onComplete = func([]Change) {}
		for _, kind := range test.types {
			c.notify(Change{kind, Node{Path: "/a"}})
		}
		assert.Equal(t, test.want, describe(c.takeChanges()), test.types)
		assert.Empty(t, c.changes)
	}
}

func TestCacheDropsANodeThatItMayNoLongerRead(t *testing.T) {
	t.Parallel()
	ctx, dir, c, changes := testContext(t), uniquePath(t), client(t), make(chan Change, 3)
	require.NoError(t, c.ensure(ctx, dir+"/a"))
	k := NewChildrenCache(client(t), dir, func(change Change) { changes <- change })
	defer k.Close()
	require.Equal(t, Added, receive(t, changes, "the node").Type)
	single := NewNodeCache(client(t), dir+"/a", func(change Change) { changes <- change })
	defer single.Close()
	require.Equal(t, Added, receive(t, changes, "the node by itself").Type)
	must.Get(c.multi(ctx, &zk.DeleteRequest{Path: dir + "/a", Version: -1},
		&zk.CreateRequest{Path: dir + "/a", Acl: zk.WorldACL(zk.PermAdmin)}))(t)
	for range 2 {
		assert.Equal(t, Removed, receive(t, changes, "the removal").Type)
	}
}

func TestChildrenOutlastAnUnreadableDirectory(t *testing.T) {
	t.Parallel()
	ctx, dir, c, reported := testContext(t), uniquePath(t), client(t), make(changes, 10)
	fill(t, c, dir, 2, nil, func(i int) string { return fmt.Sprint(i) })
	k := NewChildrenCache(client(t), dir, reported.record)
	defer k.Close()
	reported.expect(t, "added "+dir+"/0=", "added "+dir+"/1=")
	permit := func(perms int32) {
		must.Get(retry(ctx, c, func(conn *zk.Conn) (*zk.Stat, error) {
			return conn.SetACL(dir, zk.WorldACL(perms), -1)
		}))(t)
	}
	permit(zk.PermAll &^ zk.PermRead)
	k.markDirty(dir, data) // as after the loss of a session
	must.Get(c.multi(ctx, &zk.SetDataRequest{Path: dir + "/1", Data: []byte("x"), Version: -1}))(t)
	reported.expect(t, "updated "+dir+"/1=x")
	permit(zk.PermAll)
	require.NoError(t, c.ensure(ctx, dir+"/2"))
	reported.expect(t, "added "+dir+"/2=")
}
