package reads

import (
	"zebu/proto"
	"zebu/znode"
)

// minShared is the size in bytes from which a value or a list of children is shared. Copying a
// smaller one costs less than sending it separately.
const minShared = 32 << 10

// SharedPart is a large value or list of children that has been left out of a reply, so that all
// replies can refer to one copy. The sender inserts it, and adds its size to the frame's length.
// Everything else is done per request: the ACL check, the watch, the header and the Stat.
type SharedPart struct {
	// Offset is the position of the part, counted from the end of the reply header.
	Offset int
	// Bytes returns the part, which never changes. It needs no access to the state.
	Bytes func() []byte
}

// Lists encodes large lists of children. It must be safe for concurrent use.
type Lists interface {
	// Share returns the current children of n, the node at path, as a Jute vector.
	Share(tree *znode.Tree, path string, n *znode.Node) *SharedPart
}

// appendData appends the data of n. Large data is returned instead, unless lists is nil.
func appendData(dst []byte, lists Lists, n *znode.Node) ([]byte, *SharedPart) {
	data := n.Data() // a write replaces these bytes, and never changes them
	if lists == nil || len(data) < minShared {
		return proto.AppendBuf(dst, data), nil
	}
	part := &SharedPart{Offset: 4, Bytes: func() []byte { return data }}
	return proto.AppendInt32(dst, int32(len(data))), part
}

// appendChildren is like appendData for the children of n, the node at path.
func (r *Reader) appendChildren(
	dst []byte, lists Lists, path string, n *znode.Node,
) ([]byte, *SharedPart) {
	tree := r.State.Tree
	if lists == nil || r.listSize(n) < minShared {
		return tree.AppendChildren(dst, n), nil
	}
	return dst, lists.Share(tree, path, n)
}

// listSize returns the encoded size of the names of n's children. It is exact below minShared, and
// extrapolated above that.
func (r *Reader) listSize(n *znode.Node) int {
	size, count := 0, 0
	for child := range r.State.Tree.Children(n) {
		size += 4 + len(child.Name())
		count++
		if size >= minShared {
			return size + size/count*(n.NumChildren()-count)
		}
	}
	return size
}
