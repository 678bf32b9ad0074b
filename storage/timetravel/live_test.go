package timetravel_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/client"
	"zebu/proto"
	"zebu/storage/backup"
	"zebu/storage/timetravel"
	"zebu/storage/timetravel/timetraveltest"
	"zebu/test/harness/must"
	"zebu/znode"
)

func TestLiveEndsAtTheCommittedZxidOrWhenCancelled(t *testing.T) {
	d := threeLogs(t)
	s := must.Get(timetravel.OpenLive(d.Path, "", timetravel.Live{Committed: 1}))(t)
	expectCalls(t, s, "begin(keys true) 0x1")
	cancelled := timetravel.Live{Pace: func() error { return context.Canceled }}
	s = must.Get(timetravel.OpenLive(d.Path, "", cancelled))(t)
	assert.ErrorIs(t, s.Read(t.Context(), &recorder{}), context.Canceled)
}

func TestLiveLoadsOnlyTheSubtree(t *testing.T) {
	d := timetraveltest.New(t)
	for _, path := range []string{"/a", "/a/b", "/a/b/c", "/a/b/gone", "/a/bb", "/a/bb/c"} {
		d.Create(1, path, false)
	}
	d.Snapshot()
	d.Multi(1, timetraveltest.Delete("/a/bb/c"), timetraveltest.Delete("/a/b/gone"))
	s := must.Get(timetravel.OpenLive(d.Path, "", timetravel.Live{Subtree: "/a/b"}))(t)
	state := must.Get(s.State(t.Context(), backup.Target{Zxid: &d.Zxid}, false, nil))(t)
	for path, want := range map[string]bool{"/a/b/c": true, "/a/b/gone": false, "/a/bb": false} {
		assert.Equal(t, want, state.Tree.Lookup(path) != nil, "whether the state has %s", path)
	}
}

// A subtree and its ancestors are the same as in the whole state, after any transactions.
func TestSubtreeAgreesWithWholeState(t *testing.T) {
	paths := []string{"/a", "/ab", "/c", "/a/b", "/a/b*", "/a/c", "/ab/b", "/a/b/c", "/a/c/d"}
	g, d, exists := rand.New(rand.NewPCG(1, 2)), timetraveltest.New(t), map[string]bool{"/": true}
	counters := map[string]int32{}
	hasChild := func(name string) bool {
		return slices.ContainsFunc(paths, func(p string) bool { return exists[p] && path.Dir(p) == name })
	}
	for i := range 40 {
		var ops []proto.SubTxn
		for len(ops) < 4 {
			name, data := paths[g.IntN(len(paths))], fmt.Append(nil, i)
			switch parent := path.Dir(name); {
			case !exists[parent]:
			case !exists[name]:
				counters[parent]++
				exists[name], counters[name] = true, 0
				txn := proto.CreateTxn{
					Path:           name,
					Data:           data,
					ACL:            client.OpenACL(),
					ParentCVersion: counters[parent],
				}
				ops = append(ops, proto.SubTxn{Type: proto.OpCreate, Data: txn.Append(nil)})
			case hasChild(name):
				txn := proto.SetDataTxn{Path: name, Data: data, Version: int32(i)}
				ops = append(ops, proto.SubTxn{Type: proto.OpSetData, Data: txn.Append(nil)})
			default:
				exists[name] = false
				ops = append(ops, timetraveltest.Delete(name))
			}
		}
		d.Multi(1, ops...)
		if i == 20 {
			d.Snapshot()
		}
	}
	load := func(root string, z proto.Zxid) *znode.Tree {
		s := must.Get(timetravel.Open(d.Path, "", root))(t)
		return must.Get(s.State(t.Context(), backup.Target{Zxid: &z}, false, nil))(t).Tree
	}
	// The counter of sequential children is all that a restore takes from an ancestor's Stat.
	describe := func(tree *znode.Tree, name string) any {
		if n := timetravel.ZnodeAt(tree, name); n != nil {
			return []any{n.Data, n.ACL, n.Owner, n.Stat.Cversion + n.Stat.NumChildren}
		}
		return nil
	}
	for z := proto.Zxid(1); z <= d.Zxid; z += 3 {
		whole := load("/", z)
		for root, needed := range map[string][]string{
			"/a/b":  {"/", "/a", "/a/b", "/a/b/c"},
			"/a/b*": {"/", "/a", "/a/b*"},
		} {
			part := load(root, z)
			for _, name := range append(paths, "/") {
				var want any
				if slices.Contains(needed, name) {
					want = describe(whole, name)
				}
				require.Equal(t, want, describe(part, name), "%s for %s at %v", name, root, z)
			}
		}
	}
}
