package etcdtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/server/servertest"
	"zebu/storage/treecopy"
	"zebu/test/harness/wait"
)

// startEtcd runs an etcd server until the end of the test. It returns a client and the server's
// address.
func startEtcd(t *testing.T) (*clientv3.Client, string) {
	t.Helper()
	addr := serveEtcd(t, embed.NewConfig(), "http")
	return etcdClient(t, clientv3.Config{Endpoints: []string{addr}}), addr
}

// serveEtcd runs an etcd server with the given configuration. It uses TLS if the scheme is https.
func serveEtcd(t *testing.T, c *embed.Config, scheme string) string {
	t.Helper()
	c.Dir = t.TempDir()
	c.LogLevel = "error"
	c.LogOutputs = []string{"/dev/null"}
	c.UnsafeNoFsync = true
	clients, peers := url.URL{Scheme: scheme, Host: "127.0.0.1:0"}, url.URL{Scheme: "http", Host: "127.0.0.1:0"}
	c.ListenClientUrls, c.ListenPeerUrls = []url.URL{clients}, []url.URL{peers}
	c.AdvertiseClientUrls, c.AdvertisePeerUrls = []url.URL{clients}, []url.URL{peers}
	c.InitialCluster = c.InitialClusterFromName(c.Name)
	e, err := embed.StartEtcd(c)
	require.NoError(t, err)
	t.Cleanup(e.Close)
	select {
	case <-e.Server.ReadyNotify():
	case <-time.After(time.Minute):
		t.Fatal("etcd does not start")
	}
	return e.Clients[0].Addr().String()
}

func etcdClient(t *testing.T, c clientv3.Config) *clientv3.Client {
	t.Helper()
	c.DialTimeout, c.Logger = 10*time.Second, zap.NewNop()
	cl, err := clientv3.New(c)
	require.NoError(t, err)
	t.Cleanup(func() { cl.Close() })
	return cl
}

// startZebu runs a zebu server until the end of the test. It returns a client and the server's
// address.
func startZebu(t *testing.T) (*client.Client, string) {
	t.Helper()
	addr := servertest.Start(t)
	cl, err := client.New(client.Options{Servers: addr})
	require.NoError(t, err)
	go func() {
		for range cl.Events() {
		}
	}()
	t.Cleanup(func() { _ = cl.Close(context.Background()) })
	return cl, addr
}

// options returns the options for a copy between two addresses.
func options(t *testing.T, src, dst string) treecopy.Options {
	t.Helper()
	s, err := treecopy.ParseLocation(src)
	require.NoError(t, err)
	d, err := treecopy.ParseLocation(dst)
	require.NoError(t, err)
	return treecopy.Options{Source: s, Destination: d, ACL: treecopy.ACLCopy, Patience: time.Minute}
}

// run copies or compares. It returns the progress and the reported steps.
func run(t *testing.T, o treecopy.Options, compare bool) (treecopy.Progress, []string) {
	t.Helper()
	var steps []string
	o.Report = func(s treecopy.Step) { steps = append(steps, s.What+" "+s.Path) }
	o.Warn = func(path string, err error) { steps = append(steps, fmt.Sprintf("failed %s: %v", path, err)) }
	m, err := treecopy.Open(t.Context(), o)
	require.NoError(t, err)
	defer m.Close()
	work := m.Copy
	if compare {
		work = m.Compare
	}
	require.NoError(t, work(t.Context()))
	slices.Sort(steps)
	return m.Progress(), steps
}

// keys returns all keys with a prefix, without the prefix, and their values.
func keys(t *testing.T, c *clientv3.Client, prefix string) map[string]string {
	t.Helper()
	r, err := c.Get(t.Context(), prefix, clientv3.WithPrefix())
	require.NoError(t, err)
	found := map[string]string{}
	for _, kv := range r.Kvs {
		found[strings.TrimPrefix(string(kv.Key), prefix)] = string(kv.Value)
	}
	return found
}

