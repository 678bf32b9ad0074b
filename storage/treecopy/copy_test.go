package treecopy_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/server/servertest"
	"zebu/storage/treecopy"
	"zebu/test/harness/freeport"
	"zebu/test/harness/wait"
)

// startServer runs a zebu server until the end of the test. It returns a client and the server's
// address.
func startServer(t *testing.T) (*client.Client, string) {
	t.Helper()
	addr := servertest.Start(t)
	cl, err := client.New(client.Options{Servers: addr})
	require.NoError(t, err)
	t.Cleanup(func() { _ = cl.Close(context.Background()) })
	return cl, addr
}

// createNodes creates nodes from texts such as "path=data" or "path=data ephemeral".
func createNodes(t *testing.T, c *client.Client, nodes ...string) {
	t.Helper()
	for _, n := range nodes {
		mode := proto.Persistent
		n, ephemeral := strings.CutSuffix(n, " ephemeral")
		if ephemeral {
			mode = proto.Ephemeral
		}
		path, data, _ := strings.Cut(n, "=")
		_, _, err := c.Create(t.Context(), client.Create{Path: path, Data: []byte(data), ACL: client.OpenACL(), Mode: mode})
		require.NoError(t, err, path)
	}
}

// tree returns the nodes below a path in the format of createNodes. It ignores nodes that are
// deleted meanwhile.
func tree(t *testing.T, c *client.Client, path string) (found []string) {
	t.Helper()
	names, _, err := c.Children(t.Context(), path, false)
	if errors.Is(err, proto.ErrNoNode) {
		return nil
	}
	require.NoError(t, err, path)
	for _, name := range names {
		p := client.Join(path, name)
		if p == "/zookeeper" {
			continue
		}
		data, st, err := c.Get(t.Context(), p, false)
		if errors.Is(err, proto.ErrNoNode) {
			continue
		}
		require.NoError(t, err, p)
		n := p + "=" + string(data)
		if st.EphemeralOwner != 0 {
			n += " ephemeral"
		}
		found = append(append(found, n), tree(t, c, p)...)
	}
	return found
}

type pass func(*treecopy.Mirror, context.Context) error

// run runs one pass. It returns the progress, and the reported steps.
func run(t *testing.T, o treecopy.Options, src, dst string, do pass) (treecopy.Progress, []string) {
	t.Helper()
	var err, derr error
	o.Source, err = treecopy.ParseLocation(src)
	o.Destination, derr = treecopy.ParseLocation(dst)
	err = errors.Join(err, derr)
	require.NoError(t, err)
	if o.ACL == "" {
		o.ACL = treecopy.ACLCopy
	}
	var reported []string
	o.Report = func(s treecopy.Step) { reported = append(reported, s.What+" "+s.Path) }
	o.Warn = func(path string, err error) { reported = append(reported, fmt.Sprintf("failed %s: %v", path, err)) }
	m, err := treecopy.Open(t.Context(), o)
	require.NoError(t, err)
	defer m.Close()
	require.NoError(t, do(m, t.Context()))
	slices.Sort(reported)
	return m.Progress(), reported
}

