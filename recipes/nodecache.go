package recipes

// NodeCache keeps a copy of one node, which need not exist.
//
// Changes appear in the copy soon, and the last state always does. States that are replaced quickly
// may be skipped. The copy survives the loss of connections, sessions and servers. While no server
// can be reached, it stays unchanged, however old it is. A node that the client may no longer read
// is removed. No watch reports a change of its ACL, so only a new cache finds it again.
type NodeCache struct{ *cache }

// NewNodeCache returns a cache of the node at path. One goroutine calls the functions with every
// change. They must not close the cache.
func NewNodeCache(c *Client, path string, onChange ...func(Change)) *NodeCache {
	return &NodeCache{newCache(c, path, cacheOptions{onChange: onChange})}
}

// Node returns the node, if the cache has it.
func (c *NodeCache) Node() (Node, bool) { return c.get(c.root) }
