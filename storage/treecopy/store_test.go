package treecopy

import (
	"cmp"
	"context"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"

	"zebu/proto"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/server/servertest"
)

func TestParseLocation(t *testing.T) {
	for s, want := range map[string]Location{
		"h":                          {Servers: []string{"h:2181"}, Root: "/"},
		"zk://h:1,g:2/a/b":           {Servers: []string{"h:1", "g:2"}, Root: "/a/b"},
		"zk://h/":                    {Servers: []string{"h:2181"}, Root: "/"},
		"zks://h:2281/a":             {Servers: []string{"h:2281"}, Root: "/a", TLS: &TLS{}},
		"etcd://h,g:1/app/":          {Etcd: true, Servers: []string{"h:2379", "g:1"}, Root: "/app"},
		"etcd://h":                   {Etcd: true, Servers: []string{"h:2379"}},
		"etcd://h/":                  {Etcd: true, Servers: []string{"h:2379"}},
		"etcd://h?prefix=app/x/":     {Etcd: true, Servers: []string{"h:2379"}, Root: "app/x"},
		"etcd://joe:a%40b@[::1]:1/x": {Etcd: true, Servers: []string{"[::1]:1"}, Root: "/x", User: "joe", Password: "a@b"},
		"etcds://h/x":                {Etcd: true, Servers: []string{"h:2379"}, Root: "/x", TLS: &TLS{}},
		"etcd://[::1]/x":             {Etcd: true, Servers: []string{"[::1]:2379"}, Root: "/x"},
	} {
		got, err := ParseLocation(s)
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v, %v, want %+v", s, got, err, want)
		}
		scheme, _, given := strings.Cut(s, "://")
		otherScheme := given && !strings.HasPrefix(got.String(), scheme+"://")
		if otherScheme || strings.Contains(got.String(), "joe") {
			t.Errorf("%s is shown as %v, want its own scheme and no user", s, got)
		}
	}
	for _, s := range []string{"", "http://h/a", "zk://", "etcd://", "etcds://", "etcd:///a", "etcd://h?x=y", "zk://h/a/", "h//a", "etcd://%zz@h"} {
		got, err := ParseLocation(s)
		assert.Error(t, err, "%q is parsed as %+v", s, got)
	}
}

func TestOverlaps(t *testing.T) {
	assert.True(t, Location{Etcd: true}.nests(Location{Etcd: true, Root: "app"}), "all keys")
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"h/a", "h/a", true}, {"h/a", "h/a/b", true}, {"h/", "h/x", true}, {"h/ab", "h/a", false}, {"g,h/a/b", "h/a", true}, {"g/a", "h/a", false},
		{"etcd://h:1/a", "h:1/a", false}, {"etcd://h/a", "etcd://h/a/b", true}, {"etcd://h/a", "etcd://h/b", false},
	} {
		a, err := ParseLocation(c.a)
		require.NoError(t, err)
		b, err := ParseLocation(c.b)
		require.NoError(t, err)
		if a.overlaps(b) != c.want || b.overlaps(a) != c.want {
			t.Errorf("%s and %s: not %v", c.a, c.b, c.want)
		}
	}
}

func TestRelative(t *testing.T) {
	for _, c := range []struct{ root, path, want string }{
		{"/", "/", "/"}, {"/", "/a", "/a"}, {"/a", "/a", "/"}, {"/a", "/a/b/c", "/b/c"}, {"/a", "/ab", ""}, {"/a", "/b", ""}, {"/a/b", "/a", ""},
	} {
		got, ok := relative(c.root, c.path)
		if ok != (c.want != "") || (ok && (got != c.want || join(c.root, got) != c.path)) {
			t.Errorf("%s below %s: %q %v, want %q", c.path, c.root, got, ok, c.want)
		}
	}
}

