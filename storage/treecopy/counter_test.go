package treecopy_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/storage/treecopy"
	"zebu/test/harness/wait"
	"zebu/znode"
)

// enqueue creates a sequential node and returns its path.
func enqueue(t *testing.T, c *client.Client, prefix string) string {
	t.Helper()
	n := client.Create{Path: prefix, ACL: client.OpenACL(), Mode: proto.PersistentSequential}
	path, _, err := c.Create(t.Context(), n)
	require.NoError(t, err)
	return path
}

// consume advances the counter of a queue by n, in one transaction.
func consume(t *testing.T, c *client.Client, queue string, n int) {
	t.Helper()
	require.NoError(t, c.Multi(t.Context(), slices.Repeat([]client.Op{
		{Op: proto.OpCreate, Path: queue + "/x", ACL: client.OpenACL()},
		{Op: proto.OpDelete, Path: queue + "/x", Version: client.AnyVersion},
	}, n)))
}

func TestCopyAdvancesCounters(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s", "/s/q", "/s/dense", "/s/times", "/s/times/at-1700000000")
	consume(t, c, "/s/q", 1234)
	enqueue(t, c, "/s/q/host7") // the name has eleven digits
	enqueue(t, c, "/s/dense/n")
	copyTo := func(o treecopy.Options, dst string) (treecopy.Progress, string) {
		p, reported := run(t, o, addr+"/s", addr+dst, (*treecopy.Mirror).Copy)
		return p, strings.Join(reported, ",")
	}

	_, steps := copyTo(treecopy.Options{DryRun: true}, "/d")
	assert.Regexp(t, "^counter /q,create /,", steps, "dry run")
	p, warned := copyTo(treecopy.Options{CounterSteps: 1000}, "/d")
	assert.EqualValues(t, 1, p.CountersBehind)
	assert.Zero(t, p.Failed)
	assert.Contains(t, warned, "needs 1234 steps")
	for _, want := range []int64{1, 0} { // the first run repairs the copy above
		if p, warned := copyTo(treecopy.Options{}, "/d"); p.CountersAdvanced != want ||
			warned != "" {
			t.Errorf("%+v, %s; want %d counters", p, warned, want)
		}
	}
	got := tree(t, c, "/d/q")
	assert.Len(t, got, 1)
	for _, want := range []string{"/d/q/0000001235", "/d/dense/0000000001", "/d/times/0000000001"} {
		if got := enqueue(t, c, want[:len(want)-10]); got != want {
			t.Errorf("created %s, want %s", got, want)
		}
	}
}

func TestSequentialCountsNamesWithTenDigits(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s", "/s/n0000000001", "/s/at-9999999999", "/s/at-1791000000000")
	createNodes(t, c, "/s/00000000000000000002")
	p, _ := run(t, treecopy.Options{}, addr+"/s", addr+"/d", (*treecopy.Mirror).Copy)
	assert.EqualValues(t, 2, p.Sequential, "nodes look sequential")
}

func TestFollowAdvancesCounters(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s")
	run(
		t,
		treecopy.Options{},
		addr+"/s",
		addr+"/d",
		func(m *treecopy.Mirror, ctx context.Context) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			done := make(chan error, 1)
			go func() { done <- m.Follow(ctx, 0) }()
			wait.Until(t, "the first pass", func() bool { return m.Progress().Following })
			consume(t, c, "/s", 20)
			enqueue(t, c, "/s/n")
			wait.Until(t, "the counter", func() bool { return m.Progress().CountersAdvanced > 0 })
			cancel()
			return <-done
		},
	)
	got := enqueue(t, c, "/d/n")
	assert.Equal(t, "/d/n0000000021", got)
}

