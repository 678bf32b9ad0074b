package treecopy_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/storage/treecopy"
)

var planLocalReader = []proto.ACL{
	{Perms: proto.PermRead, ID: proto.ID{Scheme: "ip", ID: "127.0.0.1"}},
}

func planIgnoreStep(treecopy.Step) error { return nil }

func TestReadKeepsOnlyCountersThatTheChildrenDoNotShow(t *testing.T) {
	c, _ := startServer(t)
	createNodes(t, c, "/s", "/s/e ephemeral", "/s/dense", "/s/dense/0000000000", "/s/gap", "/s/gap/a")
	consume(t, c, "/s/gap", 1)
	createNodes(t, c, "/s/id", "/s/id/0000000004", "/s/id/a", "/s/id/b", "/s/id/c")
	nodes, err := treecopy.Read(t.Context(), c, "/s", treecopy.ReadOptions{Ephemerals: true})
	require.NoError(t, err)
	for path, want := range map[string]int32{"/": 0, "/dense": 0, "/gap": 2, "/id": 4} {
		assert.Equal(t, want, nodes[path].Counter, path)
	}
	assert.True(t, nodes["/e"].Ephemeral)
}

// planTappedConn shows each request to tap before it sends it.
type planTappedConn struct {
	net.Conn
	tap func([]byte)
}

func (c planTappedConn) Write(b []byte) (int, error) {
	c.tap(b)
	return c.Conn.Write(b)
}

func TestReadOmitsNodeThatIsDeletedMeanwhile(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s", "/s/a", "/s/gone")
	remove := sync.OnceFunc(func() {
		assert.NoError(t, c.Delete(t.Context(), "/s/gone", client.AnyVersion))
	})
	tap := func(request []byte) {
		if bytes.Contains(request, []byte("/s/gone")) {
			remove()
		}
	}
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return planTappedConn{conn, tap}, err
	}
	reader, err := client.New(client.Options{Servers: addr, Dial: dial})
	require.NoError(t, err)
	defer reader.Close(t.Context())
	nodes, err := treecopy.Read(t.Context(), reader, "/s", treecopy.ReadOptions{})
	require.NoError(t, err)
	assert.Contains(t, nodes, "/a")
	assert.NotContains(t, nodes, "/gone")
}

func TestStepsOfImportAndDiff(t *testing.T) {
	c, _ := startServer(t)
	withUser := func(acl []proto.ACL, id string) []proto.ACL {
		return append(acl, proto.ACL{Perms: proto.PermAll, ID: proto.ID{Scheme: "digest", ID: id}})
	}
	createNodes(t, c, "/d", "/d/e ephemeral", "/d/a", "/hidden")
	setACL(t, c, "/d/a", withUser(client.OpenACL(), "ann:hash"))
	setACL(t, c, "/hidden", withUser(anyoneMay(proto.PermRead), "ann:hash"))
	same, masked := []byte{}, withUser(client.OpenACL(), "ann:x")
	const isTaken = "/d/e: the destination has an ephemeral node with this name"
	for name, s := range map[string]struct {
		root    string
		tree    treecopy.Tree
		compare bool
		want    string // the steps, or the error
	}{
		"both ephemeral":   {"/d", treecopy.Tree{"/e": {Data: same, Ephemeral: true}}, false, ""},
		"ephemeral node":   {"/d", treecopy.Tree{"/e": {Data: same}}, false, isTaken},
		"ephemeral parent": {"/d", treecopy.Tree{"/e/x": {}}, false, isTaken},
		"null":             {"/d", treecopy.Tree{"/a": {}}, false, "set /a"},
		"no ACL":           {"/d", treecopy.Tree{"/a": {Data: same}}, false, ""},
		"fewer readers":    {"/d", treecopy.Tree{"/a": {Data: same, ACL: planLocalReader}}, false, "acl /a"},
		"masked ACL":       {"/d", treecopy.Tree{"/a": {Data: same, ACL: masked}}, false, ""},
		"no nodes":         {"/d", treecopy.Tree{}, false, ""},

		"diff of masked ACL":    {"/d", treecopy.Tree{"/a": {Data: same, ACL: masked}}, true, "acl /a"},
		"diff of nothing":       {"/none", treecopy.Tree{}, true, ""},
		"diff below masked ACL": {"/hidden", treecopy.Tree{"/a/b": {}}, true, "create /a,create /a/b"},
	} {
		p, err := treecopy.NewPlan(t.Context(), c, s.root, s.tree, treecopy.PlanOptions{Compare: s.compare})
		if err != nil {
			assert.EqualError(t, err, s.want, name)
			continue
		}
		var steps []string
		for _, step := range p.Steps() {
			steps = append(steps, step.What+" "+step.Path)
		}
		assert.Equal(t, s.want, strings.Join(steps, ","), name)
	}
}