// TestIndex checks which paths appear when a key is added, and which disappear when it is removed.
func TestIndex(t *testing.T) {
	x := newIndex()
	for key, fresh := range map[string][]string{"/": {"/"}, "/a/b/c": {"/a", "/a/b", "/a/b/c"}, "/x/y": {"/x", "/x/y"}} {
		if got := x.add(key); !slices.Equal(got, fresh) {
			t.Errorf("%q added %q, want %q", key, got, fresh)
		}
	}
	for key, fresh := range map[string][]string{"/a/b/d": {"/a/b/d"}, "/x": {"/x"}} {
		if got := x.add(key); !slices.Equal(got, fresh) {
			t.Errorf("%q added %q, want %q", key, got, fresh)
		}
	}
	assert.Equal(t, 5, x.count())
	look := func(path string, key bool, children ...string) {
		t.Helper()
		k, c := x.lookup(path)
		if k != key || !slices.Equal(c, children) {
			t.Errorf("%s: %v %q, want %v %q", path, k, c, key, children)
		}
	}
	look("/", true, "a", "x")
	look("/a", false, "b")
	look("/a/b", false, "c", "d")
	look("/x", true, "y")
	look("/none/x", false)
	drop := func(path string, gone ...string) {
		t.Helper()
		if got := x.drop(path); !slices.Equal(got, gone) {
			t.Errorf("%s removed %q, want %q", path, got, gone)
		}
	}
	drop("/a/b/c", "/a/b/c")
	drop("/a/b/d", "/a/b/d", "/a/b", "/a")
	look("/a", false)
	drop("/x", "/x")
	look("/x", false, "y")
	drop("/x/y", "/x/y", "/x")
	drop("/none", "/none")
	drop("/", "/")
	look("/", false)
}

func TestEachKeyHasItsOwnPath(t *testing.T) {
	for _, key := range []string{"", "/", "//", "/a/", "a", "a/", "\x00", "/\x00", "/\x01a", "\x01/"} {
		assert.Equal(t, key, suffixOf(pathOf(key)))
		assert.NotContains(t, names(pathOf(key)), "")
	}
}

func TestParseLocationHidesPassword(t *testing.T) {
	for s, want := range map[string]string{
		"http://joe:qq@h/a":    "expected zk://",
		"etcd://joe:qq@h?x=y":  "expected ?prefix=",
		"etcds://joe:qq@qq@/a": "at least one server",
		"etcd://joe:%qq@h":     "percent-encoded",
		"etcd://joe:qq?qq@h":   "percent-encoded",
		"zk://joe:qq@h":        "connect string",
		"joe:qq@h/a":           "connect string",
	} {
		_, err := ParseLocation(s)
		if err == nil || strings.Contains(err.Error(), "qq") || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q and no password", s, err, want)
		}
	}
}

func TestUnresponsiveSourceCountsAsLag(t *testing.T) {
	q := newChangeQueue()
	_, lag, _ := q.backlog()
	assert.Zero(t, lag, "without Follow")
	assert.False(t, q.recordCheck(time.Now().Add(time.Hour), false))
	_, lag, _ = q.backlog()
	assert.Zero(t, lag)
	q.recordCheck(time.Now().Add(-time.Hour), false)
	_, lag, lost := q.backlog()
	assert.GreaterOrEqual(t, lag, time.Hour)
	assert.False(t, lost, "the check has not failed yet")
}

func TestCheckDoesNotWaitForRenewal(t *testing.T) {
	z := &zkStore{renewing: semaphore.NewWeighted(1)}
	require.True(t, z.renewing.TryAcquire(1))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	assert.ErrorIs(t, z.renew(ctx, nil), context.Canceled)
}

func TestLandmarkLeadsTo(t *testing.T) {
	// The node is the second child of its parent, whose first child has been deleted.
	above := proto.Stat{Czxid: 5, Pzxid: 10, Cversion: 3, NumChildren: 1}
	stat := proto.Stat{Czxid: 10, Mzxid: 20, Pzxid: 15, Version: 4, Cversion: 2, NumChildren: 2}
	for name, c := range map[string]struct {
		path string
		now  proto.Stat
		want bool
	}{
		"unchanged":        {"/a/b/c", stat, true},
		"older":            {"/a/b/c", proto.Stat{Czxid: 10, Mzxid: 19, Version: 4, Cversion: 4}, false},
		"fewer writes":     {"/a/b/c", proto.Stat{Czxid: 10, Mzxid: 30, Version: 3, Cversion: 4}, false},
		"fewer children":   {"/a/b/c", proto.Stat{Czxid: 10, Mzxid: 30, Version: 5, Cversion: 2}, false},
		"created again":    {"/a/b/c", proto.Stat{Czxid: 30, Mzxid: 30}, true},
		"its predecessor":  {"/a/b/c", proto.Stat{Czxid: 7, Mzxid: 30}, false},
		"deleted":          {"/a/b", proto.Stat{Czxid: 5, Pzxid: 30, Cversion: 4}, true},
		"never created":    {"/a/b", proto.Stat{Czxid: 5, Pzxid: 30, Cversion: 7, NumChildren: 5}, false},
		"a new parent":     {"/a/b", proto.Stat{Czxid: 30, Pzxid: 30}, true},
		"a deleted parent": {"/a", proto.Stat{Czxid: 1, Pzxid: 30}, true},
		// One transaction has created the parent and the node.
		"twin, deleted":       {"/a/b", proto.Stat{Czxid: 10, Pzxid: 30, Cversion: 2}, true},
		"twin, never created": {"/a/b", proto.Stat{Czxid: 10, Pzxid: 30, Cversion: 1, NumChildren: 1}, false},
	} {
		m := nodeMark{"/a/b/c", stat, &above}
		assert.Equal(t, c.want, m.leadsTo(&nodeMark{path: c.path, stat: c.now}), name)
	}
	root := nodeMark{path: "/", stat: proto.Stat{Pzxid: 30, Cversion: 1, NumChildren: 1}}
	assert.True(t, (&nodeMark{path: "/a", stat: stat}).leadsTo(&root), "the first deletion below /")
}

