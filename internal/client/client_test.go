package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/server/servertest"
	"zebu/test/harness/freeport"
	"zebu/test/harness/must"
)

// dialer records the connections, so that a test can close them.
type dialer struct {
	mu   sync.Mutex
	last net.Conn
	net.Dialer
}

func (d *dialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := d.DialContext(ctx, network, addr)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last = c
	return c, err
}

func (d *dialer) disconnect() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.last.Close()
}

func connect(t *testing.T, o client.Options) *client.Client {
	t.Helper()
	c, err := client.New(o)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close(context.Background()) })
	return c
}

func testContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func create(t *testing.T, c *client.Client, path, data string, mode proto.CreateMode) string {
	t.Helper()
	p, _, err := c.Create(testContext(t), client.Create{Path: path, Data: []byte(data), ACL: client.OpenACL(), Mode: mode})
	require.NoError(t, err)
	return p
}

// wait reads events until there is one with the given type and path.
func wait(t *testing.T, c *client.Client, typ proto.EventType, path string) client.Event {
	t.Helper()
	for {
		select {
		case e, ok := <-c.Events():
			require.True(t, ok, "the session ended before event %d at %s", typ, path)
			if e.Type == typ && e.Path == path {
				return e
			}
		case <-testContext(t).Done():
			t.Fatalf("no event %d at %s", typ, path)
		}
	}
}

// waitState reads events until the session has the given state.
func waitState(t *testing.T, c *client.Client, want client.State) {
	t.Helper()
	for {
		select {
		case e, ok := <-c.Events():
			if ok && e.Path == "" && e.State == want {
				return
			}
			require.True(t, ok, "the session ended before it was %v", want)
		case <-testContext(t).Done():
			t.Fatalf("never %v", want)
		}
	}
}