func TestImportTellsSequenceNumbersFromOthers(t *testing.T) {
	c, _ := startServer(t)
	createNodes(t, c, "/p")
	for _, s := range []struct {
		root  string
		tree  treecopy.Tree
		steps int
	}{
		{"/p/n0000000300", treecopy.Tree{"/": {}}, 300},
		{"/p/n0000150000", treecopy.Tree{"/": {Counter: 200_000}}, 200_000}, // none for /p
		{"/p/q", treecopy.Tree{"/": {Counter: 1}, "/0900000000": {}}, 0},
		{"/p/q", treecopy.Tree{"/host20000100004": {}}, 100_004},
		{"/p/q", treecopy.Tree{"/host1010000100004": {}}, 100_004},
		{"/p/q", treecopy.Tree{"/host9990000100004": {}}, 100_004},
		{"/p/q", treecopy.Tree{"/host:218100000100004": {}}, 100_004},
		{"/p/q", treecopy.Tree{"/host7": {}, "/host70000100004": {}}, 100_003},
		{"/p/q", treecopy.Tree{"/790900000000": {}, "/800000200000": {}}, 0},
	} {
		o := treecopy.PlanOptions{DryRun: true, CounterSteps: 1} // so the error has the number
		p, err := treecopy.NewPlan(t.Context(), c, s.root, s.tree, o)
		require.NoError(t, err)
		require.NoError(t, p.Apply(t.Context(), planIgnoreStep))
		err = p.AdvanceCounters(t.Context())
		assert.EqualValues(t, min(s.steps, 1), p.Progress().CountersBehind, s)
		if s.steps > 0 {
			assert.ErrorContains(t, err, fmt.Sprintf("needs %d steps", s.steps), s)
		}
	}
}

func TestImportFailsWithoutItsSession(t *testing.T) {
	c, _ := startServer(t)
	nodes := treecopy.Tree{"/": {Counter: 5}}
	p, err := treecopy.NewPlan(t.Context(), c, "/d", nodes, treecopy.PlanOptions{})
	require.NoError(t, err)
	require.NoError(t, p.Apply(t.Context(), planIgnoreStep))
	require.NoError(t, c.Close(t.Context()))
	assert.ErrorIs(t, p.AdvanceCounters(t.Context()), client.ErrClosed)
	_, err = treecopy.NewPlan(t.Context(), c, "/d", nodes, treecopy.PlanOptions{})
	assert.ErrorIs(t, err, client.ErrClosed)
}

func TestImportAcceptsThatAClientHasDeletedANode(t *testing.T) {
	c, _ := startServer(t)
	createNodes(t, c, "/d", "/d/x", "/d/y")
	p, err := treecopy.NewPlan(t.Context(), c, "/d", treecopy.Tree{}, treecopy.PlanOptions{Delete: true})
	require.NoError(t, err)
	require.NoError(t, c.Delete(t.Context(), "/d/y", client.AnyVersion))
	assert.NoError(t, p.Apply(t.Context(), planIgnoreStep))
	assert.Empty(t, tree(t, c, "/d"))
}

func TestStoppedImportLeavesNoTemporaryACL(t *testing.T) {
	c, _ := startServer(t)
	require.NoError(t, c.AddAuth(t.Context(), "digest", []byte("joe:pw")))
	secret := treecopy.Node{Data: []byte("secret"), ACL: planLocalReader}
	nodes := treecopy.Tree{"/a": secret, "/b": {Data: []byte("new")}, "/c": secret}
	recreate := func(path string) {
		require.NoError(t, c.Delete(t.Context(), path, client.AnyVersion))
		createNodes(t, c, path)
	}
	set := func(path string) {
		_, err := c.Set(t.Context(), path, nil, client.AnyVersion)
		require.NoError(t, err)
	}
	share := func(path string) { setACL(t, c, path, savedACL) }
	for root, s := range map[string]struct {
		change func(path string) // what a client does after the comparison
		path   string
		data   string // of /a, in the end
		acl    []proto.ACL
	}{
		"/recreated":   {recreate, "/a", "", client.OpenACL()},
		"/shared":      {share, "/a", "", savedACL},
		"/next-is-set": {set, "/b", "secret", planLocalReader},
		"/next-is-new": {recreate, "/b", "secret", planLocalReader},
	} {
		createNodes(t, c, root, root+"/a", root+"/b", root+"/c")
		p, err := treecopy.NewPlan(t.Context(), c, root, nodes, treecopy.PlanOptions{})
		require.NoError(t, err)
		s.change(root + s.path)
		assert.ErrorIs(t, p.Apply(t.Context(), planIgnoreStep), treecopy.ErrChanged, root)
		assert.Equal(t, []string{root + "/a=" + s.data, root + "/b=", root + "/c="}, tree(t, c, root))
		assert.Equal(t, s.acl, aclOf(t, c, root+"/a"), root)
		assert.Equal(t, client.OpenACL(), aclOf(t, c, root+"/c"), root)
	}
}
