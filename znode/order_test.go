package znode

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// TestChildrenKeepTheirOrder compares the children with a list, across deletions and snapshots.
func TestChildrenKeepTheirOrder(t *testing.T) {
	tree, rng := New(Options{}), rand.New(rand.NewPCG(1, 2))
	send := func(op proto.OpCode, body []byte) {
		req := &Request{Session: 1, Op: op, Body: body}
		var res Result
		apply(t, tree, NewPlanner(tree).Plan(nil, req, tree.LastZxid()+1, 0), &res)
		require.Equal(t, proto.OK, res.Err)
	}
	create := func(path string) {
		send(proto.OpCreate, (&proto.CreateRequest{Path: path, ACL: openACL}).Append(nil))
	}
	create("/p")
	want := []string{}
	for step := range 2000 {
		switch i := rng.IntN(10); {
		case i < len(want):
			send(proto.OpDelete, proto.AppendInt32(proto.AppendStr(nil, "/p/"+want[i]), -1))
			want = slices.Delete(want, i, i+1)
		case rng.IntN(3) == 0:
			tree = reload(t, tree, Options{})
		default:
			want = append(want, fmt.Sprint(rng.IntN(100), "-", step))
			create("/p/" + want[len(want)-1])
		}
		got := []string{}
		for child := range tree.Children(tree.Lookup("/p")) {
			got = append(got, child.Name())
		}
		require.Equal(t, want, got, "step %d", step)
	}
}
