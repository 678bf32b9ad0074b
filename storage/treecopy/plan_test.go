package treecopy_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/storage/treecopy"
)

func TestStepsForKeysWithLeasesAndPathsWithoutKeys(t *testing.T) {
	addr, _ := startKeys(t, "/s/a/k /s/held /s/odd/ /d/x /d/x/keep /d/y/z")
	c, err := clientv3.New(clientv3.Config{Endpoints: []string{addr}, Logger: zap.NewNop()})
	require.NoError(t, err)
	defer c.Close()
	lease, err := c.Grant(t.Context(), 1000)
	require.NoError(t, err)
	for _, key := range []string{"/d/held", "/d/lock"} {
		_, err := c.Put(t.Context(), key, "", clientv3.WithLease(lease.ID))
		require.NoError(t, err)
	}
	src, dst := "etcd://"+addr+"/s", "etcd://"+addr+"/d"
	o := treecopy.Options{DryRun: true, Delete: true, Exclude: []string{"keep"}}
	want := []string{"create /a/k", "create /odd/", "delete /x", "delete /y/z", "set /held"}
	p, steps := run(t, o, src, dst, (*treecopy.Mirror).Copy)
	assert.Equal(t, want, steps)
	assert.EqualValues(t, 3, p.Extra)
	o.Ephemerals = true
	_, steps = run(t, o, src, dst, (*treecopy.Mirror).Copy)
	assert.ElementsMatch(t, append(want, "delete /lock"), steps)

	zk, zkAddr := startServer(t)
	createNodes(t, zk, "/d=own")
	run(t, treecopy.Options{}, src+"/a", zkAddr+"/d", (*treecopy.Mirror).Copy)
	assert.Equal(t, []string{"/d=own", "/d/k="}, tree(t, zk, "/"), "data where the source has no key")
}

func TestNodeThatTheDestinationCannotHaveFails(t *testing.T) {
	c, zk := startServer(t)
	_, otherZK := startServer(t)
	keys, _ := startKeys(t, "/key /dir/a")
	noPrefix, _ := startKeys(t, "")
	keys, noPrefix = "etcd://"+keys, "etcd://"+noPrefix
	createNodes(t, c, "/empty=", "/empty/zookeeper=", "/full=1")
	for _, s := range []struct {
		src, dst string
		include  []string
		failed   int64
	}{
		{zk + "/empty", otherZK, nil, 1},
		{zk + "/empty", noPrefix, nil, 0},
		{zk + "/full", noPrefix, nil, 1},
		{zk + "/full", noPrefix, []string{"a"}, 0},
		{keys + "/key", noPrefix, nil, 1},
		{keys + "/dir", noPrefix, nil, 0},
	} {
		o := treecopy.Options{DryRun: true, Include: s.include}
		p, _ := run(t, o, s.src, s.dst, (*treecopy.Mirror).Copy)
		assert.Equal(t, s.failed, p.Failed, s)
	}
}

func TestPrefixIsMissingOnlyIfItNeverHadAKey(t *testing.T) {
	addr, write := startKeys(t, "/root /dir/a /other/excluded")
	mirror := func(prefix string) *treecopy.Mirror {
		o := treecopy.Options{Exclude: []string{"excluded"}}
		return open(t, o, "etcd://"+addr+prefix, "etcd://"+addr+"/copy"+prefix)
	}
	assert.ErrorIs(t, mirror("/typo").Copy(t.Context()), treecopy.ErrNoSource)
	for _, s := range []struct {
		prefix, change string
		err            error
		deleted        int64
	}{
		{"/typo", "", treecopy.ErrNoSource, 0},
		{"/root", "-/root", nil, 1},
		{"/dir", "-/dir/a", nil, 1},
		{"/other", "-/other/excluded", nil, 0},
	} {
		m := mirror(s.prefix)
		stop, done := follow(t, m)
		write(s.change)
		stop()
		assert.ErrorIs(t, <-done, s.err, s.prefix)
		assert.Equal(t, s.deleted, m.Progress().Deleted, s.prefix)
	}
}
