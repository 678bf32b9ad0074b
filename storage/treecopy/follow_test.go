package treecopy_test

import (
	"cmp"
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/storage/treecopy"
	"zebu/test/harness/tcpproxy"
	"zebu/test/harness/wait"
	"zebu/zebutest"
)

func open(t *testing.T, o treecopy.Options, src, dst string) *treecopy.Mirror {
	var err error
	o.Source, err = treecopy.ParseLocation(src)
	require.NoError(t, err)
	o.Destination, err = treecopy.ParseLocation(dst)
	require.NoError(t, err)
	o.ACL, o.Patience = treecopy.ACLCopy, cmp.Or(o.Patience, time.Minute)
	m, err := treecopy.Open(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(m.Close)
	return m
}

// start starts to follow. done receives the result of Follow.
func start(t *testing.T, m *treecopy.Mirror) (stop func(), done chan error) {
	ctx, stop := context.WithCancel(t.Context())
	done = make(chan error, 1)
	go func() { done <- m.Follow(ctx, 0) }()
	return stop, done
}

// follow is like start, and waits for the first pass.
func follow(t *testing.T, m *treecopy.Mirror) (stop func(), done chan error) {
	stop, done = start(t, m)
	wait.Until(t, "the first pass", func() bool { return m.Progress().Following })
	return stop, done
}

// startSwitch returns an address that leads to target, and a function that changes the target.
func startSwitch(t *testing.T, target string) (addr string, set func(string)) {
	var current atomic.Value
	current.Store(target)
	p := tcpproxy.Start(t, func(ctx context.Context, c net.Conn) {
		if target := current.Load().(string); target != "" {
			_ = tcpproxy.Forward(ctx, c, target)
		}
		c.Close()
	})
	return p.Addr(), func(target string) {
		current.Store(target)
		p.Disconnect()
	}
}

func TestStoppedFollowCopiesPendingChangesAndCompares(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s=", "/s/a=1")
	m := open(t, treecopy.Options{}, addr+"/s", addr+"/d")
	stop, done := follow(t, m)
	_, err := c.Set(t.Context(), "/d/a", []byte("client"), client.AnyVersion)
	require.NoError(t, err)
	createNodes(t, c, "/d/own=2", "/s/late=3")
	stop()
	require.NoError(t, <-done)
	assert.Equal(t, []string{"/d/a=client", "/d/late=3", "/d/own=2"}, tree(t, c, "/d"))
	assert.EqualValues(t, 1, m.Progress().Differences)
}

func TestFollowReportsLostAndOlderSource(t *testing.T) {
	a, src := startServer(t)
	old, older := startServer(t)
	b, dst := startServer(t)
	createNodes(t, old, "/s=")
	createNodes(t, a, "/s=", "/s/a=1")
	addr, set := startSwitch(t, src)
	m := open(t, treecopy.Options{}, addr+"/s", dst+"/d")
	_, done := follow(t, m)
	set("")
	wait.Until(t, "the loss", func() bool { return m.Progress().SourceLost })
	assert.Positive(t, m.Progress().LagMillis)
	set(older)
	assert.ErrorIs(t, <-done, treecopy.ErrWentBack)
	assert.Equal(t, []string{"/d/a=1"}, tree(t, b, "/d"))
}

func TestFollowKeys(t *testing.T) {
	endpoints := zebutest.Start(t).EtcdEndpoints()
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer c.Close()
	put := func(key string) {
		_, err := c.Put(t.Context(), key, "")
		require.NoError(t, err)
	}
	m := open(t, treecopy.Options{}, "etcd://"+endpoints[0]+"/s", "etcd://"+endpoints[0]+"/d")
	stop, done := follow(t, m) // it waits for the first key
	put("/s//\xff/")
	put("/s-next") // it sorts between /s and /s/
	put("/unrelated")
	put("/s")
	stop()
	require.NoError(t, <-done)
	assert.EqualValues(t, 2, m.Progress().Created)
	assert.Zero(t, m.Progress().Failed)
	assert.Zero(t, m.Progress().Differences)

	addr, set := startSwitch(t, endpoints[0])
	_, done = follow(t, open(t, treecopy.Options{}, "etcd://"+addr+"/s",
		"etcd://"+endpoints[0]+"/d"))
	set(zebutest.Start(t).EtcdEndpoints()[0])
	assert.ErrorIs(t, <-done, treecopy.ErrWentBack)
}

func TestOverlapWithOtherName(t *testing.T) {
	c, addr := startServer(t)
	_, empty := startServer(t)
	_, twin := startServer(t) // its root has the same metadata
	createNodes(t, c, "/a=", "/a/b=")
	alias := strings.Replace(addr, "127.0.0.1", "localhost", 1)
	for _, o := range []treecopy.Options{{DryRun: true}, {}} {
		assert.ErrorContains(t, open(t, o, addr+"/a", alias+"/a/b/c").Copy(t.Context()), "overlap in")
		assert.NoError(t, open(t, o, empty, twin).Copy(t.Context()))
		if o.DryRun {
			assert.Equal(t, "/0000000001", enqueue(t, c, "/"), "a dry run creates no probe")
		}
	}
	assert.Equal(t, []string{"/0000000001=", "/a=", "/a/b="}, tree(t, c, "/"))
}

func TestOmissionsAreReported(t *testing.T) {
	c, src := startServer(t)
	_, dst := startServer(t)
	createNodes(t, c, "/s=", "/s/zookeeper=1", "/s/ids=", "/zookeeper/quota/s=", "/zookeeper/quota/s/x=")
	consume(t, c, "/s/ids", 1)
	p, _ := run(t, treecopy.Options{CounterSteps: -1}, src+"/s", dst, (*treecopy.Mirror).Copy)
	assert.EqualValues(t, 1, p.Failed, "/zookeeper")
	assert.True(t, p.Quotas)
	o := treecopy.Options{Exclude: []string{"zookeeper"}}
	_, found := run(t, o, src+"/s", dst, (*treecopy.Mirror).Compare)
	assert.Equal(t, []string{"counter /ids"}, found)
}

func TestStoppedFollowAdvancesCountersOfDeletedChildren(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s=", "/s/member= ephemeral")
	m := open(t, treecopy.Options{}, addr+"/s", addr+"/d")
	stop, done := follow(t, m)
	require.NoError(t, c.Delete(t.Context(), "/s/member", client.AnyVersion))
	stop()
	require.NoError(t, <-done)
	assert.Zero(t, m.Progress().Differences)
	assert.Equal(t, "/d/0000000001", enqueue(t, c, "/d/"))
}

// TestFollowKeepsCopyOfRestoredSource switches to a source that lacks the last change, but has
// already had newer ones.
func TestFollowKeepsCopyOfRestoredSource(t *testing.T) {
	a, src := startServer(t)
	old, restored := startServer(t)
	b, dst := startServer(t)
	createNodes(t, a, "/s=", "/s/lost=1")
	createNodes(t, old, "/s=", "/s/a=", "/s/b=", "/s/c=")
	addr, set := startSwitch(t, src)
	m := open(t, treecopy.Options{}, addr+"/s", dst+"/d")
	stop, done := follow(t, m)
	set(restored)
	wait.Until(t, "an exit or a deletion", func() bool { return len(done)+int(m.Progress().Deleted) > 0 })
	stop()
	assert.ErrorIs(t, <-done, treecopy.ErrWentBack)
	assert.Equal(t, []string{"/d/lost=1"}, tree(t, b, "/d"))
}

func TestFollowCopiesDeletionsAfterOutage(t *testing.T) {
	c, src := startServer(t)
	b, dst := startServer(t)
	createNodes(t, c, "/a=", "/b=")
	addr, set := startSwitch(t, src)
	m := open(t, treecopy.Options{}, addr, dst+"/d")
	stop, done := follow(t, m)
	set("")
	require.NoError(t, c.Delete(t.Context(), "/b", client.AnyVersion))
	set(src)
	wait.Until(t, "an exit or a deletion", func() bool { return len(done)+int(m.Progress().Deleted) > 0 })
	stop()
	require.NoError(t, <-done)
	assert.Equal(t, []string{"/d/a="}, tree(t, b, "/d"))
}

// startKeys starts a server, and returns its address and a function that writes to it. That puts
// each key of a list. It deletes those that begin with a minus, and compacts after "compact".
func startKeys(t *testing.T, history string) (addr string, write func(keys string)) {
	_, _, addr = gatewaytest.Serve(t, gatewaytest.Options{}, gateway.Options{})
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{addr}, Logger: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	write = func(keys string) {
		for key := range strings.FieldsSeq(keys) {
			key, value, _ := strings.Cut(key, "=")
			op := clientv3.OpPut(key, value)
			if key[0] == '-' {
				op = clientv3.OpDelete(key[1:])
			}
			r, err := c.Txn(t.Context()).Then(op).Commit()
			if err == nil && key == "compact" {
				_, err = c.Compact(t.Context(), r.Header.Revision)
			}
			require.NoError(t, err)
		}
	}
	write(history)
	return addr, write
}

func TestFollowDetectsRestoredKeys(t *testing.T) {
	for _, history := range []string{"/s/a x x x /s/a", "/s/a x x x compact"} {
		src, write := startKeys(t, "/s/a")
		restored, _ := startKeys(t, history+" x x")
		addr, set := startSwitch(t, src)
		m := open(t, treecopy.Options{}, "etcd://"+addr+"/s", "etcd://"+src+"/d")
		_, done := follow(t, m)
		write("/s/a")
		wait.Until(t, "the change", func() bool { return m.Progress().Changes > 0 })
		set(restored)
		wait.Until(t, history, func() bool { return len(done) > 0 })
		assert.ErrorIs(t, <-done, treecopy.ErrWentBack)
	}
}

func TestFollowKeysOfTwinClusters(t *testing.T) {
	const history = "/s/a /s/b /s/c /s/d"
	a, write := startKeys(t, history)
	b, _ := startKeys(t, history) // it has the same revision
	o := treecopy.Options{Delete: true}
	typo := open(t, o, "etcd://"+a+"/typo", "etcd://"+b+"/s")
	stop, done := start(t, typo)
	wait.Until(t, "an exit or a pass", func() bool { return len(done) > 0 || typo.Progress().Following })
	stop()
	require.ErrorIs(t, <-done, treecopy.ErrNoSource)
	require.Zero(t, typo.Progress().Deleted)

	m := open(t, o, "etcd://"+a+"/s", "etcd://"+b+"/s")
	stop, done = follow(t, m)
	assert.EqualValues(t, 4, m.Progress().Total)
	write("-/s/d compact")
	wait.Until(t, "the deletion", func() bool { return m.Progress().Deleted == 1 })
	stop()
	assert.NoError(t, <-done)
}

func TestStoppedFollowReportsMissedDeletion(t *testing.T) {
	c, src := startServer(t)
	createNodes(t, c, "/s=", "/s/a=")
	addr, set := startSwitch(t, src)
	o := treecopy.Options{Notify: func(text string) {
		if strings.HasPrefix(text, "stopping") {
			set("")
			assert.NoError(t, c.Delete(t.Context(), "/s/a", client.AnyVersion))
			set(src)
		}
	}}
	m := open(t, o, addr+"/s", src+"/d")
	stop, done := follow(t, m)
	stop()
	require.NoError(t, <-done)
	assert.EqualValues(t, 1, m.Progress().Differences)
}

func TestKeysWithLongNumbersAdvanceNoCounter(t *testing.T) {
	src, _ := startKeys(t, "/jobs/20270108104116")
	_, dst := startServer(t)
	p, warned := run(t, treecopy.Options{}, "etcd://"+src+"/jobs", dst+"/j-0108104116", (*treecopy.Mirror).Copy)
	assert.Empty(t, warned)
	assert.Zero(t, p.CountersAdvanced)
}

func TestCopyToCloneWithoutCreatePermission(t *testing.T) {
	a, src := startServer(t)
	b, dst := startServer(t)
	acl := []proto.ACL{{Perms: proto.PermRead | proto.PermWrite, ID: client.OpenACL()[0].ID}}
	for _, c := range []*client.Client{a, b} {
		_, err := c.SetACL(t.Context(), "/", acl, client.AnyVersion)
		require.NoError(t, err)
	}
	assert.NoError(t, open(t, treecopy.Options{}, src, dst).Copy(t.Context()))
	alias := strings.Replace(src, "127.0.0.1", "localhost", 1)
	assert.ErrorContains(t, open(t, treecopy.Options{}, src, alias).Copy(t.Context()), "overlap in")
}

func TestSourceThatOvertakesItsCloneIsNoOverlap(t *testing.T) {
	a, src := startServer(t)
	b, dst := startServer(t)
	write := func(c *client.Client, n int) {
		for range n {
			_, err := c.Set(t.Context(), "/zookeeper", nil, client.AnyVersion)
			assert.NoError(t, err)
		}
	}
	write(b, 5)
	var connections atomic.Int32
	proxy := tcpproxy.Start(t, func(ctx context.Context, c net.Conn) {
		if connections.Add(1) == 2 { // the session of the probe
			write(a, 10)
		}
		_ = tcpproxy.Forward(ctx, c, dst)
		c.Close()
	})
	assert.NoError(t, open(t, treecopy.Options{}, src, proxy.Addr()).Compare(t.Context()))
	assert.Greater(t, connections.Load(), int32(1))
}

func TestExcludeFolderKeys(t *testing.T) {
	src, _ := startKeys(t, "/g/ /g/r/ /g/r/1 /g/u/")
	c, dst := startServer(t)
	o := treecopy.Options{Exclude: []string{"/r//"}}
	p, _ := run(t, o, "etcd://"+src+"/g", dst+"/d", (*treecopy.Mirror).Copy)
	assert.EqualValues(t, 2, p.Unmappable)
	o.Exclude = []string{"**//"}
	for _, do := range []pass{(*treecopy.Mirror).Copy, (*treecopy.Mirror).Compare} {
		_, reported := run(t, o, "etcd://"+src+"/g", dst+"/d", do)
		assert.Empty(t, reported)
	}
	assert.Equal(t, []string{"/d/r=", "/d/r/1=", "/d/u="}, tree(t, c, "/d"))
	_, err := treecopy.Open(t.Context(), treecopy.Options{Source: treecopy.Location{Etcd: true}, Exclude: []string{"*/"}})
	assert.ErrorContains(t, err, `"*//"`)
}

func TestFollowCopiesOnlySelectedNodes(t *testing.T) {
	t.Parallel()
	a, src := startServer(t)
	b, dst := startServer(t)
	for _, c := range []struct{ root, change, copied string }{
		{"/", "/secret", "/d="},
		{"/zookeeper", "/other", "/d=new"},
	} {
		m := open(t, treecopy.Options{Exclude: []string{"secret"}}, src+c.root, dst+"/d")
		stop, done := follow(t, m)
		createNodes(t, a, c.change+"=")
		_, err := a.Set(t.Context(), "/zookeeper", []byte(c.copied[len("/d="):]), client.AnyVersion)
		require.NoError(t, err)
		stop()
		require.NoError(t, <-done)
		assert.Equal(t, []string{c.copied}, tree(t, b, "/"))
		assert.False(t, m.Progress().Quotas)
	}
}

func TestFollowKeepsRootOfDeletedSource(t *testing.T) {
	t.Parallel()
	c, addr := startServer(t)
	createNodes(t, c, "/s=", "/s/a=")
	stop, done := follow(t, open(t, treecopy.Options{}, addr+"/s", addr+"/d"))
	for _, path := range []string{"/d/a", "/s/a", "/s"} { // a client has deleted one copy already
		require.NoError(t, c.Delete(t.Context(), path, client.AnyVersion))
	}
	stop()
	assert.ErrorIs(t, <-done, treecopy.ErrNoSource)
	assert.Equal(t, []string{"/d="}, tree(t, c, "/"))
}

func TestStoppedDryRunDoesNotCompare(t *testing.T) {
	t.Parallel()
	c, addr := startServer(t)
	createNodes(t, c, "/s=")
	m := open(t, treecopy.Options{DryRun: true}, addr+"/s", addr+"/d")
	stop, done := follow(t, m)
	stop()
	require.NoError(t, <-done)
	assert.Zero(t, m.Progress().Differences)
}
