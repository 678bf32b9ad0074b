package recipes

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
)

// changes receives the changes that a cache reports.
type changes chan string

func (ch changes) record(c Change) {
	ch <- fmt.Sprintf("%s %s=%s", []string{"added", "updated", "removed"}[c.Type], c.Node.Path, c.Node.Data)
}

func (ch changes) expect(t *testing.T, want ...string) {
	t.Helper()
	for _, w := range want {
		require.Equal(t, w, receive(t, ch, w))
	}
}

func TestNodeCache(t *testing.T) {
	t.Parallel()
	ctx, p := testContext(t), uniquePath(t)
	f, reported := newFaults(-1, requestLost), make(changes, 100)
	k := NewNodeCache(faultyClient(t, f), p, reported.record)
	require.NoError(t, k.Ready(ctx))
	if _, there := k.Node(); there {
		t.Error("a node that does not exist")
	}
	c := client(t)
	must.Get(c.create(ctx, p, []byte("1"), 0))(t)
	reported.expect(t, "added "+p+"=1")
	must.Get(c.set(ctx, p, []byte("2"), -1))(t)
	reported.expect(t, "updated "+p+"=2")
	f.disconnect()
	must.Get(c.set(ctx, p, []byte("3"), -1))(t)
	reported.expect(t, "updated "+p+"=3")
	f.expire(t)
	require.NoError(t, c.remove(ctx, p))
	reported.expect(t, "removed "+p+"=3")
	must.Get(c.create(ctx, p, []byte("4"), 0))(t)
	reported.expect(t, "added "+p+"=4")
	n, there := k.Node()
	assert.True(t, there)
	assert.Equal(t, "4", string(n.Data))
	assert.Zero(t, n.Stat.Version)
	k.Close()
}

func TestChildrenCache(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	f, reported := newFaults(-1, requestLost), make(changes, 100)
	c := client(t)
	k := NewChildrenCache(faultyClient(t, f), dir, reported.record)
	require.NoError(t, c.ensure(ctx, dir))
	must.Get(c.create(ctx, dir+"/a", []byte("1"), 0))(t)
	reported.expect(t, "added "+dir+"/a=1")
	must.Get(c.create(ctx, dir+"/b", []byte("2"), 0))(t)
	reported.expect(t, "added "+dir+"/b=2")
	must.Get(c.create(ctx, dir+"/b/deep", nil, 0))(t)
	f.expire(t)
	must.Get(c.set(ctx, dir+"/a", []byte("3"), -1))(t)
	reported.expect(t, "updated "+dir+"/a=3")
	require.NoError(t, c.remove(ctx, dir+"/a"))
	reported.expect(t, "removed "+dir+"/a=3")
	all := k.Children()
	require.Len(t, all, 1)
	assert.Equal(t, dir+"/b", all[0].Path)
	b, there := k.Child("b")
	assert.True(t, there, "%+v", b)
	assert.Equal(t, "2", string(b.Data), "%+v", b)
}

func TestTreeCache(t *testing.T) {
	t.Parallel()
	ctx, root := testContext(t), uniquePath(t)
	f, reported := newFaults(-1, requestLost), make(changes, 100)
	c := client(t)
	require.NoError(t, c.ensure(ctx, root+"/a/b"))
	k := NewTreeCache(faultyClient(t, f), root, reported.record)
	require.NoError(t, k.Ready(ctx))
	reported.expect(t, "added "+root+"=", "added "+root+"/a=", "added "+root+"/a/b=")
	must.Get(c.create(ctx, root+"/a/b/c", []byte("x"), 0))(t)
	reported.expect(t, "added "+root+"/a/b/c=x")
	f.expire(t)
	require.NoError(t, c.remove(ctx, root+"/a/b/c"))
	require.NoError(t, c.remove(ctx, root+"/a/b"))
	reported.expect(t, "removed "+root+"/a/b/c=x", "removed "+root+"/a/b=")
	must.Get(c.set(ctx, root+"/a", []byte("y"), -1))(t)
	reported.expect(t, "updated "+root+"/a=y")
	var paths []string
	for _, n := range k.Nodes() {
		paths = append(paths, n.Path)
	}
	assert.Equal(t, []string{root, root + "/a"}, paths)
	n, there := k.Node(root + "/a/")
	assert.True(t, there, "%+v", n)
	assert.Equal(t, "y", string(n.Data), "%+v", n)
}

// TestChildRecreated creates a child again after the cache has noticed its deletion, and before the
// cache reads the parent.
func TestChildRecreated(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	c, reported := client(t), make(changes, 100)
	require.NoError(t, c.ensure(ctx, dir+"/a"))
	NewChildrenCache(client(t), dir, reported.record, func(ch Change) {
		if ch.Type == Removed {
			must.Get(c.create(ctx, dir+"/a", []byte("again"), 0))(t)
		}
	})
	reported.expect(t, "added "+dir+"/a=")
	require.NoError(t, c.remove(ctx, dir+"/a"))
	reported.expect(t, "removed "+dir+"/a=", "added "+dir+"/a=again")
}

// TestTreeCacheEachStep checks that the copy matches the tree in the end, whatever happens to the
// connection.
func TestTreeCacheEachStep(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, root := testContext(t), uniquePath(t)
		writer := client(t)
		require.NoError(t, writer.ensure(ctx, root+"/a/b"))
		done := make(chan struct{})
		k := NewTreeCache(c, root, func(c Change) {
			if c.Type == Added && c.Node.Path == root+"/last" {
				close(done)
			}
		})
		must.Get(writer.set(ctx, root+"/a/b", []byte("x"), -1))(t)
		must.Get(writer.create(ctx, root+"/a/c", nil, 0))(t)
		require.NoError(t, writer.remove(ctx, root+"/a/c"))
		require.NoError(t, k.Ready(ctx))
		must.Get(writer.create(ctx, root+"/last", nil, 0))(t)
		receive(t, done, "the last change")
		var have []string
		for _, n := range k.Nodes() {
			have = append(have, n.Path[len(root):]+"="+string(n.Data))
		}
		assert.Equal(t, "= /a= /a/b=x /last=", strings.Join(have, " "))
	})
}