// nodes returns the data of a node and of all nodes below it, by relative path. The path of the
// node itself is "". It leaves out the server's own nodes.
func nodes(t *testing.T, c *client.Client, path string) map[string]string {
	t.Helper()
	found := map[string]string{}
	var walk func(p string)
	walk = func(p string) {
		if p == "/zookeeper" {
			return
		}
		data, _, err := c.Get(t.Context(), p, false)
		names, _, cerr := c.Children(t.Context(), p, false)
		if errors.Is(err, proto.ErrNoNode) || errors.Is(cerr, proto.ErrNoNode) {
			return
		}
		err = errors.Join(err, cerr)
		require.NoError(t, err)
		found[strings.TrimPrefix(p, path)] = string(data)
		for _, name := range names {
			walk(client.Join(p, name))
		}
	}
	walk(path)
	return found
}

func create(t *testing.T, c *client.Client, path, data string, mode proto.CreateMode) {
	t.Helper()
	_, _, err := c.Create(t.Context(), client.Create{Path: path, Data: []byte(data), ACL: client.OpenACL(), Mode: mode})
	require.NoError(t, err)
}

// TestRoundTrip copies a tree to etcd, and from there to another path. The result must be equal,
// except for the ACLs.
func TestRoundTrip(t *testing.T) {
	e, etcd := startEtcd(t)
	z, zebu := startZebu(t)
	create(t, z, "/tree", "root", proto.Persistent)
	want := map[string]string{"": "root"}
	for i := range 3000 {
		p := fmt.Sprintf("/d%d", i%30)
		if i >= 30 {
			p += fmt.Sprintf("/n %d-ü", i)
		}
		want[p] = strings.Repeat("x", i%300)
		create(t, z, "/tree"+p, want[p], proto.Persistent)
	}
	create(t, z, "/tree/eph", "x", proto.Ephemeral)
	_, err := e.Put(t.Context(), "/appendix", "not below /app")
	require.NoError(t, err)
	p, bad := run(t, options(t, zebu+"/tree", "etcd://"+etcd+"/app"), false)
	assert.Equal(t, int64(len(want)), p.Created)
	assert.EqualValues(t, 1, p.Ephemerals)
	assert.Empty(t, bad)
	got := keys(t, e, "/app")
	delete(got, "endix")
	if !maps.Equal(got, want) {
		t.Fatalf("etcd has %d keys, want %d", len(got), len(want))
	}
	p, bad = run(t, options(t, "etcd://"+etcd+"/app", zebu+"/back/there"), false)
	assert.Equal(t, int64(len(want)), p.Created)
	assert.Empty(t, bad)
	require.Equal(t, want, nodes(t, z, "/back/there"), "nodes are back")
	p, bad = run(t, options(t, zebu+"/tree", "etcd://"+etcd+"/app"), false)
	assert.Zero(t, p.Created+p.Updated, "again")
	assert.Empty(t, bad, "again")
	for _, key := range []string{"/app/d1", "/app/d2/only/here"} {
		_, err := e.Put(t.Context(), key, "other")
		require.NoError(t, err)
	}
	_, err = e.Delete(t.Context(), "/app/d3")
	require.NoError(t, err)
	o := options(t, zebu+"/tree", "etcd://"+etcd+"/app")
	_, found := run(t, o, true)
	assert.Equal(t, []string{"data /d1", "extra /d2/only/here", "missing /d3"}, found,
		"differences")
	o.Delete = true
	run(t, o, false)
	p, found = run(t, o, true)
	assert.Zero(t, p.Differences, "differences after a copy: %q", found)
}

