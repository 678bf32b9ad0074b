package recipes

import "path"

// ChildrenCache keeps a copy of the children of a node, with their data. The guarantees of
// [NodeCache] hold for each child. Two children may be copies from different moments.
type ChildrenCache struct{ *cache }

// NewChildrenCache returns a cache of the children of a node, which need not exist. One goroutine
// calls the functions with every change of a child. They must not close the cache.
func NewChildrenCache(c *Client, dir string, onChange ...func(Change)) *ChildrenCache {
	dir = path.Clean(dir)
	filtered := make([]func(Change), len(onChange))
	for i, f := range onChange {
		filtered[i] = func(ch Change) {
			if ch.Node.Path != dir {
				f(ch)
			}
		}
	}
	return &ChildrenCache{newCache(c, dir, cacheOptions{depth: 1, onChange: filtered})}
}

// Children returns the children, sorted by name.
func (c *ChildrenCache) Children() []Node {
	nodes := c.all()
	if len(nodes) > 0 && nodes[0].Path == c.root {
		nodes = nodes[1:]
	}
	return nodes
}

// Child returns the child with the given name.
func (c *ChildrenCache) Child(name string) (Node, bool) { return c.get(path.Join(c.root, name)) }
