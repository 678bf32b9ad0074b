package znode

import (
	"cmp"
	"iter"
	"strings"

	"zebu/proto"
)

const (
	// chunkLen nodes fill an allocation of 8 KiB. A chunk of 64 nodes would need as much memory.
	// Copying a chunk takes 2 µs, and creating an image of a million nodes 25 µs.
	chunkLen = 73
	root     = 1 // node number of the root; 0 means none
)

// chunk is the unit that an [Image] shares with the tree.
type chunk [chunkLen]Node

// node returns the node with the number idx. Without the comparison, the compiler would check for
// nil by reading the start of the chunk. In a large tree that is one more cache miss.
func (c *chunk) node(idx uint32) *Node {
	if c == nil {
		panic("znode: missing chunk")
	}
	return &c[idx%chunkLen]
}

// Tree is the tree of znodes. Nodes refer to one another by number.
type Tree struct {
	opts Options

	chunks []*chunk
	gens   []uint32 // for each chunk, the value of gen when it was created or copied
	// gen counts the images taken. An image may share any chunk with an older generation.
	gen uint32
	// sharedWithList says that a ChildList shares the chunks, so gen must grow before the next
	// change.
	sharedWithList bool
	top            uint32 // lowest node number that was never used
	free           uint32 // first of the free nodes

	index  *index
	acls   aclTable
	owned  owned
	quotas map[string]struct{} // paths that have a quota

	count    int
	dataSize int64
	digest   uint64
	last     proto.Zxid

	digester digester
	txns     txnDecoder
}

// newEmpty returns a tree without any node, even the root.
func newEmpty(opts Options) *Tree {
	t := &Tree{
		opts:   opts,
		top:    root,
		index:  newIndex(),
		acls:   newACLTable(),
		owned:  newOwned(),
		quotas: map[string]struct{}{},
	}
	t.dataSize = 1 // ZooKeeper also counts the root under its second path, "/"
	return t
}

// New returns a tree with only the reserved nodes (docs/protocol/client.md#reserved-nodes).
func New(opts Options) *Tree {
	t := newEmpty(opts)
	t.addReserved()
	return t
}

// reservedPaths are the nodes that every tree has.
var reservedPaths = []string{"", proto.SystemPath, proto.QuotaPath, proto.ConfigPath}

// addReserved adds the reserved nodes that are missing.
func (t *Tree) addReserved() {
	for _, path := range reservedPaths {
		if t.resolve(path) != 0 {
			continue
		}
		var m meta
		list := openACL
		if path == proto.ConfigPath {
			m.aversion = -1
			list = readOnlyACL
		}
		parent, name := uint32(0), ""
		if path != "" {
			p, base := split(path)
			parent, name = t.resolve(p), base
		}
		t.insert(parent, name, path, []byte{}, t.acls.acquire(list), &m)
	}
}

func (t *Tree) node(idx uint32) *Node { return t.chunks[idx/chunkLen].node(idx) }

// writable returns a node for writing. It first copies the node's chunk if an image may share it.
func (t *Tree) writable(idx uint32) *Node {
	if t.sharedWithList {
		t.gen, t.sharedWithList = t.gen+1, false
	}
	c := idx / chunkLen
	if t.gens[c] != t.gen {
		private := *t.chunks[c]
		t.chunks[c] = &private
		t.gens[c] = t.gen
	}
	return t.chunks[c].node(idx)
}

// insert adds a node below parent, which must not have a child of that name. If parent is 0, the
// node is the root. The caller's reference to acl passes to the node. insert computes m.prefix and
// copies name.
func (t *Tree) insert(parent uint32, name, path string, data []byte, acl uint32, m *meta) uint32 {
	idx := t.insertWithoutIndex(parent, name, path, data, acl, m)
	if parent != 0 {
		t.indexAdd(idx)
	}
	return idx
}

