package treecopy_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/internal/client"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/storage/treecopy"
	"zebu/test/harness/wait"
	"zebu/zebutest"
	"zebu/znode"
)

var savedACL = append(client.OpenACL(),
	proto.ACL{Perms: proto.PermRead, ID: proto.ID{Scheme: "ip", ID: "10.0.0.1"}})

// savedTree returns a tree whose nodes have savedACL, and the data "old". owners has the nodes that
// are not persistent.
func savedTree(t *testing.T, owners map[string]proto.SessionID, paths ...string) *znode.Tree {
	l := znode.NewLoader(znode.Options{ExtendedTypes: true})
	require.NoError(t, l.AddACL(1, savedACL))
	for _, path := range append([]string{""}, paths...) {
		require.NoError(t, l.AddNode(path, []byte("old"), 1, &proto.StatPersisted{EphemeralOwner: owners[path]}))
	}
	tree, err := l.Finish(1)
	require.NoError(t, err)
	return tree
}

// restore restores path to the location to, and returns what was reported. If o has a Report, that
// is called too.
func restore(t *testing.T, o treecopy.Options, s treecopy.Saved, path, to string) string {
	t.Helper()
	var err error
	o.Destination, err = treecopy.ParseLocation(to)
	require.NoError(t, err)
	o.Source.Root = path
	var reported []string
	also := o.Report
	o.Report = func(s treecopy.Step) {
		reported = append(reported, s.What+" "+s.Path)
		if also != nil {
			also(s)
		}
	}
	o.Warn = func(path string, _ error) { reported = append(reported, "failed "+path) }
	m, err := treecopy.OpenRestore(t.Context(), o, s)
	require.NoError(t, err)
	defer m.Close()
	require.NoError(t, m.Copy(t.Context()))
	slices.Sort(reported)
	return strings.Join(reported, ",")
}

func TestRestoreZnodes(t *testing.T) {
	c, addr := startServer(t)
	s := treecopy.Saved{Tree: savedTree(t, map[string]proto.SessionID{"/p/a/e": 7},
		"/p", "/p/other", "/p/a", "/p/a/b", "/p/a/c", "/p/a/e", "/p/a/n0000000041")}
	step := func(o treecopy.Options, reported, nodes string) {
		t.Helper()
		assert.Equal(t, reported, restore(t, o, s, "/p/a", addr+"/p/a"), "reported")
		assert.Equal(t, nodes, strings.Join(tree(t, c, "/"), " "), "nodes")
	}
	step(
		treecopy.Options{DryRun: true},
		"counter /p/a,create /p,create /p/a,create /p/a/b,create /p/a/c,create /p/a/n0000000041",
		"",
	)
	const all = "/p=old /p/a=old /p/a/b=old /p/a/c=old /p/a/n0000000041=old"
	step(treecopy.Options{}, "", all)
	step(treecopy.Options{DryRun: true}, "", all)
	acl, _, err := c.ACL(t.Context(), "/p")
	require.NoError(t, err)
	assert.Equal(t, fmt.Sprint(savedACL), fmt.Sprint(acl), "the ACL of the parent")
	assert.Equal(t, acl, s.ACL("/p"))

	assert.Equal(t, "/p/a/n0000000042", enqueue(t, c, "/p/a/n"), "the next item")
	require.NoError(t, c.DeleteAll(t.Context(), []string{"/p/a/b", "/p/a/c"}))
	createNodes(t, c, "/p/a/c=new")
	step(treecopy.Options{}, "differs /p/a/c",
		"/p=old /p/a=old /p/a/b=old /p/a/c=new /p/a/n0000000041=old /p/a/n0000000042=")
	s.Overwrite = true
	step(treecopy.Options{}, "", all+" /p/a/n0000000042=")
	step(treecopy.Options{Delete: true}, "", all)
	step(treecopy.Options{DryRun: true}, "", all) // the ACL of c too

	_, err = treecopy.OpenRestore(t.Context(),
		treecopy.Options{Source: treecopy.Location{Root: "/x"}}, s)
	assert.ErrorIs(t, err, treecopy.ErrNoSource, "a path that was not saved")
}