// TestForeignKeys copies etcd keys that do not come from a ZooKeeper tree.
func TestForeignKeys(t *testing.T) {
	e, etcd := startEtcd(t)
	z, zebu := startZebu(t)
	lease, err := e.Grant(t.Context(), 3600)
	require.NoError(t, err)
	for _, key := range []string{"svc/a/b/c", "svc/a-b", "svc/a/", "svc//x", "svc", "svcs/no", "sv"} {
		_, err := e.Put(t.Context(), key, key)
		require.NoError(t, err)
	}
	_, err = e.Put(t.Context(), "svc/leased", "l", clientv3.WithLease(lease.ID))
	require.NoError(t, err)
	p, bad := run(t, options(t, "etcd://"+etcd+"?prefix=svc", zebu+"/svc"), false)
	want := map[string]string{"": "svc", "/a": "", "/a/b": "", "/a/b/c": "svc/a/b/c", "/a-b": "svc/a-b"}
	got := nodes(t, z, "/svc")
	assert.Equal(t, want, got)
	assert.EqualValues(t, 2, p.Unmappable)
	assert.EqualValues(t, 1, p.Ephemerals)
	assert.Len(t, bad, 2)
	p, found := run(t, options(t, "etcd://"+etcd+"?prefix=svc", zebu+"/svc"), true)
	assert.Zero(t, p.Differences, "differences: %q", found)
	// A copy from etcd to etcd copies only keys. It does not create keys for parents.
	run(t, options(t, "etcd://"+etcd+"?prefix=svc", "etcd://"+etcd+"/other"), false)
	if got, want := keys(t, e, "/other"), (map[string]string{"": "svc", "/a/b/c": "svc/a/b/c", "/a-b": "svc/a-b", "/a/": "svc/a/", "//x": "svc//x"}); !maps.Equal(got, want) {
		t.Errorf("etcd to etcd: %q, want %q", got, want)
	}
}

// TestFollow follows changes from etcd to zebu, and from there to another etcd prefix.
func TestFollow(t *testing.T) {
	e, etcd := startEtcd(t)
	z, zebu := startZebu(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := e.Put(ctx, "/a", "root")
	require.NoError(t, err)
	var running sync.WaitGroup
	first := make(chan struct{})
	for i, ends := range [][2]string{{"etcd://" + etcd + "/a", zebu + "/b"}, {zebu + "/b", "etcd://" + etcd + "/c"}} {
		if i == 1 {
			create(t, z, "/b", "", proto.Persistent)
			close(first)
		}
		m, err := treecopy.Open(ctx, options(t, ends[0], ends[1]))
		require.NoError(t, err)
		running.Go(func() {
			defer m.Close()
			<-first
			if err := m.Follow(ctx, 0); err != nil && ctx.Err() == nil {
				t.Errorf("%v: Follow ended before it was canceled: %v", ends, err)
			}
		})
	}
	random := rand.New(rand.NewPCG(1, 1))
	for range 20 {
		for range 50 {
			key := fmt.Sprintf("/a/k%d", random.IntN(20))
			if random.IntN(2) == 0 {
				key += fmt.Sprintf("/x/k%d", random.IntN(20))
			}
			var err error
			if random.IntN(3) == 0 {
				_, err = e.Delete(ctx, key)
			} else {
				_, err = e.Put(ctx, key, fmt.Sprint(random.Int()))
			}
			require.NoError(t, err)
		}
		want := keys(t, e, "/a")
		for key := range maps.Clone(want) { // zebu also has the parents of the keys
			for i := strings.LastIndexByte(key, '/'); i > 0; i = strings.LastIndexByte(key[:i], '/') {
				if _, ok := want[key[:i]]; !ok {
					want[key[:i]] = ""
				}
			}
		}
		wait.NoError(t, "both copies", func() error {
			// If a key is deleted but has keys below it, the node must remain, without data.
			inZebu, inEtcd := nodes(t, z, "/b"), keys(t, e, "/c")
			if !maps.Equal(want, inZebu) || !maps.Equal(want, inEtcd) {
				return fmt.Errorf("want %q\nzebu %q\netcd %q", want, inZebu, inEtcd)
			}
			return nil
		})
	}
	cancel()
	running.Wait()
}
