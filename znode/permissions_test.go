package znode

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/proto/adminaction"
	"zebu/quorum"
)

var (
	alice    = id("digest", "alice:hash")
	aliceIDs = []proto.ID{alice, KeeperID}
)

// guardedTree has /p/n/c and /p/leaf. Everyone has all permissions on every node but one.
type guardedTree struct {
	*Tree
	t       *testing.T
	planner *Planner
}

// newGuardedTree returns a tree in which only who has permissions at path.
func newGuardedTree(t *testing.T, path string, who proto.ID, granted int32) *guardedTree {
	g := &guardedTree{Tree: New(Options{Keeper: true, Reconfig: true, MaxBuffer: 1 << 20}), t: t}
	g.planner = NewPlanner(g.Tree)
	g.planner.SetEnsemble(Ensemble{
		Config: parseConfig(t, threeServers),
		Synced: quorum.NewSet(1, 2, 3),
	})
	for _, node := range []string{"/p", "/p/n", "/p/n/c", "/p/leaf"} {
		require.Equal(t, proto.OK, g.write(super, proto.OpCreate, createBody(node, openACL)))
	}
	restrict := proto.SetACLRequest{Path: path, ACL: []proto.ACL{{Perms: granted, ID: who}}, Version: -1}
	require.Equal(t, proto.OK, g.write(super, proto.OpSetACL, restrict.Append(nil)))
	return g
}

func (g *guardedTree) write(ids []proto.ID, op proto.OpCode, body []byte) proto.ErrCode {
	return g.run(&Request{Session: 1, Op: op, Body: body, IDs: ids})
}

// run plans and applies a request, and returns its first error.
func (g *guardedTree) run(r *Request) proto.ErrCode {
	z := g.LastZxid() + 1
	var res Result
	txn := g.planner.Plan(nil, r, z, 0)
	apply(g.t, g.Tree, txn, &res)
	g.planner.Applied(z)
	for _, op := range res.Ops {
		res.Err = firstError(res.Err, op.Err)
	}
	return res.Err
}

func createBody(path string, acl []proto.ACL) []byte {
	return (&proto.CreateRequest{Path: path, ACL: acl}).Append(nil)
}

func pathAnd(path string, n int32) []byte { return proto.AppendInt32(proto.AppendStr(nil, path), n) }

func multiOf(op proto.OpCode, body []byte) []byte {
	multi := append((&proto.MultiHeader{Op: op, Err: -1}).Append(nil), body...)
	return (&proto.MultiHeader{Op: -1, Done: true, Err: -1}).Append(multi)
}

// A write needs exactly one permission. No combination of the others replaces it.
func TestWritesNeedTheirPermission(t *testing.T) {
	joining := newMember
	set := (&proto.SetDataRequest{Path: "/p/n", Version: -1}).Append(nil)
	setACL := (&proto.SetACLRequest{Path: "/p/n", ACL: openACL, Version: -1}).Append(nil)
	for _, tt := range []struct {
		op     proto.OpCode
		body   []byte
		on     string
		needed int32
	}{
		{proto.OpCreate, createBody("/p/new", openACL), "/p", proto.PermCreate},
		{proto.OpCreateIfNotExists, createBody("/p/leaf", openACL), "/p", proto.PermCreate},
		{proto.OpDelete, pathAnd("/p/leaf", -1), "/p", proto.PermDelete},
		{proto.OpTryRemove, pathAnd("/p/leaf", -1), "/p", proto.PermDelete},
		{proto.OpRemoveRecursive, pathAnd("/p/missing", 9), "/p", proto.PermDelete},
		{proto.OpRemoveRecursive, pathAnd("/p/n", 9), "/p", proto.PermDelete},
		{proto.OpRemoveRecursive, pathAnd("/p/n", 9), "/p/n", proto.PermDelete},
		{proto.OpRemoveRecursive, pathAnd("/p/n", 9), "/p/n/c", proto.PermDelete},
		{proto.OpSetData, set, "/p/n", proto.PermWrite},
		{proto.OpSetACL, setACL, "/p/n", proto.PermAdmin},
		{proto.OpMulti, multiOf(proto.OpSetData, set), "/p/n", proto.PermWrite},
		{proto.OpMulti, multiOf(proto.OpCheck, pathAnd("/p/n", -1)), "/p/n", proto.PermRead},
		{proto.OpMulti, multiOf(proto.OpCheckNotExists, pathAnd("/p/n", 7)), "/p/n", proto.PermRead},
		{proto.OpReconfig, reconfigBody(&joining, nil, nil, -1), proto.ConfigPath, proto.PermWrite},
	} {
		for granted := range proto.PermAll + 1 {
			want := proto.ErrNoAuth
			if granted&tt.needed != 0 {
				want = proto.OK
			}
			got := newGuardedTree(t, tt.on, alice, granted).write(aliceIDs, tt.op, tt.body)
			assert.Equal(t, want, got, "%v %q with permissions %05b on %s", tt.op, tt.body, granted, tt.on)
		}
	}
}

// A client that could change the admin actions could lift its own rate limit.
func TestNoClientWritesTheAdminActions(t *testing.T) {
	g := newGuardedTree(t, "/p", alice, proto.PermAll)
	create := createBody(adminaction.Path, openACL)
	assert.Equal(t, proto.ErrNoAuth, g.write(super, proto.OpCreate, create))
	require.Equal(t, proto.OK, g.run(&Request{Op: proto.OpCreate, Body: create, IDs: super}))
	for op, body := range map[proto.OpCode][]byte{
		proto.OpSetData: (&proto.SetDataRequest{Path: adminaction.Path, Version: -1}).Append(nil),
		proto.OpSetACL:  (&proto.SetACLRequest{Path: adminaction.Path, ACL: openACL, Version: -1}).Append(nil),
		proto.OpDelete:  pathAnd(adminaction.Path, -1),
		proto.OpCreate:  createBody(adminaction.Path+"/child", openACL),
	} {
		assert.Equal(t, proto.ErrNoAuth, g.write(super, op, body), op.String())
	}
}