func TestRestoreKeepsTypesOfNodes(t *testing.T) {
	server := zebutest.Start(t, "extendedTypesEnabled=true", "-Dznode.container.checkIntervalMs=20")
	c, err := client.New(client.Options{Servers: server.ConnectString()})
	require.NoError(t, err)
	defer c.Close(t.Context())
	owners := map[string]proto.SessionID{
		"/a/container": proto.ContainerOwner,
		"/a/ttl":       proto.TTLOwnerPrefix | 1,
	}
	nodes := savedTree(t, owners, "/a", "/a/container", "/a/container/x", "/a/ttl")
	s := treecopy.Saved{Tree: nodes}
	assert.Equal(t, "", restore(t, treecopy.Options{}, s, "/a", server.ConnectString()+"/b"),
		"reported")
	require.NoError(t, c.Delete(t.Context(), "/b/container/x", client.AnyVersion))
	wait.Until(t, "their removal", func() bool { return len(tree(t, c, "/b")) == 0 })
}

// TestRestoreLeavesConcurrentChanges creates a node after the restore has found it missing.
func TestRestoreLeavesConcurrentChanges(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/a=new")
	s := treecopy.Saved{Tree: savedTree(t, nil, "/a", "/a/b", "/a/c")}
	o := treecopy.Options{Report: func(treecopy.Step) { createNodes(t, c, "/a/b=new") }}
	assert.Equal(t, "differs /a,failed /a/b", restore(t, o, s, "/a", addr+"/a"), "reported")
	assert.Equal(t, "/a/b=new /a/c=old", strings.Join(tree(t, c, "/a"), " "), "nodes")
}

// savedKeys returns keys with the value "old". Those that end with "leased" have a lease.
func savedKeys(t *testing.T, keys ...string) *mvcc.Store {
	store, err := mvcc.Open(&mvcc.Memory{}, mvcc.Options{})
	require.NoError(t, err)
	requests := []mvcc.Message{&pb.LeaseGrantRequest{ID: 1, TTL: 100}}
	for _, key := range keys {
		put := &pb.PutRequest{Key: []byte(key), Value: []byte("old")}
		if strings.HasSuffix(key, "leased") {
			put.Lease = 1
		}
		requests = append(requests, put)
	}
	for _, r := range requests {
		record, err := mvcc.NewRecord(r).Encode()
		require.NoError(t, err)
		_, err = store.Apply(store.Applied()+1, record)
		require.NoError(t, err)
	}
	return store
}

func TestRestoreKeys(t *testing.T) {
	endpoints := zebutest.Start(t).EtcdEndpoints()
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer c.Close()
	put := func(key string, o ...clientv3.OpOption) {
		_, err := c.Put(t.Context(), key, "new", o...)
		require.NoError(t, err)
	}
	keys := func(prefix string) string {
		r, err := c.Get(t.Context(), prefix, clientv3.WithPrefix())
		require.NoError(t, err)
		var list []string
		for _, kv := range r.Kvs {
			list = append(list, fmt.Sprintf("%s=%s", kv.Key, kv.Value))
		}
		return strings.Join(list, " ")
	}
	to := "etcd://" + endpoints[0]
	s := treecopy.Saved{
		Keys: savedKeys(t, "/a", "/a//\xff", "/a/b", "/a/held", "/a/leased", "/apple"),
	}
	step := func(o treecopy.Options, reported, want string) {
		t.Helper()
		assert.Equal(t, reported, restore(t, o, s, "/a", to+"/a"), "reported")
		assert.Equal(t, want, keys("/"), "keys")
	}
	lease, err := c.Grant(t.Context(), 1000)
	require.NoError(t, err)
	put("/a/held", clientv3.WithLease(lease.ID))
	put("/a/b")
	put("/a/x")
	const differs = "differs /a/b,differs /a/held"
	step(treecopy.Options{DryRun: true}, "create /a,create /a//\xff,"+differs,
		"/a/b=new /a/held=new /a/x=new")
	concurrent := treecopy.Options{Report: func(s treecopy.Step) {
		if s.Path == "/a/b" {
			put("/a//\xff")
		}
	}}
	step(
		concurrent,
		differs+",failed /a//\xff",
		"/a=old /a//\xff=new /a/b=new /a/held=new /a/x=new",
	)
	s.Overwrite = true
	step(
		treecopy.Options{Delete: true},
		"differs /a/held",
		"/a=old /a//\xff=old /a/b=old /a/held=new",
	)

	var many []string
	for i := range 300 {
		many = append(many, fmt.Sprint("user:", i))
	}
	s.Keys = savedKeys(t, many...)
	assert.Equal(t, "", restore(t, treecopy.Options{}, s, "user*", to+"?prefix=copy*"), "reported")
	assert.Equal(t, len(many), strings.Count(keys("copy:"), "=old"), "keys were restored")
}
