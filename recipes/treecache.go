package recipes

import "path"

// TreeCache keeps a copy of a node and everything below it. The guarantees of [NodeCache] hold for
// each node, but two nodes may be copies from different moments.
//
// Each node needs two watches on the server, because go-zookeeper does not support the persistent
// recursive watches of ZooKeeper 3.6. The nodes of each level are read concurrently.
type TreeCache struct{ *cache }

// NewTreeCache returns a cache of a tree, whose root need not exist. One goroutine calls the
// functions with every change. Parents are added before their children and removed after them. The
// functions must not close the cache.
func NewTreeCache(c *Client, root string, onChange ...func(Change)) *TreeCache {
	return &TreeCache{newCache(c, root, cacheOptions{depth: -1, onChange: onChange})}
}

// Node returns the node at an absolute path.
func (c *TreeCache) Node(p string) (Node, bool) { return c.get(path.Clean(p)) }

// Nodes returns all nodes, sorted by path.
func (c *TreeCache) Nodes() []Node { return c.all() }