func TestOperations(t *testing.T) {
	addr := servertest.Start(t)
	create(t, connect(t, client.Options{Servers: addr}), "/app", "", proto.Persistent)
	c := connect(t, client.Options{Servers: addr + "/app"})
	ctx := testContext(t)

	p := create(t, c, "/a", "one", proto.Persistent)
	assert.Equal(t, "/a", p)
	p = create(t, c, "/a/", "x", proto.PersistentSequential)
	assert.Equal(t, "/a/0000000000", p)
	create(t, c, "/e", "", proto.Ephemeral)
	create(t, c, "/c", "", proto.Container)
	_, _, err := c.Create(ctx, client.Create{Path: "/t", ACL: client.OpenACL(), Mode: proto.PersistentTTL, TTL: 1000})
	assert.NoError(t, err)
	data, st, err := c.Get(ctx, "/a", false)
	assert.Equal(t, "one", string(data))
	assert.Zero(t, st.Version)
	assert.NoError(t, err)
	st, err = c.Set(ctx, "/a", []byte("two"), 0)
	assert.EqualValues(t, 1, st.Version, "set")
	assert.NoError(t, err, "set")
	_, err = c.Set(ctx, "/a", nil, 0)
	assert.Equal(t, proto.ErrBadVersion, err, "set of an old version")
	names, st, err := c.Children(ctx, "/", false)
	assert.Equal(t, []string{"a", "c", "e", "t"}, names)
	assert.EqualValues(t, 4, st.NumChildren)
	assert.NoError(t, err)
	_, err = c.Exists(ctx, "/none", false)
	assert.Equal(t, proto.ErrNoNode, err, "exists")
	paths, err := c.Ephemerals(ctx, "")
	assert.Equal(t, []string{"/e"}, paths, "ephemerals")
	assert.NoError(t, err, "ephemerals")
	n, err := c.Descendants(ctx, "/")
	assert.Equal(t, 5, n, "descendants")
	assert.NoError(t, err, "descendants")
	assert.NoError(t, c.Sync(ctx, "/"))
	assert.NoError(t, c.AddAuth(ctx, "digest", []byte("u:p")))
	ids, err := c.WhoAmI(ctx)
	require.NoError(t, err, "whoami")
	assert.Contains(t, ids, proto.ClientInfo{AuthScheme: "digest", User: "u"}, "whoami")
	assert.Equal(t, &client.DeleteError{Path: "/none", Err: proto.ErrNoNode},
		c.DeleteAll(ctx, []string{"/a/0000000000", "/none"}),
		"multi that fails")
	acl := []proto.ACL{{Perms: proto.PermRead, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	_, err = c.SetACL(ctx, "/a", acl, client.AnyVersion)
	assert.NoError(t, err)
	got, st, err := c.ACL(ctx, "/a")
	assert.Equal(t, acl, got)
	assert.EqualValues(t, 1, st.Aversion)
	assert.NoError(t, err)
	assert.NoError(t, c.DeleteAll(ctx, []string{"/e", "/c"}))
	assert.Equal(t, proto.ErrBadVersion, c.Delete(ctx, "/t", 5), "delete")
	data, _, err = c.Config(ctx, false)
	require.NoError(t, err, "config")
	assert.Empty(t, data, "config")
	_, _, err = c.Reconfig(ctx, client.Reconfig{Joining: "server.5=h:1:2;3", Version: -1})
	assert.Error(t, err, "reconfig of a standalone server succeeds")
	var path *client.PathError
	_, _, err = c.Get(ctx, "relative", false)
	assert.ErrorAs(t, err, &path, "relative path")
	assert.NotZero(t, c.SessionID())
	assert.Equal(t, addr, c.Server())
	assert.Equal(t, "/app", c.Root())
}

// TestReconnect closes the connection. The session must continue with its identities and watches.
func TestReconnect(t *testing.T) {
	addr := servertest.Start(t)
	d := &dialer{}
	c := connect(t, client.Options{Servers: addr, ReconnectTimeout: 10 * time.Second, Dial: d.dial})
	other := connect(t, client.Options{Servers: addr})
	ctx := testContext(t)
	require.NoError(t, c.AddAuth(ctx, "digest", []byte("u:p")))
	for _, p := range []string{"/data", "/kids", "/quiet", "/rec"} {
		create(t, c, p, "", proto.Persistent)
	}
	create(t, c, "/eph", "", proto.Ephemeral)
	must.Get(struct{}{}, func() error {
		_, _, err1 := c.Get(ctx, "/data", true)
		_, _, err2 := c.Children(ctx, "/kids", true)
		_, err3 := c.Exists(ctx, "/soon", true)
		_, _, err4 := c.Get(ctx, "/quiet", true)
		if err3 == proto.ErrNoNode {
			err3 = nil
		}
		return errors.Join(err1, err2, err3, err4, c.AddWatch(ctx, "/rec", proto.AddWatchRecursive), c.AddWatch(ctx, "/kids", proto.AddWatchPersistent))
	}())(t)
	id := c.SessionID()
	waitState(t, c, client.Connected)

	// Change the watched nodes while the client is disconnected.
	hold := make(chan struct{})
	d.mu.Lock()
	d.last.Close()
	go func() { <-hold; d.mu.Unlock() }()
	waitState(t, c, client.Connecting)
	must.Get(other.Set(ctx, "/data", []byte("x"), -1))(t)
	create(t, other, "/kids/k", "", proto.Persistent)
	create(t, other, "/soon", "", proto.Persistent)
	close(hold)
	waitState(t, c, client.Connected)
	// The server sends the events in the order of the lists in setWatches.
	wait(t, c, proto.EventNodeDataChanged, "/data")
	wait(t, c, proto.EventNodeCreated, "/soon")
	wait(t, c, proto.EventNodeChildrenChanged, "/kids")

	assert.Equal(t, id, c.SessionID(), "another session")
	ids, err := c.WhoAmI(ctx)
	require.NoError(t, err, "whoami")
	assert.Contains(t, ids, proto.ClientInfo{AuthScheme: "digest", User: "u"}, "whoami")
	must.Get(other.Exists(ctx, "/eph", false))(t)
	// These watches must still be set: the one-shot watch that was not triggered, the persistent
	// and the recursive one.
	must.Get(other.Set(ctx, "/quiet", []byte("x"), -1))(t)
	wait(t, c, proto.EventNodeDataChanged, "/quiet")
	create(t, other, "/rec/x", "", proto.Persistent)
	wait(t, c, proto.EventNodeCreated, "/rec/x")
	create(t, other, "/kids/l", "", proto.Persistent)
	wait(t, c, proto.EventNodeChildrenChanged, "/kids")
	// The triggered one-shot watches must be gone. After another reconnect, there must be no event
	// for them.
	d.disconnect()
	waitState(t, c, client.Connected)
	must.Get(c.Exists(ctx, "/", false))(t) // the server has set the watches when it answers
	must.Get(other.Set(ctx, "/data", []byte("y"), -1))(t)
	create(t, other, "/rec/y", "", proto.Persistent)
	for {
		e := <-c.Events()
		assert.NotEqual(t, "/data", e.Path, "a used watch fired again")
		if e.Path == "/rec/y" {
			break
		}
	}
}

func TestRemoveWatches(t *testing.T) {
	c := connect(t, client.Options{Servers: servertest.Start(t)})
	ctx := testContext(t)
	create(t, c, "/a", "", proto.Persistent)
	assert.Equal(t, proto.ErrNoWatcher, c.RemoveWatches(ctx, "/a", proto.WatcherAny, false),
		"without a watch")
	must.Get(c.Exists(ctx, "/a", true))(t)
	_, _, err := c.Children(ctx, "/a", true)
	require.NoError(t, err)
	require.NoError(t, c.AddWatch(ctx, "/a", proto.AddWatchRecursive))
	require.NoError(t, c.RemoveWatches(ctx, "/a", proto.WatcherChildren, false))
	wait(t, c, client.ChildWatchRemoved, "/a")
	require.NoError(t, c.RemoveWatches(ctx, "/a", proto.WatcherAny, false))
	wait(t, c, client.DataWatchRemoved, "/a")
	wait(t, c, client.PersistentWatchRemoved, "/a")
	must.Get(c.Set(ctx, "/a", []byte("x"), -1))(t)
	before := c.Queued()
	must.Get(c.Set(ctx, "/a", []byte("y"), -1))(t)
	assert.Equal(t, before, c.Queued(), "a removed watch fired")
}

// TestAuthRefused adds an identity that the server refuses. The session must continue.
func TestAuthRefused(t *testing.T) {
	c := connect(t, client.Options{Servers: servertest.Start(t), ReconnectTimeout: 10 * time.Second})
	ctx := testContext(t)
	require.NoError(t, c.Connected(ctx))
	id := c.SessionID()
	assert.Equal(t, proto.ErrAuthFailed, c.AddAuth(ctx, "nonsense", []byte("x")), "addauth")
	_, _, err := c.Children(ctx, "/", false)
	require.NoError(t, err, "after it")
	assert.Equal(t, id, c.SessionID(), "after it")
}

// TestServerList checks that the client tries one server after the other.
func TestServerList(t *testing.T) {
	port, err := freeport.Next()
	require.NoError(t, err)
	dead := fmt.Sprint("127.0.0.1:", port)
	addr := servertest.Start(t)
	c := connect(t, client.Options{Servers: dead + "," + addr + "," + dead})
	err = c.Connected(testContext(t))
	require.NoError(t, err)
	assert.Equal(t, addr, c.Server())
	nobody := connect(t, client.Options{Servers: dead})
	_, _, err = nobody.Get(testContext(t), "/", false)
	var lost *client.ConnectionError
	require.ErrorAs(t, err, &lost)
	assert.False(t, lost.Lost)
	assert.ErrorIs(t, err, proto.ErrConnectionLoss)
	assert.ErrorContains(t, err, "refused")
	short, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	err = nobody.Connected(short)
	assert.ErrorAs(t, err, &lost, "waiting for a server")
}

func TestClose(t *testing.T) {
	addr := servertest.Start(t)
	other := connect(t, client.Options{Servers: addr})
	c := connect(t, client.Options{Servers: addr})
	create(t, c, "/e", "", proto.Ephemeral)
	require.NoError(t, c.Close(testContext(t)))
	_, err := other.Exists(testContext(t), "/e", false)
	assert.Equal(t, proto.ErrNoNode, err, "the ephemeral node of a closed session")
	var last client.Event
	for e := range c.Events() {
		last = e
	}
	assert.Equal(t, client.Closed, last.State)
	assert.Equal(t, client.Closed, c.State())
	if _, _, err := c.Get(testContext(t), "/", false); err != client.ErrClosed {
		t.Errorf("get: %v, want client.ErrClosed", err)
	}
	assert.NoError(t, c.Close(testContext(t)), "closed again")
}