func TestCopy(t *testing.T) {
	for _, c := range []struct {
		name           string
		o              treecopy.Options
		src, dst, want []string // nodes below /s and /d
		reported       string
		difference     string // what a comparison finds after the copy
	}{
		{"all", treecopy.Options{}, []string{"/a=1", "/a/b=2", "/c="}, nil, []string{"/a=1", "/a/b=2", "/c="}, "", ""},
		{"only differences, extra stays", treecopy.Options{}, []string{"/a=1", "/a/b=2"}, []string{"/a=0", "/x=9", "/x/y="},
			[]string{"/a=1", "/a/b=2", "/x=9", "/x/y="}, "", "extra /x,extra /x/y"},
		{"delete", treecopy.Options{Delete: true}, []string{"/a=1"}, []string{"/a=1", "/a/z=", "/x=9", "/x/y="}, []string{"/a=1"}, "", ""},
		{"delete spares ephemerals", treecopy.Options{Delete: true}, []string{"/a=1"}, []string{"/x=9", "/x/y=", "/x/e=5 ephemeral"},
			[]string{"/a=1", "/x=9", "/x/e=5 ephemeral"}, "", "extra /x"},
		{"delete spares what is excluded", treecopy.Options{Delete: true, Exclude: []string{"keep"}}, []string{"/a=1", "/keep=s"}, []string{"/x=9", "/x/keep=", "/keep=d", "/y="},
			[]string{"/a=1", "/keep=d", "/x=9", "/x/keep="}, "", ""},
		{"ephemerals are skipped", treecopy.Options{}, []string{"/a=1", "/a/e=2 ephemeral"}, nil, []string{"/a=1"}, "", ""},
		{"ephemerals are copied", treecopy.Options{Ephemerals: true}, []string{"/a=1", "/a/e=2 ephemeral"}, nil, []string{"/a=1", "/a/e=2"}, "", ""},
		{"an ephemeral node in the way", treecopy.Options{}, []string{"/a=1", "/b=2"}, []string{"/a=1 ephemeral"}, []string{"/a=1 ephemeral", "/b=2"},
			"failed /a: the destination has an ephemeral node with this name", "failed /a: the destination has an ephemeral node with this name"},
		{"an ephemeral node at both ends", treecopy.Options{Ephemerals: true}, []string{"/a=1 ephemeral"}, []string{"/a=0 ephemeral"}, []string{"/a=0 ephemeral"},
			"failed /a: the destination has an ephemeral node with this name", "failed /a: the destination has an ephemeral node with this name"},
		{"include, with what is above", treecopy.Options{Include: []string{"/a/b/c"}}, []string{"/a=1", "/a/b=2", "/a/b/c=3", "/a/b/c/d=4", "/a/x=5", "/y=6"}, nil,
			[]string{"/a=1", "/a/b=2", "/a/b/c=3", "/a/b/c/d=4"}, "", ""},
		{"include leaves alone what is above", treecopy.Options{Include: []string{"c"}, Delete: true}, []string{"/a=1", "/a/c=3"}, []string{"/a=0", "/z=1", "/z/c=1"},
			[]string{"/a=0", "/a/c=3", "/z=1"}, "", ""},
		{"exclude", treecopy.Options{Exclude: []string{"/a/b", "x*"}}, []string{"/a=1", "/a/b=2", "/a/b/c=3", "/a/c=4", "/a/c/xyz=5"}, nil, []string{"/a=1", "/a/c=4"}, "", ""},
		{"dry run", treecopy.Options{DryRun: true, Delete: true}, []string{"/a=1", "/a/b=2"}, []string{"/a=0", "/x=", "/x/y="}, []string{"/a=0", "/x=", "/x/y="},
			"create /a/b,delete /x,delete /x/y,set /a", "data /a,extra /x,extra /x/y,missing /a/b"},
	} {
		t.Run(c.name, func(t *testing.T) {
			at := func(root string, nodes []string) []string {
				list := []string{root + "="}
				for _, n := range nodes {
					list = append(list, root+n)
				}
				return list
			}
			a, src := startServer(t)
			b, dst := startServer(t)
			createNodes(t, a, at("/s", c.src)...)
			createNodes(t, b, at("/d", c.dst)...)
			if _, reported := run(t, c.o, src+"/s", dst+"/d", (*treecopy.Mirror).Copy); strings.Join(reported, ",") != c.reported {
				t.Errorf("reported %q, want %q", reported, c.reported)
			}
			got, want := tree(t, b, "/"), at("/d", c.want)
			assert.Equal(t, want, got, "copied")
			if got, want := tree(t, a, "/"), at("/s", c.src); !slices.Equal(got, want) {
				t.Errorf("the source has become\n%q, from\n%q", got, want)
			}
			o := c.o
			o.DryRun = false
			p, reported := run(t, o, src+"/s", dst+"/d", (*treecopy.Mirror).Compare)
			if strings.Join(reported, ",") != c.difference {
				t.Errorf("differences %q, want %q", reported, c.difference)
			}
			if found := int64(len(reported)) - p.Failed; p.Differences != found {
				t.Errorf("%d differences counted, %d reported", p.Differences, found)
			}
		})
	}
}

// TestCopyRoots copies whole trees, from and to the root. It must leave out the servers' own nodes.
func TestCopyRoots(t *testing.T) {
	a, src := startServer(t)
	b, dst := startServer(t)
	c, third := startServer(t)
	createNodes(t, a, "/a=1", "/a/b-0000000007=2", "/zoo=3")
	p, reported := run(t, treecopy.Options{Delete: true}, src, dst, (*treecopy.Mirror).Copy)
	got := tree(t, b, "/")
	assert.Equal(t, tree(t, a, "/"), got)
	assert.Len(t, got, 3)
	assert.EqualValues(t, 3, p.Created)
	assert.EqualValues(t, 1, p.Sequential)
	assert.Empty(t, reported)
	run(t, treecopy.Options{}, src, third+"/x/y", (*treecopy.Mirror).Copy)
	assert.Equal(t, []string{"/x=", "/x/y=", "/x/y/a=1", "/x/y/a/b-0000000007=2", "/x/y/zoo=3"},
		tree(t, c, "/"))
}

