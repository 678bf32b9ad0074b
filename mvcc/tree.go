package mvcc

import "slices"

// tree is a B+ tree from keys to values. V must have no pointers. The garbage collector then marks
// four objects for a leaf of about a hundred keys, and scans only one of them.
//
// Every range response says how many keys are in the range, even if a limit returns only a few.
// Kubernetes lists in pages, so counting key by key would take most of the time. Therefore each
// node knows how many keys exist below it.
//
// The zero tree is empty. Methods that only read may run concurrently.
type tree[V treeValue] struct{ root node[V] }

// treeValue is the value of a key in a tree.
type treeValue interface {
	// exists reports whether the key counts now. It is false for the zero value.
	exists() bool
}

// node is a leaf, which has a value for each key, or an inner node, which has one child more than
// keys. The keys in children[i] are less than key i, and those in children[i+1] are not.
type node[V treeValue] struct {
	// No key below the node has been created or deleted after the revision since. So live is the
	// number of keys that exist at since and at all later revisions.
	live, since int64
	keys        keyList
	children    []*node[V]
	values      []V
}

// A node is split when it has maxNodeKeys keys, or at least minSplitKeys keys with maxNodeBytes.
const (
	maxNodeKeys  = 128
	maxNodeBytes = 64 << 10
	minSplitKeys = 4
)

func (n *node[V]) isLeaf() bool { return len(n.children) == 0 }

func (n *node[V]) isFull() bool {
	count := n.keys.len()
	return count >= maxNodeKeys || (count >= minSplitKeys && n.keys.size >= maxNodeBytes)
}

// childFor returns the position of the child that a key belongs to.
func (n *node[V]) childFor(key []byte) int {
	i, found := n.keys.search(key)
	if found {
		return i + 1
	}
	return i
}

// get returns the value of a key, or nil. The pointer is valid until the tree changes.
func (t *tree[V]) get(key []byte) *V {
	n := &t.root
	for !n.isLeaf() {
		n = n.children[n.childFor(key)]
	}
	if i, found := n.keys.search(key); found {
		return &n.values[i]
	}
	return nil
}

// update calls change with the value of a key, which is zero if the key is new. rev is the revision
// of the change. change must not use the tree.
func (t *tree[V]) update(key []byte, rev int64, change func(*V)) {
	if t.root.isFull() {
		old := t.root
		t.root = node[V]{live: old.live, since: old.since, children: []*node[V]{&old}}
		t.root.splitChild(0)
	}
	t.root.update(key, rev, change)
}

// update returns by how much the number of existing keys has changed. The node must not be full.
func (n *node[V]) update(key []byte, rev int64, change func(*V)) (added int64) {
	if n.isLeaf() {
		i, found := n.keys.search(key)
		if !found {
			var zero V
			n.keys.insert(i, key)
			n.values = insertAt(n.values, i, zero)
		}
		added = -countExisting(n.values[i : i+1])
		change(&n.values[i])
		added += countExisting(n.values[i : i+1])
	} else {
		i := n.childFor(key)
		if n.children[i].isFull() {
			n.splitChild(i)
			i = n.childFor(key)
		}
		added = n.children[i].update(key, rev, change)
	}
	if added != 0 {
		n.live, n.since = n.live+added, max(n.since, rev)
	}
	return added
}

func countExisting[V treeValue](values []V) (n int64) {
	for i := range values {
		if values[i].exists() {
			n++
		}
	}
	return n
}

// splitChild moves the upper half of the i-th child to a new child.
func (n *node[V]) splitChild(i int) {
	left := n.children[i]
	right := &node[V]{since: left.since}
	count := left.keys.len()
	half := count / 2
	separator := left.keys.key(half)
	if left.isLeaf() {
		separator = separator[:commonPrefixLen(left.keys.key(half-1), separator)+1]
		right.keys = left.keys.slice(half, count)
		right.values = slices.Clone(left.values[half:])
		left.values = slices.Clone(left.values[:half])
		right.live = countExisting(right.values)
	} else {
		right.keys = left.keys.slice(half+1, count)
		right.children = slices.Clone(left.children[half+1:])
		left.children = slices.Clone(left.children[:half+1])
		for _, child := range right.children {
			right.live += child.live
		}
	}
	left.keys = left.keys.slice(0, half)
	left.live -= right.live
	n.keys.insert(i, separator)
	n.children = insertAt(n.children, i+1, right)
}

// remove removes a key that does not count, if the tree has it.
func (t *tree[V]) remove(key []byte) {
	t.root.remove(key)
	for len(t.root.children) == 1 {
		t.root = *t.root.children[0]
	}
}

func (n *node[V]) remove(key []byte) {
	if n.isLeaf() {
		if i, found := n.keys.search(key); found {
			n.keys.remove(i)
			n.values = removeAt(n.values, i)
		}
		return
	}
	i := n.childFor(key)
	child := n.children[i]
	child.remove(key)
	switch {
	case len(child.values) == 0 && len(child.children) == 0:
		if n.keys.len() > 0 {
			n.keys.remove(max(i-1, 0))
		}
		n.children = removeAt(n.children, i)
	case i > 0 && n.children[i-1].fitsWith(child):
		n.mergeChildren(i - 1)
	case i+1 < len(n.children) && child.fitsWith(n.children[i+1]):
		n.mergeChildren(i)
	}
}

