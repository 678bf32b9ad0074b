package znode

import (
	"unsafe"

	"zebu/proto"
)

// Subtree is an immutable image of a node and its descendants, as a client with some identities
// may see them. Another goroutine can use it while the tree changes.
type Subtree struct {
	image   *Image
	top     uint32
	path    string // "" for the root
	ids     []proto.ID
	options *Tree // has no nodes
}

// Subtree returns the image at path, or nil if there is no such node. It costs as much as
// [Tree.Image] and needs the same locking.
func (t *Tree) Subtree(path string, ids []proto.ID) *Subtree {
	top := t.resolve(path)
	if top == 0 {
		return nil
	}
	return &Subtree{t.Image(), top, t.pathOf(top), ids, &Tree{opts: t.opts}}
}

// Top returns the node at which the image begins.
func (s *Subtree) Top() *Node { return s.image.node(s.top) }

// Readable reports whether the client may read the data and the children of n.
func (s *Subtree) Readable(n *Node) bool {
	return s.options.Permits(s.image.acls[n.acl], proto.PermRead, s.ids)
}

// Stat returns n's metadata as clients see it.
func (s *Subtree) Stat(n *Node) (st proto.Stat) {
	s.options.Stat(n, &st)
	return st
}

// firstChild returns 0 if n has no children or the client may not list them.
func (s *Subtree) firstChild(n *Node) uint32 {
	if n.firstChild == 0 || !s.Readable(n) {
		return 0
	}
	return n.firstChild
}

// Children yields the children of the top node in no particular order, if it is readable.
func (s *Subtree) Children(yield func(*Node) bool) {
	for idx := s.firstChild(s.Top()); idx != 0 && yield(s.image.node(idx)); {
		idx = s.image.node(idx).next
	}
}

// Descendants yields the nodes that the client can find by listing children, each after its parent.
// path is valid only until yield returns.
func (s *Subtree) Descendants(yield func(path string, n *Node) bool) {
	path, top := []byte(s.path), s.Top()
	for idx := s.firstChild(top); idx != 0; {
		n := s.image.node(idx)
		path = append(append(path, '/'), n.Name()...)
		if !yield(unsafe.String(unsafe.SliceData(path), len(path)), n) {
			return
		}
		for idx = s.firstChild(n); idx == 0 && n != top; n = s.image.node(n.parent) {
			path, idx = path[:len(path)-len(n.Name())-1], n.next
		}
	}
}

// SomeEphemerals returns the paths of at most limit ephemeral nodes of a session, and the number of
// all its ephemeral nodes.
func (t *Tree) SomeEphemerals(s proto.SessionID, limit int) (paths []string, total int) {
	all := t.owned.sessions[s]
	for _, idx := range all[:min(limit, len(all))] {
		paths = append(paths, t.pathOf(idx))
	}
	return paths, len(all)
}