func (t *Tree) insertWithoutIndex(
	parent uint32, name, path string, data []byte, acl uint32, m *meta,
) uint32 {
	idx := t.alloc()
	n := t.writable(idx)
	payload, flagsLen := makePayload(name, data)
	*n = Node{payload: payload, meta: *m, parent: parent, acl: acl, flagsLen: flagsLen}
	if isSystemPath(path) {
		n.flagsLen |= flagSystem
	}
	if parent != 0 {
		// Appending makes a tree that is loaded from a snapshot keep the order of its children.
		p := t.writable(parent)
		if p.firstChild == 0 {
			p.firstChild, n.prev = idx, idx
		} else {
			first := t.writable(p.firstChild)
			n.prev, first.prev = first.prev, idx
			t.writable(n.prev).next = idx
		}
		p.numChildren++
		t.owned.add(t.opts.kind(n.owner), n.owner, idx)
	}
	t.count++
	t.dataSize += pathLen(path) + int64(len(data))
	if t.inDigest(n) {
		n.prefix = t.digester.prefix(path, data)
		t.updateDigest(n)
	}
	return idx
}

// remove removes the node at path. The node must not be the root and must have no children.
func (t *Tree) remove(idx uint32, path string) {
	t.indexRemove(idx)
	n := t.writable(idx)
	p := t.writable(n.parent)
	if idx == p.firstChild {
		p.firstChild = n.next
	} else {
		t.writable(n.prev).next = n.next
	}
	if after := cmp.Or(n.next, p.firstChild); after != 0 {
		t.writable(after).prev = n.prev
	}
	p.numChildren--
	t.count--
	t.dataSize -= pathLen(path) + int64(n.dataLen())
	t.owned.remove(t.opts.kind(n.owner), n.owner, idx)
	t.acls.release(n.acl)
	t.digest -= uint64(n.digest)
	*n = Node{next: t.free}
	t.free = idx
}

func (t *Tree) alloc() uint32 {
	if idx := t.free; idx != 0 {
		t.free = t.node(idx).next
		return idx
	}
	idx := t.top
	t.top++
	if int(idx/chunkLen) == len(t.chunks) {
		t.chunks = append(t.chunks, new(chunk))
		t.gens = append(t.gens, t.gen)
	}
	return idx
}

func (t *Tree) inDigest(n *Node) bool { return !t.opts.NoDigest && !n.isSystem() }

// updateDigest updates the tree's digest after a change of n's metadata.
func (t *Tree) updateDigest(n *Node) {
	if t.inDigest(n) {
		d := t.digester.node(&n.meta)
		t.digest += uint64(d) - uint64(n.digest)
		n.digest = d
	}
}

// setPayload replaces n's data. It does not change the version or the times.
func (t *Tree) setPayload(n *Node, path string, data []byte) {
	t.dataSize += int64(len(data) - n.dataLen())
	payload, flagsLen := makePayload(n.Name(), data)
	n.payload, n.flagsLen = payload, flagsLen|n.flagsLen&flagSystem
	if t.inDigest(n) {
		if path == "/" {
			path = ""
		}
		n.prefix = t.digester.prefix(path, data)
	}
}

// resolve returns the number of the node at path, or 0 if there is none. Both "" and "/" are the
// root.
func (t *Tree) resolve(path string) uint32 {
	if path == "" || path == "/" {
		if t.count == 0 {
			return 0
		}
		return root
	}
	if path[0] != '/' {
		return 0
	}
	idx := uint32(root)
	for path = path[1:]; ; {
		i := strings.IndexByte(path, '/')
		if i < 0 {
			return t.find(idx, path)
		}
		idx = t.find(idx, path[:i])
		if idx == 0 {
			return 0
		}
		path = path[i+1:]
	}
}

// pathOf returns the path of a node, "" for the root.
func (t *Tree) pathOf(idx uint32) string {
	n := 0
	for i := idx; i != root; i = t.node(i).parent {
		n += 1 + len(t.node(i).Name())
	}
	b := make([]byte, n)
	for i := idx; i != root; i = t.node(i).parent {
		name := t.node(i).Name()
		n -= len(name)
		copy(b[n:], name)
		n--
		b[n] = '/'
	}
	return bytesString(b)
}

// Lookup returns the node at path, or nil if there is none. Both "" and "/" are the root.
func (t *Tree) Lookup(path string) *Node {
	if idx := t.resolve(path); idx != 0 {
		return t.node(idx)
	}
	return nil
}

