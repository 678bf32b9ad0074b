package recipes

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/go-zookeeper/zk"
)

// Node is a node in a cache. Do not modify its data.
type Node struct {
	Path string
	Data []byte
	Stat zk.Stat
}

// ChangeType is the type of a [Change].
type ChangeType int

// The types of changes.
const (
	Added ChangeType = iota
	Updated
	Removed // Node has the last known state
)

// Change is a change that a cache has noticed. Several changes of a node in quick succession may
// appear as one.
type Change struct {
	Type ChangeType
	Node Node
}

// cache keeps a copy of a node, its children, or its whole tree. It uses one-shot watches, because
// go-zookeeper does not support persistent ones. Each cached node has a watch, which is set again
// with every read. So the cache never misses the last state.
//
// While no server can be reached, the copy stays unchanged. After the loss of a session, the cache
// reads every node again.
type cache struct {
	c         *Client
	root      string
	depth     int // levels of nodes below the root that are cached; -1 for all
	onChange  []func(Change)
	ready     chan struct{} // closed when everything has been read once
	readyOnce sync.Once
	stop      context.CancelFunc
	ended     chan struct{}

	mu    sync.Mutex
	nodes map[string]*cached
	err   error // the error of the last read that the server rejected

	dirtyMu sync.Mutex // go-zookeeper's goroutines lock it: hold it only briefly
	dirty   map[string]nodePart
	order   []string
	wake    chan struct{}
}

// cached is a node with the names of its cached children.
type cached struct {
	node     Node
	children map[string]bool
}

// nodePart is a set of the parts of a node that must be read.
type nodePart int

const (
	data nodePart = 1 << iota
	nodeChildren
)

// newCache starts a cache. One goroutine calls the functions in onChange with every change, in
// order. They must not close the cache.
func newCache(c *Client, root string, depth int, onChange []func(Change)) *cache {
	k := &cache{
		c:        c,
		root:     path.Clean(root),
		depth:    depth,
		onChange: onChange,
		ready:    make(chan struct{}),
		ended:    make(chan struct{}),
		nodes:    map[string]*cached{},
		dirty:    map[string]nodePart{},
		wake:     make(chan struct{}, 1),
	}
	ctx, stop := context.WithCancel(context.Background())
	k.stop = stop
	unhook := c.addHook(k.handleEvent)
	k.markDirty(k.root, data|nodeChildren)
	if !c.spawn(func() {
		defer close(k.ended)
		defer unhook()
		k.run(ctx)
	}) {
		unhook()
		close(k.ended)
	}
	return k
}

// handleEvent marks what a watch has reported as changed.
func (k *cache) handleEvent(e zk.Event) {
	if e.Path != k.root && !strings.HasPrefix(e.Path, k.childPrefix(k.root)) {
		return
	}
	switch e.Type {
	case zk.EventNodeDataChanged:
		k.markDirty(e.Path, data)
	case zk.EventNodeChildrenChanged:
		k.markDirty(e.Path, nodeChildren)
	case zk.EventNodeCreated, zk.EventNodeDeleted, zk.EventNotWatching:
		k.markDirty(e.Path, data|nodeChildren)
	}
}

// childPrefix returns the prefix of the paths below p.
func (k *cache) childPrefix(p string) string {
	if p == "/" {
		return p
	}
	return p + "/"
}

// level returns how many levels below the root p is.
func (k *cache) level(p string) int {
	if p == k.root {
		return 0
	}
	return strings.Count(p[len(k.childPrefix(k.root)):], "/") + 1
}

func (k *cache) markDirty(p string, a nodePart) {
	k.dirtyMu.Lock()
	defer k.dirtyMu.Unlock()
	if k.dirty[p] == 0 {
		k.order = append(k.order, p)
	}
	k.dirty[p] |= a
	select {
	case k.wake <- struct{}{}:
	default:
	}
}

func (k *cache) next() (string, nodePart) {
	k.dirtyMu.Lock()
	defer k.dirtyMu.Unlock()
	if len(k.order) == 0 {
		return "", 0
	}
	p := k.order[0]
	k.order = k.order[1:]
	a := k.dirty[p]
	delete(k.dirty, p)
	return p, a
}

func (k *cache) run(ctx context.Context) {
	for {
		for p, a := k.next(); a != 0; p, a = k.next() {
			if err := k.refresh(ctx, p, a); err != nil {
				if ctx.Err() != nil || errors.Is(err, ErrClosed) {
					return
				}
				k.mu.Lock()
				k.err = err
				k.mu.Unlock()
			}
		}
		k.readyOnce.Do(func() { close(k.ready) })
		select {
		case <-k.wake:
		case <-ctx.Done():
			return
		case <-k.c.done:
			return
		}
	}
}