func TestLaterChangeDoesNotHideCheckedLandmark(t *testing.T) {
	var l landmarks[string]
	var seen []string
	verify := func(s *string) (*string, error) {
		seen = append(seen, *s)
		return s, nil
	}
	l.record(2, new("old"))
	l.record(1, new("older"))
	require.NoError(t, l.check(verify))
	for i, name := range []string{"a", "b", "c", "d"} {
		l.record(int64(3+i), &name)
	}
	require.NoError(t, l.check(verify))
	require.NoError(t, l.check(verify))
	assert.Equal(t, []string{"old", "old", "a", "b", "d", "d"}, seen)
}

func TestLandmarkFromDuringCheckIsKept(t *testing.T) {
	var l landmarks[int64]
	for i := range int64(maxLandmarks) {
		l.record(i, &i)
	}
	late := new(int64(maxLandmarks))
	require.NoError(t, l.check(func(mark *int64) (*int64, error) {
		if *mark == maxLandmarks-1 {
			l.record(*late, late)
		}
		return mark, nil
	}))
	assert.Contains(t, l.marks, late)
}

func TestLagIsAgeOfOldestChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := newChangeQueue()
		afterSecond := func(pending int, lag float64) {
			t.Helper()
			time.Sleep(time.Second)
			gotPending, gotLag, _ := q.backlog()
			assert.Equal(t, pending, gotPending)
			assert.Equal(t, lag, gotLag.Seconds())
		}
		q.add("/a")
		afterSecond(1, 1)
		q.take()
		afterSecond(1, 2)
		q.add("/b")
		afterSecond(2, 3)
		q.resync(time.Now().Add(-10 * time.Second))
		afterSecond(2, 11)
		q.take()
		afterSecond(1, 12)
		q.markCopied()
		afterSecond(0, 0)
	})
}

func TestOrderOfChanges(t *testing.T) {
	order := []change{{path: "/z"}, {path: "/z/a"}, {kind: remove, path: "/a/b"}, {kind: remove, path: "/a"}}
	for i, a := range order {
		for j, b := range order {
			assert.Equal(t, cmp.Compare(i, j), compareChanges(a, b), "%s and %s", a.path, b.path)
		}
	}
}

func TestPatternsAreCheckedBySource(t *testing.T) {
	t.Parallel()
	o := Options{Source: Location{Etcd: true}, Include: []string{"a["}}
	_, err := Open(t.Context(), o)
	assert.ErrorContains(t, err, `pattern "a["`)
	o = Options{Exclude: []string{"a/"}}
	o.Source = Location{Servers: []string{servertest.Start(t)}, Root: "/s"}
	o.Destination = Location{Servers: o.Source.Servers, Root: "/d"}
	m, err := Open(t.Context(), o)
	require.NoError(t, err, "only keys can end in a slash")
	m.Close()
}

func TestEachFailedRequestEndsCheckForOverlap(t *testing.T) {
	_, _, addr := gatewaytest.Serve(t, gatewaytest.Options{}, gateway.Options{})
	left := 0
	fail := grpc.WithChainUnaryInterceptor(func(
		ctx context.Context, method string, request, reply any, conn *grpc.ClientConn,
		send grpc.UnaryInvoker, o ...grpc.CallOption,
	) error {
		left--
		if left == 0 {
			return errInjected
		}
		return send(ctx, method, request, reply, conn, o...)
	})
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{addr}, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{fail}})
	require.NoError(t, err)
	e := &etcdStore{c: c}
	defer e.close()
	for n := range 6 { // the seventh revokes the lease
		left = n + 1
		_, err := e.sameCluster(t.Context(), e)
		assert.ErrorContains(t, err, "injected", "request %d", n+1)
	}
	same, err := e.sameCluster(t.Context(), e)
	require.NoError(t, err)
	assert.True(t, same)
	r, err := c.Leases(t.Context())
	require.NoError(t, err)
	assert.Empty(t, r.Leases)
}
