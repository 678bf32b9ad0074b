package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/test/harness/freeport"
	"zebu/test/harness/level"
	"zebu/test/harness/tooltest"
	"zebu/test/harness/wait"
	"zebu/test/harness/zoocfg"
)

// The tests in this file check the promise of the commands that move data, for random trees and
// keys. Either the command fails, or the destination has the same data, continues each sequence,
// and is no more open than the source. The source is unchanged.

const ownerAuth = "digest:owner:secret"

// site is a server with clients for both APIs.
type site struct {
	dir, addr, etcd string
	zk              *client.Client // has ownerAuth
	kv              *clientv3.Client
}

func startSite(t *testing.T) *site {
	t.Helper()
	port, err := freeport.NextRange(2)
	require.NoError(t, err)
	s := &site{
		dir:  t.TempDir(),
		addr: fmt.Sprint(loopback, ":", port),
		etcd: fmt.Sprint("etcd://", loopback, ":", port+1),
	}
	file := zoocfg.Write(t, s.dir, fmt.Sprintf("dataDir=%s\npreAllocSize=1024\nforceSync=no\n"+
		"admin.enableServer=false\nclientPort=%d\nclientPortAddress=%s\netcd.clientPort=%d\n"+
		"etcd.clientPortAddress=%[3]s\n", filepath.ToSlash(s.dir), port, loopback, port+1))
	root := newRootCommand()
	root.SetArgs([]string{"server", file, "--log-level", "error"})
	root.SetOut(tooltest.NewTranscript())
	var running sync.WaitGroup
	ctx, stop := context.WithCancel(context.Background())
	running.Go(func() { assert.NoError(t, root.ExecuteContext(ctx)) })
	t.Cleanup(func() {
		stop()
		running.Wait()
	})
	s.zk, err = client.New(client.Options{Servers: s.addr})
	require.NoError(t, err)
	t.Cleanup(func() { _ = s.zk.Close(context.Background()) })
	wait.NoError(t, "the server", func() error {
		return s.zk.AddAuth(t.Context(), "digest", []byte("owner:secret"))
	})
	s.kv, err = clientv3.New(clientv3.Config{
		Endpoints: []string{strings.TrimPrefix(s.etcd, "etcd://")},
		Logger:    zap.NewNop(),
	})
	require.NoError(t, err)
	t.Cleanup(func() { s.kv.Close() })
	return s
}

// alias returns an address with another name for the same host.
func alias(addr string) string { return strings.Replace(addr, loopback, "localhost", 1) }

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

func drawData(r *rand.Rand) []byte {
	return pick(r, nil, []byte{}, []byte("two\nlines\n"), []byte{0, 0xff, byte(r.Uint32())})
}

// drawTree creates a random tree at path, or with a sequential mode at path and a number.
func (s *site) drawTree(t *testing.T, r *rand.Rand, path string, mode proto.CreateMode, depth int) {
	owner := proto.ACL{Perms: proto.PermAll, ID: proto.ID{Scheme: "auth"}}
	reader := proto.ACL{Perms: proto.PermRead, ID: proto.ID{Scheme: "world", ID: "anyone"}}
	acl := pick(r, client.OpenACL(), []proto.ACL{owner}, []proto.ACL{owner, reader})
	n := client.Create{Path: path, Data: drawData(r), ACL: acl, Mode: mode}
	path, _, err := s.zk.Create(t.Context(), n)
	require.NoError(t, err)
	for i := range depth * (1 + r.IntN(3)) {
		name := pick(r, "n", "with space", "é: #", strings.Repeat("long", 700))
		child := fmt.Sprint(path, "/", name, i, "-")
		if r.IntN(3) > 0 {
			s.drawTree(t, r, child, pick(r, proto.Persistent, proto.PersistentSequential), depth-1)
			continue
		}
		used := client.Create{Path: child, ACL: acl, Mode: proto.PersistentSequential}
		child, _, err = s.zk.Create(t.Context(), used)
		require.NoError(t, err)
		require.NoError(t, s.zk.Delete(t.Context(), child, client.AnyVersion))
	}
}

type movedNode struct {
	data []byte
	acl  []proto.ACL
	stat proto.Stat
}