// refresh reads the changed parts of a node and sets their watches again.
func (k *cache) refresh(ctx context.Context, p string, a nodePart) error {
	if p != k.root && !k.has(path.Dir(p), path.Base(p)) {
		k.remove(p)
		return nil // no longer in the cache
	}
	if a&data != 0 {
		n, err := readWithNewWatch(ctx, k.c, readNodeW(p))
		if errors.Is(err, zk.ErrNoNode) {
			k.remove(p)
			if p != k.root {
				return nil // the watch of its parent reports when it exists again
			}
			stat, err := readWithNewWatch(ctx, k.c, readStatW(p))
			if err == nil && stat != nil {
				k.markDirty(p, data|nodeChildren)
			}
			return err
		}
		if err != nil {
			return err
		}
		k.put(Node{p, n.data, *n.stat})
	}
	if a&nodeChildren == 0 || k.level(p) == k.depth {
		return nil
	}
	names, err := readWithNewWatch(ctx, k.c, readChildrenW(p))
	if errors.Is(err, zk.ErrNoNode) {
		k.markDirty(p, data|nodeChildren)
		return nil
	}
	if err != nil {
		return err
	}
	k.updateChildren(p, names)
	return nil
}

func (k *cache) has(parent, name string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	n := k.nodes[parent]
	return n != nil && n.children[name]
}

// put stores the state of a node.
func (k *cache) put(n Node) {
	k.mu.Lock()
	old := k.nodes[n.Path]
	kind := Added
	switch {
	case old == nil:
		k.nodes[n.Path] = &cached{node: n, children: map[string]bool{}}
	case old.node.Stat.Czxid == n.Stat.Czxid && old.node.Stat.Mzxid == n.Stat.Mzxid:
		old.node.Stat = n.Stat
		k.mu.Unlock()
		return
	default:
		kind = Updated
		old.node = n
	}
	k.mu.Unlock()
	k.notify(Change{kind, n})
}

// updateChildren compares the children of a node with the cached ones.
func (k *cache) updateChildren(p string, names []string) {
	k.mu.Lock()
	n := k.nodes[p]
	if n == nil {
		k.mu.Unlock()
		return
	}
	now := map[string]bool{}
	var gone, added []string
	for _, name := range names {
		now[name] = true
		if !n.children[name] {
			added = append(added, name)
		}
	}
	for name := range n.children {
		if !now[name] {
			gone = append(gone, name)
		}
	}
	n.children = now
	k.mu.Unlock()
	for _, name := range slices.Sorted(slices.Values(gone)) {
		k.remove(path.Join(p, name))
	}
	for _, name := range slices.Sorted(slices.Values(added)) {
		k.markDirty(path.Join(p, name), data|nodeChildren)
	}
}

// remove removes a node and everything below it, children before parents.
func (k *cache) remove(p string) {
	k.mu.Lock()
	n := k.nodes[p]
	// Remove the name even if the node was never read, so that a new node with it is noticed.
	if parent := k.nodes[path.Dir(p)]; parent != nil && p != k.root {
		delete(parent.children, path.Base(p))
	}
	k.mu.Unlock()
	if n == nil {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(n.children)) {
		k.remove(path.Join(p, name))
	}
	k.mu.Lock()
	delete(k.nodes, p)
	k.mu.Unlock()
	k.notify(Change{Removed, n.node})
}

func (k *cache) notify(c Change) {
	for _, f := range k.onChange {
		f(c)
	}
}

// Ready waits until everything has been read once. It returns an error if the server has rejected a
// read.
func (k *cache) Ready(ctx context.Context) error {
	if err := k.c.await(ctx, k.ready); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.err
}

// Close stops the updates and waits until no function is being called. The cached nodes can still
// be read.
func (k *cache) Close() {
	k.stop()
	<-k.ended
}

func (k *cache) get(p string) (Node, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if n := k.nodes[p]; n != nil {
		return n.node, true
	}
	return Node{}, false
}

// all returns the cached nodes, sorted by path.
func (k *cache) all() []Node {
	k.mu.Lock()
	defer k.mu.Unlock()
	nodes := make([]Node, 0, len(k.nodes))
	for _, n := range k.nodes {
		nodes = append(nodes, n.node)
	}
	slices.SortFunc(nodes, func(a, b Node) int { return strings.Compare(a.Path, b.Path) })
	return nodes
}
