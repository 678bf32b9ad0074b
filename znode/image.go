package znode

import (
	"slices"
	"unsafe"

	"zebu/proto"
)

// Image is the immutable state of a tree after one transaction. Another goroutine can use it while
// the tree changes. It need not be closed: the garbage collector frees the chunks that it shares
// with the tree.
type Image struct {
	chunks    []*chunk
	acls      [][]proto.ACL // nil for unused indexes
	count     int
	zxid      proto.Zxid
	digest    uint64
	hasDigest bool
}

// Image returns an image of the current tree. It copies one pointer for every 64 nodes and one for
// each distinct access control list. The next change of a node copies its chunk, once for each
// image. The caller must exclude other calls that change the tree, but readers may continue.
func (t *Tree) Image() *Image {
	img := &Image{
		chunks: slices.Clone(t.chunks),
		acls:   make([][]proto.ACL, len(t.acls.entries)),
		count:  t.count,
		zxid:   t.last,
	}
	img.digest, img.hasDigest = t.Digest()
	for i := range t.acls.entries {
		if e := &t.acls.entries[i]; e.refs > 0 && (uint32(i) != aclNoPermissions || e.refs > 1) {
			img.acls[i] = e.list
		}
	}
	t.gen++
	return img
}

// Zxid returns the zxid of the last transaction in the image.
func (img *Image) Zxid() proto.Zxid { return img.zxid }

// Digest returns the image's digest. It returns false if digests are off.
func (img *Image) Digest() (uint64, bool) { return img.digest, img.hasDigest }

// Err returns nil, because reading an image in memory cannot fail.
func (img *Image) Err() error { return nil }

// NumNodes returns the number of nodes. It counts the root once.
func (img *Image) NumNodes() int { return img.count }

// NumACLs returns the number of lists that ACLs yields.
func (img *Image) NumACLs() int {
	n := 0
	img.ACLs(func(int64, []proto.ACL) bool {
		n++
		return true
	})
	return n
}

// ACLs yields each access control list in ascending order of ids, except the predefined one with id
// -1.
func (img *Image) ACLs(yield func(id int64, acl []proto.ACL) bool) {
	for i, l := range img.acls {
		if uint32(i) != aclOpen && l != nil && !yield(int64(i), l) {
			return
		}
	}
}

func (img *Image) node(idx uint32) *Node { return img.chunks[idx/chunkLen].node(idx) }

// Nodes yields each node after its parent. The root's path is "". path, data and st are valid only
// until yield returns.
func (img *Image) Nodes(
	yield func(path string, data []byte, aclID int64, st *proto.StatPersisted) bool,
) {
	var st proto.StatPersisted
	var path []byte
	ahead, passed := uint32(root), 0 // the nodes before ahead have been prefetched
	for idx := uint32(root); ; passed++ {
		if passed%PrefetchSize == 0 {
			ahead, _ = img.prefetchPayloads(ahead)
		}
		n := img.node(idx)
		n.persisted(&st)
		acl := int64(n.acl)
		if n.acl == aclOpen {
			acl = -1
		}
		if !yield(unsafe.String(unsafe.SliceData(path), len(path)), n.Data(), acl, &st) {
			return
		}
		var leftBytes int
		idx, leftBytes = img.after(n)
		if idx == 0 {
			return
		}
		path = append(append(path[:len(path)-leftBytes], '/'), img.node(idx).Name()...)
	}
}

// after returns the node that Nodes yields after n, or 0. Its parent's path is that of n without
// the last leftBytes.
func (img *Image) after(n *Node) (next uint32, leftBytes int) {
	next = n.firstChild
	for next == 0 && n.parent != 0 {
		leftBytes += 1 + len(n.Name())
		next = n.next
		if next == 0 {
			n = img.node(n.parent)
		}
	}
	return next, leftBytes
}