// nextNumber returns the number of the next sequential child.
func (n movedNode) nextNumber() int32 { return (n.stat.Cversion + n.stat.NumChildren) / 2 }

// readTree returns the nodes at and below root, by the rest of their paths.
func (s *site) readTree(t *testing.T, root string) map[string]movedNode {
	nodes := map[string]movedNode{}
	for paths := []string{""}; len(paths) > 0; paths = paths[1:] {
		var n movedNode
		var err error
		n.data, n.stat, err = s.zk.Get(t.Context(), root+paths[0], false)
		require.NoError(t, err)
		n.acl, _, err = s.zk.ACL(t.Context(), root+paths[0])
		require.NoError(t, err)
		names, _, err := s.zk.Children(t.Context(), root+paths[0], false)
		require.NoError(t, err)
		for _, name := range names {
			paths = append(paths, paths[0]+"/"+name)
		}
		nodes[paths[0]] = n
	}
	return nodes
}

// runRoute runs commands up to the first that fails, and returns its output.
func runRoute(t *testing.T, route string, values *strings.Replacer) (failure string) {
	for command := range strings.SplitSeq(route, "; ") {
		args := strings.Fields(command)
		for i := range args {
			args[i] = values.Replace(args[i])
		}
		if out, code := run(t, args...); code != 0 {
			return fmt.Sprintf("%q: exit code %d: %s", args, code, out)
		}
	}
	return ""
}

func TestMovedTreesAreWhole(t *testing.T) {
	a, b := startSite(t), startSite(t)
	t.Setenv("ZEBU_AUTH", ownerAuth)
	const thenImport = "; cli -server $B import $FILE $DST; cli -server $B diff $DST -f $FILE"
	routes := []struct {
		name, commands string
		viaEtcd        bool // it drops ACLs, null and the numbers of deleted nodes
		occupied       bool // the destination has another tree
		fails          bool
	}{
		{name: "copy", commands: "copy $A$SRC $B$DST; copy $A$SRC $B$DST --verify"},
		{name: "export", commands: "cli -server $A export $SRC $FILE" + thenImport},
		{name: "export -a", commands: "cli -server $A export -a -format yaml $SRC $FILE" + thenImport},
		{name: "restore", commands: "restore $DIR --path $SRC --as $DST --to $B"},
		{name: "etcd", commands: "copy $A$SRC $ETCD$DST; copy $ETCD$DST $B$DST", viaEtcd: true},
		{name: "copy over", commands: "copy $A$SRC $B$DST --delete", occupied: true},
		{
			name:     "import over",
			commands: "cli -server $A export -a $SRC $FILE; cli -server $B import -d $FILE $DST",
			occupied: true,
		},
		{
			name:     "restore over",
			commands: "restore $DIR --path $SRC --as $DST --to $B --overwrite --delete",
			occupied: true,
		},
		{name: "few steps", commands: "copy $A$SRC $B$DST --counter-steps 1", fails: true},
		{name: "to the parent", commands: "copy $A$SRC $ALIAS$TOP --delete", fails: true},
	}
	for seed := range uint64(level.Rounds(20)) {
		for i, route := range routes {
			t.Run(fmt.Sprint(route.name, "/", seed), func(t *testing.T) {
				top := fmt.Sprint("/s", seed, "-", i)
				src, dst := top+"/src", top+"/dst"
				r := rand.New(rand.NewPCG(seed, 1))
				draw := func(s *site, path string) {
					_, _, err := s.zk.Create(t.Context(), client.Create{Path: top, ACL: client.OpenACL()})
					require.NoError(t, err)
					s.drawTree(t, r, path, proto.Persistent, 3)
				}
				draw(a, src)
				if route.occupied {
					draw(b, dst)
				}
				want := a.readTree(t, src)
				failure := runRoute(t, route.commands, strings.NewReplacer(
					"$ALIAS", alias(a.addr), "$A", a.addr, "$B", b.addr, "$ETCD", b.etcd, "$DIR", a.dir,
					"$TOP", top, "$SRC", src, "$DST", dst, "$FILE", filepath.Join(t.TempDir(), "file")))
				require.Equal(t, want, a.readTree(t, src), "the source")
				if route.fails && failure != "" {
					return
				}
				require.Empty(t, failure)
				checkMovedTree(t, want, b.readTree(t, dst), route.viaEtcd)
			})
		}
	}
}

