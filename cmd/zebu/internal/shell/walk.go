package shell

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sync/errgroup"

	"zebu/internal/client"
	"zebu/proto"
)

// node is a node that a walk has read.
type node struct {
	path     string
	depth    int    // 0 for the first node of the walk
	last     []bool // says for each level of the path whether its node is the last child
	data     []byte
	stat     proto.Stat
	children []string
	acl      []proto.ACL

	err       error   // of reading the node
	requested int     // the number of children that the walk has read
	ahead     []*node // those of them that it has not visited
}

// walkOptions select what a walk reads besides metadata and children. At most one of data and acl
// may be set.
type walkOptions struct {
	data  bool
	acl   bool
	watch bool // set a watch for children
	depth int  // levels below the first node; 0 for all
	// skipProtected continues after nodes that the session may not read. If there are any, the walk
	// ends with a [skippedError].
	skipProtected bool
}

// concurrency is the number of requests that a recursive command has in flight. More would need
// fewer round trips, but more memory.
const concurrency = 256

// walk visits a node and everything below it: parents first, and children in order. It skips nodes
// that are deleted meanwhile.
func (c *call) walk(
	ctx context.Context, path string, o walkOptions, visit func(*node) error,
) error {
	return walkFrom(ctx, c.zk, path, o, visit)
}

func walkFrom(
	ctx context.Context, c *client.Client, path string, o walkOptions, visit func(*node) error,
) error {
	read := func(ctx context.Context, n *node) error { return readNode(ctx, c, n, o) }
	w := walker{walkOptions: o, read: read, visit: visit}
	return w.run(ctx, path)
}

// walker visits nodes in order, and reads ahead across directories. It holds at most about
// [concurrency] nodes per level of the tree.
type walker struct {
	walkOptions
	read  func(context.Context, *node) error // called concurrently
	visit func(*node) error

	unread  []*node // the nodes with unread children; those of the last one are visited first
	skipped skippedError
}

// skippedError ends a walk that has skipped protected nodes.
type skippedError struct {
	first error
	count int
}

func (e *skippedError) Error() string {
	return fmt.Sprintf("%v\nProtected nodes skipped: %d, and all nodes below them", e.first, e.count)
}

func (e *skippedError) Unwrap() error { return e.first }

func (w *walker) run(ctx context.Context, path string) error {
	root := &node{path: path}
	if err := w.read(ctx, root); err != nil {
		return withPath(path, err)
	}
	w.queueChildren(root)
	err := w.descend(ctx, root)
	if err == nil && w.skipped.count > 0 {
		return &w.skipped
	}
	return err
}

func (w *walker) entersChildren(n *node) bool {
	return len(n.children) > 0 && (w.depth == 0 || n.depth < w.depth)
}

func (w *walker) queueChildren(n *node) {
	if n.err == nil && w.entersChildren(n) {
		w.unread = append(w.unread, n)
	}
}

func (w *walker) descend(ctx context.Context, n *node) error {
	if err := w.visit(n); err != nil || !w.entersChildren(n) {
		return err
	}
	for range n.children {
		if len(n.ahead) == 0 {
			w.readAhead(ctx)
		}
		child := n.ahead[0]
		n.ahead[0], n.ahead = nil, n.ahead[1:]
		switch err := withPath(child.path, child.err); {
		case isNoNode(err):
		case w.skipProtected && errors.Is(err, proto.ErrNoAuth):
			w.skipped = skippedError{cmp.Or(w.skipped.first, err), w.skipped.count + 1}
		case err != nil:
			return err
		default:
			if err := w.descend(ctx, child); err != nil {
				return err
			}
		}
	}
	return nil
}

// readAhead reads the unread nodes that will be visited first.
func (w *walker) readAhead(ctx context.Context) {
	var batch []*node
	for len(w.unread) > 0 && len(batch) < concurrency {
		up := w.unread[len(w.unread)-1]
		n := &node{path: client.Join(up.path, up.children[up.requested]), depth: up.depth + 1}
		up.requested++
		isLast := up.requested == len(up.children)
		if isLast {
			w.unread = slices.Delete(w.unread, len(w.unread)-1, len(w.unread))
		}
		n.last = append(slices.Clip(up.last), isLast)
		up.ahead, batch = append(up.ahead, n), append(batch, n)
	}
	_ = concurrently(ctx, batch, func(ctx context.Context, n *node) error {
		n.err = w.read(ctx, n) // reported when the walk reaches the node
		return nil
	})
	for _, n := range slices.Backward(batch) {
		w.queueChildren(n)
	}
}

// concurrently calls f for each item, up to [concurrency] at a time. The first error cancels the
// context of the other calls.
func concurrently[T any](ctx context.Context, items []T, f func(context.Context, T) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for _, item := range items {
		group.Go(func() error { return f(ctx, item) })
	}
	return group.Wait()
}

// readNode fills in a node. The metadata is that of its data or ACL, if these are read.
func readNode(ctx context.Context, c *client.Client, n *node, o walkOptions) (err error) {
	switch {
	case o.data:
		n.data, n.stat, err = c.Get(ctx, n.path, false)
	case o.acl:
		n.acl, n.stat, err = c.ACL(ctx, n.path)
	default:
		n.children, n.stat, err = c.Children(ctx, n.path, o.watch)
		return err
	}
	if err == nil && n.stat.NumChildren > 0 {
		n.children, _, err = c.Children(ctx, n.path, o.watch)
	}
	return err
}

// isNoNode reports whether err says that the node does not exist.
func isNoNode(err error) bool { return errors.Is(err, proto.ErrNoNode) }