func TestCopyKeepsNumbersOfDeletedChildren(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s", "/s/ids", "/s/lock", "/s/q")
	consume(t, c, "/s/ids", 50)
	lock := client.Create{Path: "/s/lock/n", ACL: client.OpenACL(), Mode: proto.EphemeralSequential}
	_, _, err := c.Create(t.Context(), lock)
	require.NoError(t, err)
	consume(t, c, "/s/q", 5)
	enqueue(t, c, "/s/q/")
	consume(t, c, "/s/q", 200) // above the limit, unlike the name

	p, _ := run(t, treecopy.Options{CounterSteps: 100}, addr+"/s", addr+"/d",
		(*treecopy.Mirror).Copy)
	assert.EqualValues(t, 1, p.CountersBehind, "counters are behind")
	for _, want := range []string{"/d/ids/0000000050", "/d/lock/0000000001", "/d/q/0000000006"} {
		assert.Equal(t, want, enqueue(t, c, want[:len(want)-10]), "the next child")
	}
}

func TestDeletedChildrenShareTheLimitOfACopy(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s", "/s/a", "/s/b")
	consume(t, c, "/s/a", 60)
	consume(t, c, "/s/b", 60)
	for pass, want := range []int64{1, 0} {
		p, _ := run(t, treecopy.Options{CounterSteps: 100}, addr+"/s", addr+"/d",
			(*treecopy.Mirror).Copy)
		assert.Equal(t, want, p.CountersBehind, "copy %d: counters are behind", pass+1)
	}
}

func TestRestoreKeepsCounters(t *testing.T) {
	l := znode.NewLoader(znode.Options{})
	require.NoError(t, l.AddACL(1, savedACL))
	for _, path := range []string{"", "/p", "/p/a", "/p/a/ids", "/p/a/more"} {
		require.NoError(t, l.AddNode(path, nil, 1, &proto.StatPersisted{Cversion: 50}))
	}
	saved, err := l.Finish(1)
	require.NoError(t, err)
	c, addr := startServer(t)
	createNodes(t, c, "/old", "/old/ids", "/old/more")
	consume(t, c, "/old/more", 70)
	for _, to := range []string{"/p/a", "/old"} {
		restore(t, treecopy.Options{}, treecopy.Saved{Tree: saved}, "/p/a", addr+to)
	}
	for _, parent := range []string{"/p/", "/p/a/", "/p/a/ids/", "/old/", "/old/ids/"} {
		assert.Equal(t, parent+"0000000050", enqueue(t, c, parent), "the next child")
	}
	assert.Equal(t, "/old/more/0000000070", enqueue(t, c, "/old/more/"), "a counter that was ahead")
}

func TestParentsOfIncludedNodesKeepCounters(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s", "/s/drained", "/s/other", "/d", "/d/drained")
	consume(t, c, "/s/drained", 5)
	consume(t, c, "/s/other", 5)
	do := func(pattern string, dryRun bool, p pass) []string {
		o := treecopy.Options{Include: []string{pattern}, DryRun: dryRun}
		_, steps := run(t, o, addr+"/s", addr+"/d", p)
		return steps
	}
	assert.Empty(t, do("*.cfg", false, (*treecopy.Mirror).Compare))
	assert.Equal(t, []string{"counter /drained"}, do("n-*/", true, (*treecopy.Mirror).Copy))
	assert.Equal(t, []string{"counter /drained"}, do("n-*", false, (*treecopy.Mirror).Compare))
	assert.Empty(t, do("n-*", false, (*treecopy.Mirror).Copy))
	assert.Equal(t, "/d/drained/0000000005", enqueue(t, c, "/d/drained/"))
}