// An import keeps the ACLs of existing nodes, so it must not give protected data to open ones.
func TestImportExposesNothing(t *testing.T) {
	s := startSite(t)
	t.Setenv("ZEBU_AUTH", ownerAuth)
	isOpen := func(n movedNode) bool {
		return slices.ContainsFunc(n.acl, func(a proto.ACL) bool { return a.ID.Scheme == "world" })
	}
	for seed := range uint64(10 * level.Rounds(20)) {
		src, dst := fmt.Sprint("/src", seed), fmt.Sprint("/dst", seed)
		r := rand.New(rand.NewPCG(seed, 2))
		s.drawTree(t, r, src, proto.Persistent, 2)
		s.drawTree(t, r, dst, proto.Persistent, 2)
		want, before := s.readTree(t, src), s.readTree(t, dst)
		failure := runRoute(t, "cli -server $A export $SRC $FILE; cli -server $A import $FILE $DST",
			strings.NewReplacer("$A", s.addr, "$SRC", src, "$DST", dst,
				"$FILE", filepath.Join(t.TempDir(), "file")))
		got := s.readTree(t, dst)
		if failure != "" {
			require.Contains(t, failure, "more users can read", "seed %d", seed)
			require.Equal(t, before, got, "seed %d", seed)
			continue
		}
		for path, w := range want {
			g, old := got[path], before[path]
			require.Equal(t, string(w.data), string(g.data), "seed %d: %.80q", seed, path)
			hasNewData := len(g.data) > 0 && string(g.data) != string(old.data)
			isExposed := isOpen(g) && !isOpen(w) &&
				(hasNewData || g.stat.NumChildren > old.stat.NumChildren)
			require.False(t, isExposed, "seed %d: %.80q", seed, path)
		}
	}
}

func TestZeroCounterStepsIgnoreCounters(t *testing.T) {
	s := startSite(t)
	values := strings.NewReplacer("$A", s.addr, "$DIR", s.dir, "$FILE", filepath.Join(t.TempDir(), "f"))
	require.Empty(t, runRoute(t, "cli -server $A create /s; cli -server $A create /s/n0000000007; "+
		"cli -server $A export /s $FILE; cli -server $A import -counter-steps 0 $FILE /imported; "+
		"restore $DIR --path /s --as /restored --to $A --counter-steps 0; "+
		"copy $A/s $A/copied --counter-steps 0; copy $A/s $A/copied --counter-steps 0 --verify", values))
	for _, root := range []string{"/imported", "/restored", "/copied"} {
		assert.EqualValues(t, 1, s.readTree(t, root)[""].nextNumber(), root)
	}
	assert.Contains(t, runRoute(t, "copy $A/s $A/copied --verify", values), "code 1: counter  /\n")
}

func checkMovedTree(t *testing.T, want, got map[string]movedNode, viaEtcd bool) {
	require.Len(t, got, len(want))
	for path, w := range want {
		g, exists := got[path]
		require.True(t, exists, "%.80q is missing", path)
		require.Equal(t, string(w.data), string(g.data), "the data of %.80q", path)
		if parent, number, ok := cutNumber(path); ok {
			assert.Greater(t, got[parent].nextNumber(), number, "the number after %.80q", path)
		}
		if !viaEtcd {
			require.Equal(t, w.data == nil, g.data == nil, "null data of %.80q", path)
			assert.Equal(t, w.acl, g.acl, "the ACL of %.80q", path)
			assert.GreaterOrEqual(t, g.nextNumber(), w.nextNumber(), "the counter of %.80q", path)
		}
	}
}

// cutNumber returns the parent and the number of a sequential node of drawTree.
func cutNumber(path string) (parent string, number int32, ok bool) {
	if _, err := fmt.Sscanf(path[strings.LastIndexByte(path, '-')+1:], "%d", &number); err != nil {
		return "", 0, false
	}
	return path[:strings.LastIndexByte(path, '/')], number, true
}