// TestCacheOutlivesServers reads the copy while no server can be reached.
func TestCacheOutlivesServers(t *testing.T) {
	t.Parallel()
	ctx, root, g := testContext(t), uniquePath(t), newPartition()
	c := clientWith(t, Options{Dial: g.dial, SessionTimeout: limit / 20})
	must.Get(c.create(ctx, root, []byte("x"), zk.FlagPersistent))(t)
	k, reported := NewNodeCache(c, root), make(changes, 10)
	require.NoError(t, k.Ready(ctx))
	s := must.Get(c.session(ctx))(t)
	g.start()
	receive(t, s.ctx.Done(), "the session to be given up")
	n, there := k.Node()
	assert.True(t, there, "%+v", n)
	assert.Equal(t, "x", string(n.Data), "%+v", n)
	again := NewNodeCache(c, root, reported.record)
	g.heal()
	reported.expect(t, "added "+root+"=x")
	again.Close()
}

// TestWatchesAgain checks the zxid in the request that sets watches again: it must be the last one
// from before the connection was lost.
func TestWatchesAgain(t *testing.T) {
	t.Parallel()
	ctx, dir, sent := testContext(t), uniquePath(t), make(chan []byte, 10)
	f := newFaults(-1, requestLost)
	c := clientWith(t, Options{Dial: func(network, address string, timeout time.Duration) (net.Conn, error) {
		conn, err := f.dial(network, address, timeout)
		return recordingConn{conn, sent}, err
	}})
	must.Get(c.create(ctx, dir, nil, 0))(t)
	must.Get(c.watchChildren(ctx, dir))(t)
	c.mu.Lock()
	seen := c.lastZxid
	c.mu.Unlock()
	f.disconnect()
	b := receive(t, sent, "the watches")
	if got := int64(binary.BigEndian.Uint64(b[12:])); got != seen || seen == 0 {
		t.Errorf("relative to %x, expected %x", got, seen)
	}
}

type recordingConn struct {
	net.Conn
	sent chan []byte
}

func (c recordingConn) Write(b []byte) (int, error) {
	if len(b) >= 20 && binary.BigEndian.Uint32(b[8:]) == opSetWatches {
		c.sent <- bytes.Clone(b)
	}
	return c.Conn.Write(b)
}

// TestChildRecreatedBeforeFirstRead deletes a child that the cache has listed but not read. It
// creates the child again before the cache lists the children again.
func TestChildRecreatedBeforeFirstRead(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	c, reported := client(t), make(changes, 100)
	for _, name := range []string{"/a/b", "/a/c"} {
		require.NoError(t, c.ensure(ctx, dir+name))
	}
	NewTreeCache(client(t), dir, reported.record, func(ch Change) {
		switch ch.Node.Path {
		case dir + "/a": // its children have been listed
			assert.NoError(t, c.remove(ctx, dir+"/a/b"))
		case dir + "/a/c":
			must.Get(c.create(ctx, dir+"/a/b", nil, 0))(t)
		}
	})
	reported.expect(t, "added "+dir+"=", "added "+dir+"/a=", "added "+dir+"/a/c=", "added "+dir+"/a/b=")
}

// TestListsAreAppliedLast covers a child that is created again between the read of its data and the
// list of its parent. No further event reports it.
func TestListsAreAppliedLast(t *testing.T) {
	c := &cache{root: "/", cacheOptions: cacheOptions{depth: 1}}
	c.nodes = map[string]*cached{"/": {children: map[string]bool{"a": true}}}
	reads := c.plan(map[string]nodePart{"/": nodeChildren, "/a": data | nodeChildren, "/gone": data})
	assert.Equal(t, []partRead{{"/a", data}, {"/", nodeChildren}}, reads)
}

// TestTreeDeletedAtOnce makes the cache read a node after it has removed the node's parent.
func TestTreeDeletedAtOnce(t *testing.T) {
	t.Parallel()
	ctx, root, c, reported := testContext(t), uniquePath(t), client(t), make(changes, 10)
	require.NoError(t, c.ensure(ctx, root+"/a"))
	NewTreeCache(c, root, reported.record, func(ch Change) {
		if ch.Type == Added && ch.Node.Path == root+"/a" { // the events arrive before the response
			_, err := c.multi(ctx, &zk.DeleteRequest{Path: root + "/a", Version: -1},
				&zk.DeleteRequest{Path: root, Version: -1})
			assert.NoError(t, err)
		}
	})
	reported.expect(t, "added "+root+"=", "added "+root+"/a=", "removed "+root+"/a=", "removed "+root+"=")
	require.NoError(t, c.ensure(ctx, root))
	reported.expect(t, "added "+root+"=")
}

func TestNodeWithTheSameZxidsAfterAWipe(t *testing.T) {
	reported := make(changes, 2)
	c := &cache{nodes: map[string]*cached{}}
	c.onChange = append(c.onChange, reported.record)
	c.put(Node{"/a", []byte("old"), zk.Stat{Czxid: 2, Mzxid: 2, Ctime: 1000}})
	c.put(Node{"/a", []byte("new"), zk.Stat{Czxid: 2, Mzxid: 2, Ctime: 2000}})
	close(reported)
	reported.expect(t, "added /a=old", "updated /a=new")
}
