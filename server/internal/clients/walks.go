package clients

import (
	"zebu/proto"
	"zebu/replica"
	"zebu/server/admission"
	"zebu/znode"
)

// largeSubtree is the number of descendants from which a read that visits them needs a turn.
const largeSubtree = 1000

// walksSubtree reports whether a short request can make the server visit all nodes below its path.
// The cost of other reads is counted afterwards. That is too late for these, because hundreds of
// clients can each send one at the same time.
func walksSubtree(op proto.OpCode) bool {
	return op == proto.OpGetAllChildrenNumber || op == proto.OpListRecursive ||
		op == proto.OpListWithData
}

// costOfWalk returns a cost that needs a turn if the subtree of req is large, and otherwise 0. The
// caller holds no lock.
func (c *conn) costOfWalk(req *replica.Request) int {
	tree := c.set.state.RLock().Tree()
	defer c.set.state.RUnlock()
	d := proto.NewDecoder(req.Body)
	if n := tree.Lookup(d.Str()); n != nil && countUpTo(tree, n, largeSubtree) >= largeSubtree {
		return admission.CheapRead
	}
	return 0
}

// countUpTo counts the descendants of n, but may stop when it has reached limit.
func countUpTo(tree *znode.Tree, n *znode.Node, limit int) int {
	count := n.NumChildren()
	for child := range tree.Children(n) {
		if count >= limit {
			break
		}
		count += countUpTo(tree, child, limit-count)
	}
	return count
}
