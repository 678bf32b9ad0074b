package cli

import (
	"context"
	"errors"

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
}

// walkOptions select what a walk reads besides metadata and children.
type walkOptions struct {
	data  bool
	acl   bool
	watch bool // set a watch for children
	depth int  // levels below the first node; 0 for all
}

// prefetch is the number of children that are read concurrently. More would need fewer round trips,
// but more memory.
const prefetch = 64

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
	n, err := fetch(ctx, c, path, o)
	if err != nil {
		return withPath(path, err)
	}
	return descend(ctx, c, n, o, visit)
}

func descend(
	ctx context.Context, c *client.Client, n *node, o walkOptions, visit func(*node) error,
) error {
	if err := visit(n); err != nil {
		return err
	}
	if o.depth > 0 && n.depth >= o.depth {
		return nil
	}
	return eachChild(ctx, c, n, o, func(child *node) error {
		return descend(ctx, c, child, o, visit)
	})
}

// eachChild visits the children of a node in order. It reads several at a time and skips those that
// are deleted meanwhile.
func eachChild(
	ctx context.Context, c *client.Client, n *node, o walkOptions, visit func(*node) error,
) error {
	for from := 0; from < len(n.children); from += prefetch {
		batch := n.children[from:min(from+prefetch, len(n.children))]
		found := make([]*node, len(batch))
		group, gctx := errgroup.WithContext(ctx)
		for i, name := range batch {
			group.Go(func() error {
				child, err := fetch(gctx, c, client.Join(n.path, name), o)
				if isNoNode(err) {
					return nil
				}
				found[i] = child
				return withPath(client.Join(n.path, name), err)
			})
		}
		if err := group.Wait(); err != nil {
			return err
		}
		for i, child := range found {
			if child == nil {
				continue
			}
			child.depth = n.depth + 1
			child.last = append(append([]bool(nil), n.last...), from+i == len(n.children)-1)
			if err := visit(child); err != nil {
				return err
			}
		}
	}
	return nil
}

func fetch(ctx context.Context, c *client.Client, path string, o walkOptions) (*node, error) {
	n := &node{path: path}
	var err error
	if n.children, n.stat, err = c.Children(ctx, path, o.watch); err != nil {
		return nil, err
	}
	if o.data {
		if n.data, n.stat, err = c.Get(ctx, path, false); err != nil {
			return nil, err
		}
	}
	if o.acl {
		if n.acl, _, err = c.ACL(ctx, path); err != nil {
			return nil, err
		}
	}
	return n, nil
}

// isNoNode reports whether err says that the node does not exist.
func isNoNode(err error) bool { return errors.Is(err, proto.ErrNoNode) }
