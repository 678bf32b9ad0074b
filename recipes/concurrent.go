package recipes

import (
	"context"
	"errors"
	"path"
	"sync"
	"sync/atomic"

	"github.com/go-zookeeper/zk"
)

// maxReads limits the reads that one call has in flight. Each needs a goroutine.
const maxReads = 4096

// outcome is the response to a read.
type outcome[T any] struct {
	value T
	err   error
}

// readAll calls read concurrently for each item, and repeats it until there is a response. It
// returns the outcomes in the order of the items. It fails only if ctx or the client ends.
func readAll[I, T any](
	ctx context.Context, c *Client, items []I, read func(*zk.Conn, I) (T, error),
) ([]outcome[T], error) {
	return call(ctx, c, func(conn *zk.Conn) ([]outcome[T], error) {
		outcomes := make([]outcome[T], len(items))
		var started atomic.Int64
		work := func() {
			for i := int(started.Add(1)) - 1; i < len(items); i = int(started.Add(1)) - 1 {
				o := &outcomes[i]
				for again := true; again; again = transient(o.err) {
					if ctx.Err() != nil || c.isClosed() {
						return
					}
					o.value, o.err = read(conn, items[i])
				}
			}
		}
		var workers sync.WaitGroup
		for range min(len(items), maxReads) {
			workers.Go(work)
		}
		workers.Wait()
		switch {
		case c.isClosed():
			return nil, c.closeErr
		case ctx.Err() != nil:
			return nil, c.contextError(ctx)
		}
		return outcomes, nil
	})
}

// getAll reads children of dir, in the order of their names. It leaves out those that are gone.
func (c *Client) getAll(ctx context.Context, dir string, names []string) ([]Node, error) {
	outcomes, err := readAll(ctx, c, names, func(conn *zk.Conn, name string) (node, error) {
		return readNode(path.Join(dir, name))(conn)
	})
	nodes := make([]Node, 0, len(outcomes))
	for i, o := range outcomes {
		if o.err == nil {
			nodes = append(nodes, Node{path.Join(dir, names[i]), o.value.data, *o.value.stat})
		} else if !errors.Is(o.err, zk.ErrNoNode) {
			return nil, o.err
		}
	}
	return nodes, err
}

// readAhead starts a read, and returns a function that waits for its result. The read must end
// with its context.
func readAhead[T any](read func() (T, error)) func() (T, error) {
	result := sync.OnceValues(read)
	go func() { _, _ = result() }()
	return result
}
