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
	client    *Client
	root      string
	depth     int                    // levels of nodes below the root that are cached; -1 for all
	wanted    func(name string) bool // selects the nodes below the root; nil for all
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
	// exhausted has the nodes without sequence numbers. A new child does not change their pzxid, so
	// a server cannot report one that was created while the client had no connection.
	exhausted map[string]bool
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
func newCache(client *Client, root string, depth int, onChange []func(Change)) *cache {
	return newPartialCache(client, root, depth, nil, onChange)
}

// newPartialCache is newCache for the nodes whose names are wanted. It reads no others.
func newPartialCache(
	client *Client, root string, depth int, wanted func(name string) bool, onChange []func(Change),
) *cache {
	c := &cache{
		client:   client,
		root:     path.Clean(root),
		depth:    depth,
		wanted:   wanted,
		onChange: onChange,
		ready:    make(chan struct{}),
		ended:    make(chan struct{}),
		nodes:    map[string]*cached{},
		dirty:    map[string]nodePart{},
		wake:     make(chan struct{}, 1),

		exhausted: map[string]bool{},
	}
	ctx, stop := context.WithCancel(context.Background())
	c.stop = stop
	unhook := client.addHook(c.handleEvent)
	c.markDirty(c.root, data|nodeChildren)
	if !client.spawn(func() {
		defer close(c.ended)
		defer unhook()
		c.run(ctx)
	}) {
		unhook()
		close(c.ended)
	}
	return c
}

// handleEvent marks what a watch has reported as changed.
func (c *cache) handleEvent(e zk.Event) {
	if e.Type == zk.EventSession && e.State == zk.StateHasSession {
		for _, p := range c.takeExhausted() {
			c.markDirty(p, nodeChildren)
		}
	}
	if e.Path != c.root && !strings.HasPrefix(e.Path, c.childPrefix(c.root)) {
		return
	}
	switch e.Type {
	case zk.EventNodeDataChanged:
		c.markDirty(e.Path, data)
	case zk.EventNodeChildrenChanged:
		c.markDirty(e.Path, nodeChildren)
	case zk.EventNodeCreated, zk.EventNodeDeleted, zk.EventNotWatching:
		c.markDirty(e.Path, data|nodeChildren)
	}
}

// childPrefix returns the prefix of the paths below p.
func (c *cache) childPrefix(p string) string {
	if p == "/" {
		return p
	}
	return p + "/"
}

// level returns how many levels below the root p is.
func (c *cache) level(p string) int {
	if p == c.root {
		return 0
	}
	return strings.Count(p[len(c.childPrefix(c.root)):], "/") + 1
}