func TestOpenErrors(t *testing.T) {
	_, addr := startServer(t)
	other, err := treecopy.ParseLocation("localhost" + addr[strings.LastIndexByte(addr, ':'):])
	require.NoError(t, err)
	closed, err := freeport.Next()
	require.NoError(t, err)
	for name, c := range map[string]struct {
		src, dst string
		o        treecopy.Options
		option   bool
	}{
		"overlap":     {addr + "/a", addr + "/a/b", treecopy.Options{}, true},
		"pattern":     {addr + "/a", addr + "/b", treecopy.Options{Include: []string{"a["}}, true},
		"reserved":    {addr + "/a", addr + "/zookeeper/quota", treecopy.Options{}, true},
		"etcd's auth": {"etcd://" + addr + "/a", addr + "/b", treecopy.Options{SourceAuth: []treecopy.Auth{{Scheme: "digest", Credentials: "a:b"}}}, true},
		"identity":    {addr + "/a", addr + "/b", treecopy.Options{SourceAuth: []treecopy.Auth{{Scheme: "nonsense"}}}, false},
		"no server":   {addr + "/a", fmt.Sprintf("127.0.0.1:%d/b", closed), treecopy.Options{}, false},
	} {
		o := c.o
		o.Source, _ = treecopy.ParseLocation(c.src)
		o.Destination, _ = treecopy.ParseLocation(c.dst)
		m, err := treecopy.Open(t.Context(), o)
		var option *treecopy.OptionError
		assert.Error(t, err, name)
		assert.Equal(t, c.option, errors.As(err, &option), name)
		if err == nil {
			m.Close()
		}
	}
	o := treecopy.Options{Source: other, Destination: other, ACL: treecopy.ACLCopy}
	o.Source.Root, o.Destination.Root = "/none", "/b"
	m, err := treecopy.Open(t.Context(), o)
	require.NoError(t, err)
	defer m.Close()
	assert.ErrorIs(t, m.Copy(t.Context()), treecopy.ErrNoSource, "no source")
}

// TestFollowDeletes follows a tree with and without Options.Delete. Nodes that the source deletes
// must be deleted in both cases.
func TestFollowDeletes(t *testing.T) {
	for _, all := range []bool{false, true} {
		t.Run(fmt.Sprint(all), func(t *testing.T) {
			a, src := startServer(t)
			b, dst := startServer(t)
			createNodes(t, a, "/s=", "/s/a=1", "/s/a/b=2", "/s/c=3", "/s/e=4 ephemeral")
			createNodes(t, b, "/d=", "/d/x=8", "/d/c=", "/d/c/own=9")
			o := treecopy.Options{Delete: all, ACL: treecopy.ACLCopy, Patience: time.Minute}
			o.Source, _ = treecopy.ParseLocation(src + "/s")
			o.Destination, _ = treecopy.ParseLocation(dst + "/d")
			m, err := treecopy.Open(t.Context(), o)
			require.NoError(t, err)
			defer m.Close()
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { done <- m.Follow(ctx, 0) }()
			await := func(want ...string) {
				t.Helper()
				wait.NoError(t, "the copy", func() error {
					select {
					case err := <-done:
						t.Fatalf("Follow has ended: %v", err)
					default:
					}
					if got := tree(t, b, "/d"); !slices.Equal(got, want) {
						return fmt.Errorf("%q, want %q", got, want)
					}
					return nil
				})
			}
			if all {
				await("/d/a=1", "/d/a/b=2", "/d/c=3")
			} else {
				await("/d/a=1", "/d/a/b=2", "/d/c=3", "/d/c/own=9", "/d/x=8")
			}
			createNodes(t, b, "/d/c/late=10")
			for _, p := range []string{"/s/a/b", "/s/a", "/s/c", "/s/e"} {
				require.NoError(t, a.Delete(t.Context(), p, client.AnyVersion))
			}
			createNodes(t, a, "/s/a=again", "/s/a/deep=1", "/s/a/deep/er=2")
			if all {
				await("/d/a=again", "/d/a/deep=1", "/d/a/deep/er=2")
			} else {
				await("/d/a=again", "/d/a/deep=1", "/d/a/deep/er=2", "/d/c=3", "/d/c/late=10", "/d/c/own=9", "/d/x=8")
				wait.Until(t, "attempt to delete /d/c", func() bool { return m.Progress().Kept > 0 })
			}
			cancel()
			assert.NoError(t, <-done)
			assert.Equal(t, !all, m.Progress().Differences > 0, "/d/c is a difference")
			if p := m.Progress(); !p.Following || p.Failed > 0 || (!all && p.Kept != 1) {
				t.Errorf("got %+v, "+
					"want it following without failures, and 1 kept unless all are deleted", p)
			}
		})
	}
}

func TestFollowDryRun(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s=", "/d=")
	follow := func(m *treecopy.Mirror, ctx context.Context) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		done := make(chan error, 1)
		go func() { done <- m.Follow(ctx, 0) }()
		wait.Until(t, "first pass", func() bool { return m.Progress().Following })
		createNodes(t, c, "/s/a=1")
		wait.Until(t, "new node", func() bool { return m.Progress().Created > 0 })
		cancel()
		return <-done
	}
	_, steps := run(t, treecopy.Options{DryRun: true, Patience: time.Minute}, addr+"/s", addr+"/d", follow)
	got := tree(t, c, "/d")
	assert.Empty(t, got)
	assert.Contains(t, steps, "create /a")
}

func TestPreviewsCreateNoParents(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s=")
	run(t, treecopy.Options{DryRun: true}, addr+"/s", addr+"/dry/d", (*treecopy.Mirror).Copy)
	run(t, treecopy.Options{}, addr+"/s", addr+"/compared/d", (*treecopy.Mirror).Compare)
	_, err := treecopy.NewPlan(t.Context(), c, "/planned/d", treecopy.Tree{"/": {}}, treecopy.PlanOptions{})
	require.NoError(t, err)
	assert.Equal(t, []string{"/s="}, tree(t, c, "/"))
}