// fitsWith reports whether two nodes together would be at most half full.
func (n *node[V]) fitsWith(other *node[V]) bool {
	return n.keys.len()+other.keys.len() <= maxNodeKeys/2 &&
		n.keys.size+other.keys.size <= maxNodeBytes/2
}

// mergeChildren moves the contents of child i+1 to child i.
func (n *node[V]) mergeChildren(i int) {
	left, right := n.children[i], n.children[i+1]
	if !left.isLeaf() {
		left.keys.insert(left.keys.len(), n.keys.key(i))
	}
	left.keys.extend(&right.keys)
	left.keys = left.keys.slice(0, left.keys.len()) // finds the longest prefix
	left.values = slices.Concat(left.values, right.values)
	left.children = slices.Concat(left.children, right.children)
	left.live, left.since = left.live+right.live, max(left.since, right.since)
	n.keys.remove(i)
	n.children = removeAt(n.children, i+1)
}

// span is the range of keys from from up to but not including to. An empty bound means no bound.
type span struct{ from, to []byte }

// positions returns the keys of a leaf, or the children of an inner node, that a span covers: those
// from first up to but not including end.
func (n *node[V]) positions(s span) (first, end int) {
	end = n.keys.len()
	if len(s.to) > 0 {
		end, _ = n.keys.search(s.to)
	}
	switch {
	case !n.isLeaf():
		return n.childFor(s.from), end + 1
	case len(s.from) > 0:
		first, _ = n.keys.search(s.from)
	}
	return min(first, end), end
}

// inChild returns the span without the bounds that do not matter for child i. first and end are
// from [node.positions].
func (s span) inChild(i, first, end int) span {
	if i > first {
		s.from = nil
	}
	if i < end-1 {
		s.to = nil
	}
	return s
}

// leafVisitor gets neighbouring keys of one leaf: the offset of each in keys, and its value. It
// returns false to stop. It may keep a copy of keys, but not the slices.
type leafVisitor[V any] func(keys *keyData, offsets []int, values []V) bool

// visit calls f for the keys of a span in order. It returns false if f has.
func (n *node[V]) visit(s span, f leafVisitor[V]) bool {
	first, end := n.positions(s)
	if n.isLeaf() {
		return first == end || f(&n.keys.keyData, n.keys.offsets[first:end], n.values[first:end])
	}
	for i := first; i < end; i++ {
		if !n.children[i].visit(s.inChild(i, first, end), f) {
			return false
		}
	}
	return true
}

// count returns how many keys of a span exist at a revision. It calls countEach for the keys that
// the counts of the nodes do not cover.
func (n *node[V]) count(s span, rev int64, countEach func([]V) int64) (sum int64) {
	if len(s.from) == 0 && len(s.to) == 0 && n.since <= rev {
		return n.live
	}
	first, end := n.positions(s)
	if n.isLeaf() {
		return countEach(n.values[first:end])
	}
	for i := first; i < end; i++ {
		sum += n.children[i].count(s.inChild(i, first, end), rev, countEach)
	}
	return sum
}

// updateExisting is [tree.update] for the keys of a span that exist, in order. change must not keep
// the key.
func (t *tree[V]) updateExisting(s span, rev int64, change func(key []byte, v *V)) {
	var key []byte
	t.root.updateLeaves(s, rev, func(keys *keyData, offsets []int, values []V) {
		for i := range values {
			if values[i].exists() {
				key = keys.appendKey(key[:0], offsets[i])
				change(key, &values[i])
			}
		}
	})
}

// updateLeaves is like visit, but change may change the values. It returns by how much the number
// of existing keys has changed. No key may be created while another one is deleted.
func (n *node[V]) updateLeaves(s span, rev int64, change func(*keyData, []int, []V)) (added int64) {
	first, end := n.positions(s)
	if n.isLeaf() {
		values := n.values[first:end]
		added = -countExisting(values)
		change(&n.keys.keyData, n.keys.offsets[first:end], values)
		added += countExisting(values)
	} else {
		for i := first; i < end; i++ {
			added += n.children[i].updateLeaves(s.inChild(i, first, end), rev, change)
		}
	}
	if added != 0 {
		n.live, n.since = n.live+added, max(n.since, rev)
	}
	return added
}

// removeSpan is [tree.remove] for the keys of a span, none of which may count.
func (t *tree[V]) removeSpan(s span) {
	t.root.removeInner(s)
	var rest [][]byte
	t.root.visit(s, func(keys *keyData, offsets []int, _ []V) bool {
		for _, offset := range offsets {
			rest = append(rest, keys.appendKey(nil, offset))
		}
		return true
	})
	for _, key := range rest {
		t.remove(key)
	}
}

// removeInner removes the children between the first and the last one that a span covers, and does
// the same within these two.
func (n *node[V]) removeInner(s span) {
	first, end := n.positions(s)
	if n.isLeaf() || first >= end {
		return
	}
	for ; end-first > 2; end-- {
		n.keys.remove(first)
		n.children = removeAt(n.children, first+1)
	}
	for _, child := range n.children[first:end] {
		child.removeInner(s)
	}
}
