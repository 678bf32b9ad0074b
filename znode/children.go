package znode

import (
	"iter"
	"slices"

	"zebu/proto"
)

// AppendChildren appends the names of n's children to dst as a Jute vector of strings, in no
// particular order.
func (t *Tree) AppendChildren(dst []byte, n *Node) []byte {
	return ChildList{t.chunks, n.firstChild, int(n.numChildren)}.Append(dst)
}

// Children yields the children of n in no particular order. The tree must not change meanwhile.
func (t *Tree) Children(n *Node) iter.Seq[*Node] {
	return func(yield func(*Node) bool) {
		for idx := n.firstChild; idx != 0 && yield(t.node(idx)); {
			idx = t.node(idx).next
		}
	}
}

// ChildList is an immutable list of the children of a node. Another goroutine can use it while the
// tree changes.
type ChildList struct {
	chunks []*chunk
	first  uint32
	count  int
}

// ChildList returns the current children of n. It shares chunks with the tree, like an [Image]. The
// caller must exclude changes of the tree and other calls of ChildList, but not [Tree.Image].
func (t *Tree) ChildList(n *Node) ChildList {
	t.sharedWithList = true
	return ChildList{slices.Clone(t.chunks), n.firstChild, int(n.numChildren)}
}

// Append appends the names like [Tree.AppendChildren].
func (l ChildList) Append(dst []byte) []byte {
	// The first names give an estimate for all, so that dst need not grow many times. The estimate
	// is limited, because the other names may be much shorter.
	const sample, maxEstimate = 64, 128
	dst = proto.AppendInt32(dst, int32(l.count))
	start := len(dst)
	for i, n := l.first, 0; i != 0; n++ {
		if n == sample {
			dst = slices.Grow(dst, l.count*min((len(dst)-start)/sample+1, maxEstimate))
		}
		c := l.chunks[i/chunkLen].node(i)
		dst = proto.AppendStr(dst, c.Name())
		i = c.next
	}
	return dst
}
