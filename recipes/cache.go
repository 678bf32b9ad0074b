package recipes

import (
	"cmp"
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
// Only a listing of its parent adds or removes a node below the root. So the cached children are
// those of one moment, unless one of them disappeared before its first read.
//
// While no server can be reached, the copy stays unchanged. After the loss of a session, the cache
// reads every node again.
type cache struct {
	client *Client
	root   string
	cacheOptions
	changes map[string]Change // by path: the difference since the last call of onComplete
	ready   chan struct{}     // closed when everything has been read once
	stop    context.CancelFunc
	ended   chan struct{}

	mu    sync.Mutex
	nodes map[string]*cached
	err   error // the error of the last read that the server rejected

	dirtyMu sync.Mutex // go-zookeeper's goroutines lock it: hold it only briefly
	dirty   map[string]nodePart
	wake    chan struct{}
	// exhausted has the nodes without sequence numbers. A new child does not change their pzxid, so
	// a server cannot report one that was created while the client had no connection.
	exhausted map[string]bool
}

// cacheOptions configure a cache. One goroutine calls the functions. They must not close the cache.
type cacheOptions struct {
	depth    int                    // levels of nodes below the root that are cached; -1 for all
	wanted   func(name string) bool // selects the nodes below the root; nil for all
	onChange []func(Change)         // get every change, in order
	// onComplete gets the changes below the root, one per path, whenever the cache has the data of
	// all listed nodes. Ready waits for its first call, which may have no changes.
	onComplete func([]Change)
	// rejected gets the error of a rejected read of the root, if it has room. It may be nil.
	rejected chan<- error
}

// cached is a node with the names of its cached children.
type cached struct {
	node     Node
	children map[string]bool // false for one that a read has not found, and that has no watch
}

// nodePart is a set of the parts of a node that must be read.
type nodePart int

const (
	data nodePart = 1 << iota
	nodeChildren
)

// newCache starts a cache.
func newCache(client *Client, root string, o cacheOptions) *cache {
	c := &cache{
		client:       client,
		root:         path.Clean(root),
		cacheOptions: o,
		changes:      map[string]Change{},
		ready:        make(chan struct{}),
		ended:        make(chan struct{}),
		nodes:        map[string]*cached{},
		dirty:        map[string]nodePart{},
		wake:         make(chan struct{}, 1),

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
	c.dirty[p] |= a
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// partRead is the read of one part of a node.
type partRead struct {
	path string
	part nodePart
}

// partValue is the result of a partRead.
type partValue struct {
	node  node
	names []string
}

func (c *cache) run(ctx context.Context) {
	for isReady := false; c.client.await(ctx, c.wake) == nil; {
		// The first pass may begin between the events of one transaction.
		for pass, isComplete := 0, false; pass < 2 || (!isComplete && c.onComplete != nil); pass++ {
			var err error
			if isComplete, err = c.refresh(ctx); err != nil {
				return
			}
		}
		if c.onComplete != nil && (!isReady || len(c.changes) > 0) {
			c.onComplete(c.takeChanges())
		}
		if !isReady {
			isReady = true
			close(c.ready)
		}
	}
}

// refresh reads the changed parts of all nodes and sets their watches again. Then it does that for
// the new children, level by level. The result is not complete if a listed node has disappeared
// before its first read. It fails only if ctx or the client ends.
func (c *cache) refresh(ctx context.Context) (isComplete bool, err error) {
	isComplete = true
	c.dirtyMu.Lock()
	dirty := c.dirty
	c.dirty = map[string]nodePart{}
	c.dirtyMu.Unlock()
	for len(dirty) > 0 {
		reads := c.plan(dirty)
		outcomes, err := readAll(ctx, c.client, reads, c.read)
		if err != nil {
			return false, err
		}
		unread := map[string]nodePart{}
		for i, r := range reads {
			parent, isGone := path.Dir(r.path), errors.Is(outcomes[i].err, zk.ErrNoNode)
			if isGone && r.path != c.root && dirty[parent]&nodeChildren == 0 {
				_, wasRead := c.get(r.path)
				isComplete = isComplete && wasRead
				c.markDirty(parent, nodeChildren) // after a reconnect, its event can come much later
			}
			if r.part == data {
				err = c.applyData(ctx, r.path, outcomes[i])
			} else {
				err = c.applyChildren(r.path, outcomes[i], unread)
			}
			if ctx.Err() != nil || errors.Is(err, ErrClosed) {
				return false, cmp.Or(ctx.Err(), err)
			}
			if err != nil {
				c.recordRejection(r.path, err)
			}
		}
		dirty = unread
	}
	return isComplete, nil
}

func (c *cache) recordRejection(p string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = err
	if p == c.root {
		select {
		case c.rejected <- err:
		default:
		}
	}
}

// plan returns the reads for the dirty nodes, in the order in which to apply them. The server
// executes them in any order. Lists come last, so that they restore a child that was missing when
// its data was read.
func (c *cache) plan(dirty map[string]nodePart) []partRead {
	paths := slices.DeleteFunc(slices.Sorted(maps.Keys(dirty)), c.isUnlisted)
	var nodes, lists []partRead
	for _, p := range paths {
		if dirty[p]&data != 0 {
			nodes = append(nodes, partRead{p, data})
		}
		if dirty[p]&nodeChildren != 0 && c.level(p) != c.depth {
			lists = append(lists, partRead{p, nodeChildren})
		}
	}
	return append(nodes, lists...)
}

// read reads and watches a part of a node. The cache receives the event through its hook.
func (c *cache) read(conn *zk.Conn, r partRead) (partValue, error) {
	if r.part == data {
		n, _, err := readNodeW(r.path)(conn)
		return partValue{node: n}, err
	}
	l, _, err := readListingW(r.path)(conn)
	if err == nil && isExhausted(l.stat) {
		c.dirtyMu.Lock()
		defer c.dirtyMu.Unlock()
		c.exhausted[r.path] = true
	}
	return partValue{names: l.names}, err
}

func (c *cache) applyData(ctx context.Context, p string, o outcome[partValue]) error {
	if c.isUnlisted(p) {
		return nil
	}
	if o.err == nil {
		c.put(Node{p, o.value.node.data, *o.value.node.stat})
	}
	// The copy may be outdated. But without its root, a cache would lose all nodes for good.
	if errors.Is(o.err, zk.ErrNoAuth) && (p != c.root || c.depth == 0) {
		c.remove(p)
	}
	if !errors.Is(o.err, zk.ErrNoNode) {
		return o.err
	}
	if p != c.root {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.nodes[path.Dir(p)].children[path.Base(p)] = false // a listing removes or rereads it
		return nil
	}
	c.remove(p)
	stat, err := readWithNewWatch(ctx, c.client, readStatW(p))
	if err == nil && stat != nil {
		c.markDirty(p, data|nodeChildren)
	}
	return err
}

// applyChildren adds the new children of a node to unread.
func (c *cache) applyChildren(p string, o outcome[partValue], unread map[string]nodePart) error {
	if _, isCached := c.get(p); !isCached {
		return nil
	}
	if errors.Is(o.err, zk.ErrNoNode) {
		c.updateChildren(p, nil)
		c.markDirty(p, data|nodeChildren)
		return nil
	}
	if o.err != nil {
		c.updateChildren(p, c.foundChildren(p))
		return o.err
	}
	names := o.value.names
	if c.wanted != nil {
		names = slices.DeleteFunc(names, func(name string) bool { return !c.wanted(name) })
	}
	for _, name := range c.updateChildren(p, names) {
		unread[path.Join(p, name)] = data | nodeChildren
	}
	return nil
}

// foundChildren returns the children of a cached node, except those that a read has not found.
func (c *cache) foundChildren(p string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	children := c.nodes[p].children
	isGone := func(name string) bool { return !children[name] }
	return slices.DeleteFunc(slices.Collect(maps.Keys(children)), isGone)
}

func (c *cache) takeExhausted() []string {
	c.dirtyMu.Lock()
	defer c.dirtyMu.Unlock()
	defer clear(c.exhausted)
	return slices.Sorted(maps.Keys(c.exhausted))
}

// isUnlisted reports whether p must not be read until its parent lists it.
func (c *cache) isUnlisted(p string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	parent := c.nodes[path.Dir(p)]
	return p != c.root && (parent == nil || !parent.children[path.Base(p)])
}

// put stores the state of a node.
func (c *cache) put(n Node) {
	c.mu.Lock()
	old := c.nodes[n.Path]
	kind := Added
	switch {
	case old == nil:
		c.nodes[n.Path] = &cached{node: n}
	case isSameNode(&old.node.Stat, &n.Stat) && old.node.Stat.Mzxid == n.Stat.Mzxid:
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

// updateChildren replaces the children of a cached node, and returns the new ones.
func (c *cache) updateChildren(p string, names []string) (added []string) {
	c.mu.Lock()
	n := c.nodes[p]
	now := make(map[string]bool, len(names))
	var gone []string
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
	return added
}

// remove removes a node and everything below it, children before parents.
func (c *cache) remove(p string) {
	c.mu.Lock()
	n := c.nodes[p]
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
	if c.onComplete == nil || change.Node.Path == c.root {
		return
	}
	p := change.Node.Path
	earlier, hasChanged := c.changes[p]
	switch {
	case !hasChanged:
	case earlier.Type == Added && change.Type == Removed:
		delete(c.changes, p)
		return
	case earlier.Type == Added:
		change.Type = Added
	case change.Type == Added:
		change.Type = Updated
	}
	c.changes[p] = change
}

// takeChanges returns the changes since its last call, sorted by path.
func (c *cache) takeChanges() []Change {
	changes := slices.SortedFunc(maps.Values(c.changes), func(a, b Change) int {
		return strings.Compare(a.Node.Path, b.Node.Path)
	})
	c.changes = map[string]Change{}
	return changes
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