func (c *cache) markDirty(p string, a nodePart) {
	c.dirtyMu.Lock()
	defer c.dirtyMu.Unlock()
	if c.dirty[p] == 0 {
		c.order = append(c.order, p)
	}
	c.dirty[p] |= a
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

func (c *cache) next() (string, nodePart) {
	c.dirtyMu.Lock()
	defer c.dirtyMu.Unlock()
	if len(c.order) == 0 {
		return "", 0
	}
	p := c.order[0]
	c.order = c.order[1:]
	a := c.dirty[p]
	delete(c.dirty, p)
	return p, a
}

func (c *cache) run(ctx context.Context) {
	for {
		for p, a := c.next(); a != 0; p, a = c.next() {
			if err := c.refresh(ctx, p, a); err != nil {
				if ctx.Err() != nil || errors.Is(err, ErrClosed) {
					return
				}
				c.mu.Lock()
				c.err = err
				c.mu.Unlock()
			}
		}
		c.readyOnce.Do(func() { close(c.ready) })
		select {
		case <-c.wake:
		case <-ctx.Done():
			return
		case <-c.client.done:
			return
		}
	}
}

// refresh reads the changed parts of a node and sets their watches again.
func (c *cache) refresh(ctx context.Context, p string, a nodePart) error {
	if p != c.root && !c.has(path.Dir(p), path.Base(p)) {
		c.remove(p)
		return nil // no longer in the cache
	}
	if a&data != 0 {
		n, err := readWithNewWatch(ctx, c.client, readNodeW(p))
		if errors.Is(err, zk.ErrNoNode) {
			c.remove(p)
			if p != c.root {
				return nil // the watch of its parent reports when it exists again
			}
			stat, err := readWithNewWatch(ctx, c.client, readStatW(p))
			if err == nil && stat != nil {
				c.markDirty(p, data|nodeChildren)
			}
			return err
		}
		if err != nil {
			return err
		}
		c.put(Node{p, n.data, *n.stat})
	}
	if a&nodeChildren == 0 || c.level(p) == c.depth {
		return nil
	}
	names, err := c.readChildren(ctx, p)
	if errors.Is(err, zk.ErrNoNode) {
		c.markDirty(p, data|nodeChildren)
		return nil
	}
	if err != nil {
		return err
	}
	if c.wanted != nil {
		names = slices.DeleteFunc(names, func(name string) bool { return !c.wanted(name) })
	}
	c.updateChildren(p, names)
	return nil
}

// readChildren reads and watches the children of a node.
func (c *cache) readChildren(ctx context.Context, p string) ([]string, error) {
	return retry(ctx, c.client, func(conn *zk.Conn) ([]string, error) {
		names, stat, _, err := conn.ChildrenW(p)
		if err == nil && isExhausted(stat) {
			c.dirtyMu.Lock()
			defer c.dirtyMu.Unlock()
			c.exhausted[p] = true
		}
		return names, err
	})
}

func (c *cache) takeExhausted() []string {
	c.dirtyMu.Lock()
	defer c.dirtyMu.Unlock()
	defer clear(c.exhausted)
	return slices.Sorted(maps.Keys(c.exhausted))
}

func (c *cache) has(parent, name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := c.nodes[parent]
	return n != nil && n.children[name]
}

// put stores the state of a node.
func (c *cache) put(n Node) {
	c.mu.Lock()
	old := c.nodes[n.Path]
	kind := Added
	switch {
	case old == nil:
		c.nodes[n.Path] = &cached{node: n, children: map[string]bool{}}
	case old.node.Stat.Czxid == n.Stat.Czxid && old.node.Stat.Mzxid == n.Stat.Mzxid:
		old.node.Stat = n.Stat
		c.mu.Unlock()
		return
	default:
		kind = Updated
		old.node = n
	}
	c.mu.Unlock()
	c.notify(Change{kind, n})
}

// updateChildren compares the children of a node with the cached ones.
func (c *cache) updateChildren(p string, names []string) {
	c.mu.Lock()
	n := c.nodes[p]
	if n == nil {
		c.mu.Unlock()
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
	c.mu.Unlock()
	for _, name := range slices.Sorted(slices.Values(gone)) {
		c.remove(path.Join(p, name))
	}
	for _, name := range slices.Sorted(slices.Values(added)) {
		c.markDirty(path.Join(p, name), data|nodeChildren)
	}
}

// remove removes a node and everything below it, children before parents.
func (c *cache) remove(p string) {
	c.mu.Lock()
	n := c.nodes[p]
	// Remove the name even if the node was never read, so that a new node with it is noticed.
	if parent := c.nodes[path.Dir(p)]; parent != nil && p != c.root {
		delete(parent.children, path.Base(p))
	}
	c.mu.Unlock()
	if n == nil {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(n.children)) {
		c.remove(path.Join(p, name))
	}
	c.mu.Lock()
	delete(c.nodes, p)
	c.mu.Unlock()
	c.notify(Change{Removed, n.node})
}

func (c *cache) notify(change Change) {
	for _, f := range c.onChange {
		f(change)
	}
}

// Ready waits until everything has been read once. It returns an error if the server has rejected a
// read.
func (c *cache) Ready(ctx context.Context) error {
	if err := c.client.await(ctx, c.ready); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Close stops the updates and waits until no function is being called. The cached nodes can still
// be read.
func (c *cache) Close() {
	c.stop()
	<-c.ended
}

func (c *cache) get(p string) (Node, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if n := c.nodes[p]; n != nil {
		return n.node, true
	}
	return Node{}, false
}

// all returns the cached nodes, sorted by path.
func (c *cache) all() []Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	nodes := make([]Node, 0, len(c.nodes))
	for _, n := range c.nodes {
		nodes = append(nodes, n.node)
	}
	slices.SortFunc(nodes, func(a, b Node) int { return strings.Compare(a.Path, b.Path) })
	return nodes
}
