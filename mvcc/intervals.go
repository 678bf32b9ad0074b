package mvcc

import (
	"cmp"
	"hash/fnv"
)

// interval is a range of keys as in etcd's requests: a single key, all keys from key up to end, or
// all keys from key on.
type interval struct {
	key, end string
	single   bool
	open     bool // no end
}

func makeInterval(key, end []byte) interval {
	switch {
	case len(end) == 0:
		return interval{key: string(key), single: true}
	case len(end) == 1 && end[0] == 0:
		return interval{key: string(key), open: true}
	}
	return interval{key: string(key), end: string(end)}
}

func (iv interval) contains(key string) bool {
	if iv.single {
		return key == iv.key
	}
	return key >= iv.key && (iv.open || key < iv.end)
}

// intervals is a set of key ranges that finds the ranges that contain a given key. It is a treap,
// ordered by the start of the ranges. Each node has the greatest end in its subtree. Priorities are
// hashes, so the same ranges always result in the same tree.
type intervals struct {
	root *intervalNode
}

type intervalNode struct {
	group       *watcherGroup
	priority    uint32
	last        bound // the greatest end in this subtree
	left, right *intervalNode
}

// bound is the end of a range. An open one is after all keys.
type bound struct {
	key  string
	open bool
}

func (b bound) includes(key string) bool { return b.open || key < b.key }

func (b bound) compare(o bound) int {
	switch {
	case b.open && o.open:
		return 0
	case b.open:
		return 1
	case o.open:
		return -1
	}
	return cmp.Compare(b.key, o.key)
}

func (iv interval) bound() bound { return bound{iv.end, iv.open} }

func (iv interval) compare(o interval) int {
	return cmp.Or(cmp.Compare(iv.key, o.key), iv.bound().compare(o.bound()))
}

func (n *intervalNode) update() {
	n.last = n.group.keys.bound()
	for _, child := range []*intervalNode{n.left, n.right} {
		if child != nil && child.last.compare(n.last) > 0 {
			n.last = child.last
		}
	}
}

// find returns the group for exactly these keys, or nil if there is none.
func (ivs *intervals) find(iv interval) *watcherGroup {
	for n := ivs.root; n != nil; {
		switch c := iv.compare(n.group.keys); {
		case c == 0:
			return n.group
		case c < 0:
			n = n.left
		default:
			n = n.right
		}
	}
	return nil
}

// insert adds a group. There must be none for the same keys yet.
func (ivs *intervals) insert(group *watcherGroup) {
	h := fnv.New32a()
	for _, s := range []string{group.keys.key, "\x00", group.keys.end} {
		h.Write([]byte(s)) // cannot fail
	}
	ivs.root = ivs.root.insert(&intervalNode{group: group, priority: h.Sum32()})
}

func (n *intervalNode) insert(x *intervalNode) *intervalNode {
	switch {
	case n == nil:
		x.update()
		return x
	case x.priority > n.priority:
		x.left, x.right = n.split(x.group.keys)
		x.update()
		return x
	case x.group.keys.compare(n.group.keys) < 0:
		n.left = n.left.insert(x)
	default:
		n.right = n.right.insert(x)
	}
	n.update()
	return n
}

// split splits a subtree into the ranges before at and those from at on.
func (n *intervalNode) split(at interval) (before, after *intervalNode) {
	if n == nil {
		return nil, nil
	}
	if n.group.keys.compare(at) < 0 {
		n.right, after = n.right.split(at)
		n.update()
		return n, after
	}
	before, n.left = n.left.split(at)
	n.update()
	return before, n
}

// remove removes the group for exactly these keys.
func (ivs *intervals) remove(iv interval) { ivs.root = ivs.root.remove(iv) }

func (n *intervalNode) remove(iv interval) *intervalNode {
	if n == nil {
		return nil
	}
	switch c := iv.compare(n.group.keys); {
	case c == 0:
		return merge(n.left, n.right)
	case c < 0:
		n.left = n.left.remove(iv)
	default:
		n.right = n.right.remove(iv)
	}
	n.update()
	return n
}

func merge(a, b *intervalNode) *intervalNode {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case a.priority > b.priority:
		a.right = merge(a.right, b)
		a.update()
		return a
	}
	b.left = merge(a, b.left)
	b.update()
	return b
}

// stab calls f with each group whose range contains key, in the order of their starts.
func (ivs *intervals) stab(key string, f func(*watcherGroup)) { ivs.root.stab(key, f) }

func (n *intervalNode) stab(key string, f func(*watcherGroup)) {
	if n == nil || !n.last.includes(key) {
		return
	}
	n.left.stab(key, f)
	if n.group.keys.key > key {
		return
	}
	if n.group.keys.bound().includes(key) {
		f(n.group)
	}
	n.right.stab(key, f)
}
