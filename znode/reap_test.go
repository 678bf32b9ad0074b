package znode

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// A TTL node can be written after Reapable has returned it, and a container can be deleted and
// created again. Neither must then be removed.
func TestReapSkipsChangedNodes(t *testing.T) {
	tree := New(Options{ExtendedTypes: true})
	p := NewPlanner(tree)
	var res Result
	z := proto.Zxid(0)
	acl := []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	plan := func(op proto.OpCode, now proto.Millis, body []byte) ([]byte, proto.OpCode) {
		z++
		txn := p.Plan(nil, &Request{Op: op, Body: body}, z, now)
		d := proto.NewDecoder(txn)
		var hdr proto.TxnHeader
		hdr.Decode(&d)
		return txn, hdr.Type
	}
	ttl := proto.CreateTTLRequest{Path: "/t", ACL: acl, Flags: proto.PersistentTTL, TTL: 10}
	container := proto.CreateRequest{Path: "/c", ACL: acl, Flags: proto.Container}
	child := proto.CreateRequest{Path: "/c/x", ACL: acl}
	txns := [][]byte{}
	add := func(txn []byte, _ proto.OpCode) { txns = append(txns, txn) }
	add(plan(proto.OpCreateTTL, 1, ttl.Append(nil)))
	add(plan(proto.OpCreateContainer, 1, container.Append(nil)))
	add(plan(proto.OpCreate, 1, child.Append(nil)))
	add(plan(proto.OpDelete, 1, (&proto.PathVersion{Path: "/c/x", Version: -1}).Append(nil)))
	for _, txn := range txns {
		applyPlanned(t, tree, p, txn, &res)
	}
	due := tree.Reapable(100, 0, 10, nil)
	require.Len(t, due, 2)
	reap := func(path string) ([]byte, proto.OpCode) {
		return plan(proto.OpDeleteContainer, 100, (&proto.PathRequest{Path: path}).Append(nil))
	}
	written, _ := plan(proto.OpSetData, 100, (&proto.SetDataRequest{Path: "/t", Version: -1}).Append(nil))
	rejected, op := reap("/t")
	assert.Equal(t, proto.OpError, op, "a TTL node that is being written is removed")
	removed, op := reap("/c")
	assert.Equal(t, proto.OpDeleteContainer, op, "an empty container is not removed")
	again, _ := plan(proto.OpCreateContainer, 100, container.Append(nil))
	_, op = reap("/c")
	assert.Equal(t, proto.OpError, op, "a container that has just been made is removed")
	for _, txn := range [][]byte{written, rejected, removed, again} {
		d := proto.NewDecoder(txn)
		var hdr proto.TxnHeader
		hdr.Decode(&d)
		require.NoError(t, tree.Apply(&hdr, d.Rest(), &res))
		p.Applied(hdr.Zxid)
	}
	due = tree.Reapable(100, 0, 10, nil)
	assert.Empty(t, due)
}