// Stat sets st to n's metadata as clients see it.
func (t *Tree) Stat(n *Node, st *proto.Stat) {
	// A composite literal would be built elsewhere and then copied, in every read.
	st.Czxid, st.Mzxid, st.Pzxid = n.czxid, n.mzxid, n.pzxid
	st.Ctime, st.Mtime = n.ctime, n.mtime
	st.Version, st.Aversion = n.version, n.aversion
	// Clients see a cversion that counts creations and deletions. The number of deletions is the
	// number of creations minus the number of children.
	st.Cversion = 2*n.cversion - int32(n.numChildren)
	st.DataLength = int32(n.dataLen())
	st.NumChildren = int32(n.numChildren)
	st.EphemeralOwner = 0
	if t.opts.kind(n.owner) == ownerSession {
		st.EphemeralOwner = n.owner
	}
}

// ACL returns n's access control list, without session keys. The list never changes, and the caller
// must not modify it.
func (t *Tree) ACL(n *Node) []proto.ACL { return WithoutSessionKeys(t.acls.entries[n.acl].list) }

// Descendants returns the number of nodes below n, as getAllChildrenNumber reports it
// (docs/protocol/client.md#reads). It visits all of them, unless n is the root.
func (t *Tree) Descendants(n *Node) int {
	if n.parent == 0 {
		return t.count - 1
	}
	count, first := 0, n.firstChild
	for idx := first; idx != 0; {
		c := t.node(idx)
		count++
		switch {
		case c.firstChild != 0:
			idx = c.firstChild
		default:
			for c.next == 0 && t.node(c.parent) != n {
				c = t.node(c.parent)
			}
			idx = c.next
		}
	}
	return count
}

// Ephemerals returns the paths of a session's ephemeral nodes, in no particular order.
func (t *Tree) Ephemerals(s proto.SessionID) []string {
	l := t.owned.sessions[s]
	paths := make([]string, len(l))
	for i, idx := range l {
		paths[i] = t.pathOf(idx)
	}
	return paths
}

// EphemeralOwners yields each session that owns ephemeral nodes and the number of these nodes, in
// no particular order.
func (t *Tree) EphemeralOwners() iter.Seq2[proto.SessionID, int] {
	return func(yield func(proto.SessionID, int) bool) {
		for s, l := range t.owned.sessions {
			if !yield(s, len(l)) {
				return
			}
		}
	}
}

// NodeCount returns the number of nodes as ZooKeeper reports it. ZooKeeper counts the root twice,
// because it has two paths.
func (t *Tree) NodeCount() int { return t.count + 1 }

// EphemeralCount returns the number of ephemeral nodes.
func (t *Tree) EphemeralCount() int { return t.owned.ephemerals }

// DataSize returns ZooKeeper's approximate data size: the total length of all paths and data.
func (t *Tree) DataSize() int64 { return t.dataSize }

// Digest returns the tree's digest after LastZxid (docs/protocol/files.md#transactions). It returns
// false if digests are off.
func (t *Tree) Digest() (uint64, bool) { return t.digest, !t.opts.NoDigest }

// ACLDigest returns a digest of the nodes' access control lists, which [Tree.Digest] leaves out.
func (t *Tree) ACLDigest() uint64 { return t.acls.digest }

// LastZxid returns the zxid of the last applied transaction.
func (t *Tree) LastZxid() proto.Zxid { return t.last }

// Reapable appends to dst the paths of at most max nodes that should be removed at the time now
// (docs/protocol/client.md#node-types): empty containers, and empty TTL nodes whose TTL has passed.
// A container that never had a child is removed after maxNeverUsed, or never if that is 0. Reapable
// looks only at containers and TTL nodes.
func (t *Tree) Reapable(now, maxNeverUsed proto.Millis, max int, dst []string) []string {
	limit := len(dst) + max
	for _, list := range [][]uint32{t.owned.containers, t.owned.ttls} {
		for _, idx := range list {
			if len(dst) >= limit {
				return dst
			}
			if n := t.node(idx); n.numChildren == 0 && t.opts.due(&n.meta, now, maxNeverUsed) {
				dst = append(dst, t.pathOf(idx))
			}
		}
	}
	return dst
}

// due reports whether an empty container or TTL node should be removed.
func (o *Options) due(m *meta, now, maxNeverUsed proto.Millis) bool {
	age := now - m.mtime
	if o.kind(m.owner) == ownerTTL {
		return ttl(m.owner) != 0 && age > ttl(m.owner)
	}
	return m.cversion > 0 || (maxNeverUsed != 0 && age > maxNeverUsed)
}