// drawKeys writes random keys at, below and next to a prefix.
func (s *site) drawKeys(t *testing.T, r *rand.Rand, prefix string) {
	for i := range 20 {
		key := prefix + "/"
		if i > 0 {
			key = prefix + pick(r, "/", "/", "/", "")
		}
		for range r.IntN(4) {
			key += pick(r, "/", "/", "a", ".", "..", "\x00", "\x01", "\xff", "\n", "zookeeper")
		}
		if key != "" {
			_, err := s.kv.Put(t.Context(), key, string(drawData(r)))
			require.NoError(t, err)
		}
	}
}

// readKeys returns the keys that a prefix selects, without the prefix, and all other keys. Each is
// followed by its value.
func (s *site) readKeys(t *testing.T, prefix string) (inside, outside []string) {
	all, err := s.kv.Get(t.Context(), "", clientv3.WithPrefix())
	require.NoError(t, err)
	for _, kv := range all.Kvs {
		rest, ok := strings.CutPrefix(string(kv.Key), prefix)
		if ok && (prefix == "" || rest == "" || rest[0] == '/') {
			inside = append(inside, fmt.Sprintf("%q=%q", rest, kv.Value))
		} else {
			outside = append(outside, fmt.Sprintf("%q=%q", kv.Key, kv.Value))
		}
	}
	return inside, outside
}

func TestMovedKeysAreWhole(t *testing.T) {
	a, b := startSite(t), startSite(t)
	const copyAndVerify = "copy $A$SRC $B$DST --delete; copy $A$SRC $B$DST --verify"
	routes := []struct {
		name, src, dst, commands string
		fails                    bool
	}{
		{"prefix", "/s", "/d", copyAndVerify, false},
		{"all keys", "", "", copyAndVerify, false},
		{"all keys to a prefix", "", "/d", "copy $A $B$DST --delete", true},
		{"restore", "/s", "/d", "restore $DIR --path /s --as /d --to $B --overwrite --delete", false},
		{"znodes", "/s", "/d", "copy $A$SRC $ZK; copy $ZK $B$DST --delete", true},
		{"typo", "/s", "/d", "copy $A/typo $B$DST --delete", true},
		{"to the parent", "/s/a", "/d", "copy $A$SRC $ALIAS/s --delete", true},
	}
	for seed := range uint64(level.Rounds(20)) {
		for _, route := range routes {
			t.Run(fmt.Sprint(route.name, "/", seed), func(t *testing.T) {
				r := rand.New(rand.NewPCG(seed, 2))
				for _, s := range []*site{a, b} {
					_, err := s.kv.Delete(t.Context(), "", clientv3.WithPrefix())
					require.NoError(t, err)
				}
				a.drawKeys(t, r, route.src)
				b.drawKeys(t, r, route.dst)
				want, others := a.readKeys(t, route.src)
				_, neighbours := b.readKeys(t, route.dst)
				failure := runRoute(t, route.commands, strings.NewReplacer(
					"$ALIAS", alias(a.etcd), "$A", a.etcd, "$B", b.etcd, "$DIR", a.dir,
					"$SRC", route.src, "$DST", route.dst, "$ZK", fmt.Sprint(b.addr, "/", seed)))
				require.Equal(t, slices.Concat(want, others), slices.Concat(a.readKeys(t, route.src)),
					"the source")
				got, outside := b.readKeys(t, route.dst)
				require.Equal(t, neighbours, outside, "the keys outside the prefix")
				if !route.fails || failure == "" {
					require.Empty(t, failure)
					require.Equal(t, want, got)
				}
			})
		}
	}
}

func TestCopyFailsIfExtraNodeStays(t *testing.T) {
	s := startSite(t)
	values := strings.NewReplacer("$A", s.addr)
	require.Empty(t, runRoute(t, "cli -server $A create /s; cli -server $A create /d; "+
		"cli -server $A create /d/x", values))
	lock := client.Create{Path: "/d/x/lock", ACL: client.OpenACL(), Mode: proto.Ephemeral}
	_, _, err := s.zk.Create(t.Context(), lock)
	require.NoError(t, err)
	assert.Contains(t, runRoute(t, "copy $A/s $A/d --delete", values), "code 1: incomplete")
	assert.Empty(t, runRoute(t, "copy $A/s $A/d --delete --exclude lock", values))
}
