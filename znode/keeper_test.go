package znode

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// TestRemoveRecursiveSeesPlannedNodes plans random multis of createIfNotExists and removeRecursive
// while earlier ones are not applied yet. It compares the tree with a set of paths.
func TestRemoveRecursiveSeesPlannedNodes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	tree := New(Options{Keeper: true, MaxBuffer: 1 << 20})
	planner := NewPlanner(tree)
	want := map[string]bool{"": true}
	var planned [][]byte
	apply := func(n int) {
		for _, txn := range planned[:n] {
			var h proto.TxnHeader
			var res Result
			d := proto.NewDecoder(txn)
			h.Decode(&d)
			err := tree.Apply(&h, d.Rest(), &res)
			if digest, _ := tree.Digest(); err != nil || res.Err != proto.OK || digest != res.Digest.TreeDigest {
				t.Fatalf("%v: %v, %v, digest %#x instead of %#x", h.Zxid, err, res.Err, digest, res.Digest.TreeDigest)
			}
			planner.Applied(h.Zxid)
		}
		planned = planned[n:]
	}
	for z := proto.Zxid(1); z <= 3000; z++ {
		var body []byte
		for range 1 + r.IntN(8) {
			path := ""
			for range 1 + r.IntN(3) {
				path += "/" + string(rune('a'+r.IntN(2)))
			}
			if parent, _ := split(path); want[parent] && r.IntN(5) > 0 {
				body = (&proto.MultiHeader{Op: proto.OpCreateIfNotExists}).Append(body)
				body = (&proto.CreateRequest{Path: path, ACL: openACL}).Append(body)
				want[path] = true
				continue
			}
			count := int32(0)
			for other := range want {
				if strings.HasPrefix(other+"/", path+"/") {
					delete(want, other)
					count++
				}
			}
			body = (&proto.MultiHeader{Op: proto.OpRemoveRecursive}).Append(body)
			body = proto.AppendInt32(proto.AppendStr(body, path), count)
		}
		body = (&proto.MultiHeader{Done: true}).Append(body)
		req := &Request{Session: 1, Op: proto.OpMulti, Body: body, IDs: []proto.ID{KeeperID}}
		planned = append(planned, planner.Plan(nil, req, z, 0))
		if r.IntN(4) == 0 {
			apply(r.IntN(len(planned) + 1))
		}
		if len(planned) == 0 && tree.count != len(want)+3 {
			t.Fatalf("%v: %d nodes, want those in %v", z, tree.count-3, want)
		}
	}
	apply(len(planned))
	for path := range want {
		assert.NotNil(t, tree.Lookup(path), "%s is missing", path)
	}
}

// TestWorkOfRemovalsIsLimited checks that a batch of costly recursive deletes is not planned in
// full, and that this affects neither cheap ones nor those of a later batch.
func TestWorkOfRemovalsIsLimited(t *testing.T) {
	tree := New(Options{Keeper: true, MaxBuffer: 1 << 20})
	planner := NewPlanner(tree)
	var planned [][]byte
	var z proto.Zxid
	plan := func(op proto.OpCode, body []byte) {
		z++
		req := &Request{Session: 1, Op: op, Body: body, IDs: []proto.ID{KeeperID}}
		planned = append(planned, planner.Plan(nil, req, z, 0))
	}
	create := func(path string, acl []proto.ACL) {
		plan(proto.OpCreate, (&proto.CreateRequest{Path: path, ACL: acl}).Append(nil))
	}
	remove := func(path string) {
		plan(proto.OpRemoveRecursive, proto.AppendInt32(proto.AppendStr(nil, path), -1))
	}
	apply := func() map[proto.ErrCode]int {
		results := map[proto.ErrCode]int{}
		for _, txn := range planned {
			var h proto.TxnHeader
			var res Result
			d := proto.NewDecoder(txn)
			h.Decode(&d)
			require.NoError(t, tree.Apply(&h, d.Rest(), &res))
			planner.Applied(h.Zxid)
			results[res.Err]++
		}
		planned = nil
		return results
	}
	for _, path := range []string{"/small", "/small/a", "/large"} {
		create(path, openACL)
	}
	for i := range 10_000 {
		create(fmt.Sprint("/large/", i), openACL)
	}
	create("/large/kept", []proto.ACL{{Perms: proto.PermRead, ID: worldAnyone}})
	for range 50 {
		create("/new", openACL)
		create("/new/a", openACL)
		remove("/new")
	}
	if got := apply()[proto.ErrNotEmpty]; got != 40 {
		t.Errorf("%d of 50 searches among 20,000 changes were refused, want 40", got)
	}
	for range 2 {
		for range 50 {
			remove("/large")
		}
		remove("/small")
		got := apply()
		if got[proto.ErrNoAuth] != 2 || got[proto.ErrNotEmpty] != 48 || got[proto.OK] != 1 {
			t.Errorf("results %v, want NOAUTH twice, NOTEMPTY 48 times and one success", got)
		}
	}
}

// TestDialectKeepsZooKeepersRules checks the differences from Keeper that docs/protocol/keeper.md
// lists. testdata/sequence.story has the end of the sequence numbers.
func TestDialectKeepsZooKeepersRules(t *testing.T) {
	tree := New(Options{Keeper: true, ExtendedTypes: true, MaxBuffer: 1 << 20})
	planner := NewPlanner(tree)
	send := func(what string, op proto.OpCode, body []byte, want proto.ErrCode) {
		t.Helper()
		z := tree.LastZxid() + 1
		req := &Request{Session: 1, Op: op, Body: body, IDs: []proto.ID{KeeperID}}
		var res Result
		apply(t, tree, planner.Plan(nil, req, z, 0), &res)
		planner.Applied(z)
		require.Equal(t, want, res.Err, what)
	}
	parent := proto.CreateTTLRequest{Path: "/ttl", ACL: openACL, Flags: proto.PersistentTTL, TTL: 1000}
	send("a TTL node", proto.OpCreateTTL, parent.Append(nil), proto.OK)

	child := proto.CreateRequest{Path: "/ttl/child"}
	send("an empty ACL", proto.OpCreateIfNotExists, child.Append(nil), proto.ErrInvalidACL)
	child.ACL = openACL
	send("a child of a TTL node", proto.OpCreateIfNotExists, child.Append(nil), proto.OK)

	remove := proto.AppendInt32(proto.AppendStr(nil, child.Path), -1)
	send("a delete", proto.OpTryRemove, remove, proto.OK)
	if got, want := tree.Lookup("/ttl").Pzxid(), tree.LastZxid(); got != want {
		t.Errorf("the parent's pzxid is %v, want that of the delete, %v", got, want)
	}
}
