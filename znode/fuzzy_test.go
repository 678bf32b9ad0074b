package znode

import (
	"testing"

	"github.com/stretchr/testify/require"

	"zebu/proto"
)

// fuzzySnapshot returns the tree from a snapshot that Apache ZooKeeper writes while transactions
// are applied. It writes the ACLs first. Then it writes each node with the children that it has at
// that time. step is called between nodes and can apply transactions.
func fuzzySnapshot(t *testing.T, tr *Tree, step func()) *Tree {
	t.Helper()
	l := NewLoader(tr.opts)
	z := tr.LastZxid()
	tr.Image().ACLs(func(id int64, acl []proto.ACL) bool { return l.AddACL(id, acl) == nil })
	var write func(path string)
	write = func(path string) {
		step()
		n := tr.Lookup(path)
		if n == nil {
			return // deleted after its parent was written
		}
		var st proto.StatPersisted
		n.persisted(&st)
		acl := int64(n.acl)
		if n.acl == aclOpen {
			acl = -1
		}
		require.NoError(t, l.AddNode(path, n.Data(), acl, &st))
		var children []string
		for i := n.firstChild; i != 0; i = tr.node(i).next {
			children = append(children, tr.node(i).Name())
		}
		for _, c := range children {
			write(path + "/" + c)
		}
	}
	write("")
	loaded, err := l.Finish(z)
	require.NoError(t, err)
	return loaded
}

// Replaying the log from the zxid in a fuzzy snapshot's name must give the same tree.
func TestFuzzySnapshot(t *testing.T) {
	for seed := range uint64(300) {
		g := newRandomRequests(1000 + seed)
		tr := New(Options{ExtendedTypes: true})
		p := NewPlanner(tr)
		var res Result
		var txns [][]byte
		write := func(n int) {
			for range n {
				z := proto.Zxid(len(txns) + 1)
				r := g.next()
				txns = append(txns, p.Plan(nil, &r, z, proto.Millis(z)))
				apply(t, tr, txns[z-1], &res)
				p.Applied(z)
			}
		}
		write(100)
		loaded := fuzzySnapshot(t, tr, func() { write(g.IntN(6)) })
		for _, txn := range txns[loaded.LastZxid():] {
			d := proto.NewDecoder(txn)
			var h proto.TxnHeader
			h.Decode(&d)
			require.NoError(t, loaded.Apply(&h, d.Rest(), &res))
		}
		require.NoError(t, sameDump(dump(tr.Image()), dump(loaded.Image())), "seed %d", seed)
		check(t, loaded)
		if a, b := tr.digest, loaded.digest; a != b {
			t.Fatalf("seed %d: digest %d, want %d", seed, b, a)
		}
	}
}