func TestIsUnusedIgnoresOnlyTheServersOwnNodes(t *testing.T) {
	setData := (&proto.SetDataRequest{Path: "/zookeeper", Data: []byte("x"), Version: -1}).Append(nil)
	for op, body := range map[proto.OpCode][]byte{
		proto.OpCreate:  createBody("/zookeeper/a", openACL),
		proto.OpSetData: setData,
	} {
		g := newGuardedTree(t, "/p", alice, proto.PermAll)
		for _, path := range []string{"/p/n/c", "/p/n", "/p/leaf", "/p"} {
			g.write(super, proto.OpDelete, pathAnd(path, -1))
		}
		assert.True(t, g.IsUnused(), "without nodes")
		config := proto.SetDataRequest{Path: proto.ConfigPath, Data: []byte(threeServers), Version: -1}
		require.Equal(t, proto.OK, g.write(super, proto.OpSetData, config.Append(nil)))
		assert.True(t, g.IsUnused(), "with server lines")
		create := createBody(adminaction.Path, openACL)
		require.Equal(t, proto.OK, g.run(&Request{Op: proto.OpCreate, Body: create, IDs: super}))
		assert.True(t, g.IsUnused(), "with admin actions")
		require.Equal(t, proto.OK, g.write(super, op, body))
		assert.False(t, g.IsUnused(), "after %v", op)
	}
}

// An export must not give a client more than it could get node by node.
func TestAccessToSubtrees(t *testing.T) {
	for granted := range proto.PermAll + 1 {
		sub := newGuardedTree(t, "/p/n", alice, granted).Subtree("/p/n", aliceIDs)
		assert.Equal(t, granted != 0, sub.Names(sub.Top()), "is named with the permissions %d", granted)
		assert.Equal(t, granted&proto.PermRead != 0, sub.Readable(sub.Top()), "%05b", granted)
	}
}

// The names of children need the permission READ on their parent, as with getChildren.
func TestSubtreeHidesChildrenOfUnreadableNodes(t *testing.T) {
	for _, tt := range []struct {
		guarded               string
		ids                   []proto.ID
		children, descendants []string
	}{
		{"/p", nil, nil, nil},
		{"/p/n", nil, []string{"leaf", "n"}, []string{"/p/leaf", "/p/n"}},
		{"/p/n", aliceIDs, []string{"leaf", "n"}, []string{"/p/leaf", "/p/n", "/p/n/c"}},
	} {
		sub := newGuardedTree(t, tt.guarded, alice, proto.PermRead).Subtree("/p", tt.ids)
		var children, descendants []string
		for n := range sub.Children {
			children = append(children, n.Name())
		}
		for path := range sub.Descendants {
			descendants = append(descendants, strings.Clone(path))
		}
		assert.ElementsMatch(t, tt.children, children, "%s for %v", tt.guarded, tt.ids)
		assert.ElementsMatch(t, tt.descendants, descendants, "%s for %v", tt.guarded, tt.ids)
	}
}

// The multi would replace a protected node with an open one. The next request is planned before
// the failed multi is applied.
func TestFailedMultiLeavesNoOpenACL(t *testing.T) {
	for _, remove := range []proto.OpCode{proto.OpDelete, proto.OpTryRemove} {
		g := newGuardedTree(t, "/p/leaf", alice, proto.PermRead)
		header := func(op proto.OpCode) []byte {
			return (&proto.MultiHeader{Op: op, Err: -1}).Append(nil)
		}
		multi := slices.Concat(
			header(remove), pathAnd("/p/leaf", -1),
			header(proto.OpCreate), createBody("/p/leaf", openACL),
			multiOf(proto.OpCheck, pathAnd("/missing", -1)))
		set := (&proto.SetDataRequest{Path: "/p/leaf", Version: -1}).Append(nil)
		plan := func(after proto.Zxid, op proto.OpCode, body []byte) []byte {
			r := &Request{Session: 1, Op: op, Body: body, IDs: aliceIDs}
			return g.planner.Plan(nil, r, g.LastZxid()+after, 0)
		}
		first, second := plan(1, proto.OpMulti, multi), plan(2, proto.OpSetData, set)
		var res Result
		apply(t, g.Tree, first, &res)
		require.Len(t, res.Ops, 3, "%v", remove)
		require.Equal(t, proto.ErrNoNode, res.Ops[2].Err, "%v", remove)
		apply(t, g.Tree, second, &res)
		assert.Equal(t, proto.ErrNoAuth, res.Err, "%v", remove)
	}
}

// Servers compare this digest. One that has missed a setACL keeps a revoked permission valid.
func TestACLDigestDependsOnTheCurrentACLs(t *testing.T) {
	g := newGuardedTree(t, "/p/n", alice, proto.PermAll)
	revoked := newGuardedTree(t, "/p/n", alice, proto.PermRead)
	assert.NotEqual(t, revoked.ACLDigest(), g.ACLDigest())
	acl := []proto.ACL{{Perms: proto.PermRead, ID: alice}}
	revoke := proto.SetACLRequest{Path: "/p/n", ACL: acl, Version: -1}
	require.Equal(t, proto.OK, g.write(super, proto.OpSetACL, revoke.Append(nil)))
	assert.Equal(t, revoked.ACLDigest(), g.ACLDigest())
}
