package shell

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"zebu/internal/client"
	"zebu/proto"
)

// deleteAll succeeds only if the subtree is gone, and fails with NoNode only if it was missing.
func deleteAll(ctx context.Context, c *call) error {
	path := c.args[0]
	size, err := c.number("b", 1000, 32)
	if err != nil {
		return &usageError{"-b argument must be an int value"}
	}
	if c.has("n") {
		return c.walk(ctx, path, walkOptions{}, c.emitDryRun)
	}
	if c.zk.Root() == "" && (path == "/" || path == proto.SystemPath) {
		return &hintedError{withPath(path, proto.ErrBadArguments),
			"Servers do not delete / and /zookeeper. Nothing was deleted."}
	}
	if !c.has("b") && deleteAtOnce(ctx, c.zk, path) {
		return c.emitPath(path, nil)
	}
	// A follower that lags would call a new subtree missing.
	if err := c.zk.Sync(ctx, path); err != nil {
		return withPath(path, err)
	}
	var tree []string
	err = c.walk(ctx, path, walkOptions{}, func(n *node) error {
		tree = append(tree, n.path)
		return nil
	})
	if err != nil {
		return err
	}
	slices.Reverse(tree) // children before parents
	err = withPath(path, deleteInBatches(ctx, c.zk, tree, int(size)))
	if err != nil {
		c.printInfo("Failed to delete some node(s) in the subtree!")
	}
	if errors.Is(err, proto.ErrNotEmpty) {
		return &hintedError{err, "Another client has created nodes meanwhile. Stop it, and retry."}
	}
	return c.emitPath(path, err)
}

// deleteAtOnce deletes an existing subtree in one transaction, if the server has zebu.keeper. It
// returns false after any error, so that the caller can delete in batches and report its own.
func deleteAtOnce(ctx context.Context, zk *client.Client, path string) bool {
	if zk.KeeperFlags(ctx)&proto.FlagRemoveRecursive == 0 {
		return false
	}
	_, err := zk.Exists(ctx, path, false)
	return err == nil && zk.DeleteRecursive(ctx, path) == nil
}

const (
	// maxBatchBytes limits a transaction to half of the default jute.maxbuffer.
	maxBatchBytes = 512 << 10
	// deleteBytes is the size of a delete in a transaction, without its path.
	deleteBytes = 17
)

// deleteInBatches deletes nodes in the given order, up to size per transaction. It deletes the rest
// one by one if another client has deleted one of them, or if the server closes the connection, as
// it does after a request that is too large.
func deleteInBatches(ctx context.Context, zk *client.Client, paths []string, size int) error {
	for size > 0 && len(paths) > 0 {
		n := 0
		for bytes := 0; n < min(size, len(paths)) && bytes < maxBatchBytes; n++ {
			bytes += deleteBytes + len(zk.Root()) + len(paths[n])
		}
		err := zk.DeleteAll(ctx, paths[:n])
		if isNoNode(err) || isLost(err) {
			break
		}
		if failed, ok := errors.AsType[*client.DeleteError](err); ok {
			return deleteError(failed.Path, failed.Err)
		}
		if err != nil {
			return err
		}
		paths = paths[n:]
	}
	return deleteEach(ctx, zk, paths)
}

// deleteEach deletes the nodes that still exist: the deepest first, and each level concurrently.
func deleteEach(ctx context.Context, zk *client.Client, paths []string) error {
	levels := map[int][]string{}
	for _, p := range paths {
		depth := strings.Count(strings.TrimSuffix(p, "/"), "/")
		levels[depth] = append(levels[depth], p)
	}
	for _, depth := range slices.Backward(slices.Sorted(maps.Keys(levels))) {
		err := concurrently(ctx, levels[depth], func(ctx context.Context, p string) error {
			if err := zk.Delete(ctx, p, client.AnyVersion); !isNoNode(err) {
				return deleteError(p, err)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// deleteError names the node that prevents a deletion. For NoAuth that is the parent, whose ACL
// lacks the delete permission.
func deleteError(path string, err error) error {
	if errors.Is(err, proto.ErrNoAuth) {
		path = parent(path)
	}
	return withPath(path, err)
}