func TestRestoreOfLaterCounters(t *testing.T) {
	l := znode.NewLoader(znode.Options{})
	require.NoError(t, l.AddACL(1, savedACL))
	require.NoError(t, l.AddACL(2, []proto.ACL{{Perms: proto.PermRead, ID: client.OpenACL()[0].ID}}))
	for _, path := range []string{"", "/p", "/p/near", "/p/far"} {
		require.NoError(t, l.AddNode(path, nil, 1, &proto.StatPersisted{Cversion: 50}))
	}
	require.NoError(t, l.AddNode("/p/readonly", nil, 2, &proto.StatPersisted{}))
	tree, err := l.Finish(1)
	require.NoError(t, err)
	later := map[string]int32{"/p/near": 60, "/p/far": 500, "/p/readonly": 5}
	saved, o := treecopy.Saved{Tree: tree, Counters: later}, treecopy.Options{CounterSteps: 100}
	c, addr := startServer(t)

	reported := restore(t, o, saved, "/p", addr+"/p")
	assert.Equal(t, 2, strings.Count(reported, "failed"), "far and readonly: %s", reported)
	assert.Equal(t, "/p/near/0000000060", enqueue(t, c, "/p/near/"))
	assert.Equal(t, "/p/far/0000000050", enqueue(t, c, "/p/far/"), "above the limit")
}

func TestCopyReusesNoNumberThatItsNamesDoNotShow(t *testing.T) {
	c, src := startServer(t)
	createNodes(t, c, "/s", "/s/ids", "/s/q", "/q", "/q/n0000000007", "/p")
	consume(t, c, "/s/ids", 3)
	enqueue(t, c, "/s/q/excluded-")
	o := treecopy.Options{Exclude: []string{"excluded-*"}}
	do := func(p pass) string {
		_, steps := run(t, o, src+"/s", src+"/d", p)
		return strings.Join(steps, ",")
	}
	assert.Equal(t, "missing /,missing /ids,missing /q", do((*treecopy.Mirror).Compare))
	o.DryRun = true
	assert.Equal(t, "counter /ids,counter /q,create /,create /ids,create /q", do((*treecopy.Mirror).Copy))
	o.DryRun = false
	assert.Empty(t, do((*treecopy.Mirror).Copy))
	assert.Empty(t, do((*treecopy.Mirror).Compare))
	assert.Equal(t, "/d/q/0000000001", enqueue(t, c, "/d/q/"), "after an excluded child")

	run(t, o, src+"/q/n0000000007", src+"/p/n0000000007", (*treecopy.Mirror).Copy)
	assert.Equal(t, "/p/0000000008", enqueue(t, c, "/p/"), "after a sequential root")

	other, addr := startServer(t)
	require.NoError(t, other.Delete(t.Context(), enqueue(t, other, "/"), client.AnyVersion))
	run(t, o, addr, src+"/all", (*treecopy.Mirror).Copy)
	assert.Equal(t, "/all/0000000001", enqueue(t, c, "/all/"), "after the only child of /")
}

func TestCopyAdvancesManyCountersByManySteps(t *testing.T) {
	c, addr := startServer(t)
	createNodes(t, c, "/s")
	for range 5 {
		queue := enqueue(t, c, "/s/")
		consume(t, c, queue, 130)
	}
	p, _ := run(t, treecopy.Options{}, addr+"/s", addr+"/d", (*treecopy.Mirror).Copy)
	assert.EqualValues(t, 5, p.CountersAdvanced)
}

func TestRestoredItemWithAHighNumberAdvancesItsQueue(t *testing.T) {
	const item = "/q/n0000150000"
	l := znode.NewLoader(znode.Options{})
	require.NoError(t, l.AddACL(1, savedACL))
	require.NoError(t, l.AddNode("", nil, 1, &proto.StatPersisted{}))
	require.NoError(t, l.AddNode("/q", nil, 1, &proto.StatPersisted{Cversion: 200_000}))
	require.NoError(t, l.AddNode(item, nil, 1, &proto.StatPersisted{}))
	saved, err := l.Finish(1)
	require.NoError(t, err)
	c, addr := startServer(t)
	createNodes(t, c, "/q")
	steps := restore(t, treecopy.Options{DryRun: true}, treecopy.Saved{Tree: saved}, item, addr+item)
	assert.Equal(t, "counter /q,create "+item, steps)
}
