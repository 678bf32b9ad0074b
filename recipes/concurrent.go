package recipes

import (
	"context"
	"errors"
	"path"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"
)

// The sizes of batches of reads. Each read needs a goroutine.
const (
	firstReads = 32
	maxReads   = 4096
	maxGrowth  = 16 // from one batch to the next
)

// outcome is the response to a read.
type outcome[T any] struct {
	value T
	err   error
}

// readAll calls read for each item, in concurrent batches, and repeats it until there is a
// response. It returns the outcomes in the order of the items. It fails only if ctx or the client
// ends.
func readAll[I, T any](
	ctx context.Context, c *Client, items []I, read func(*zk.Conn, I) (T, error),
) ([]outcome[T], error) {
	return call(ctx, c, func(*zk.Conn) ([]outcome[T], error) {
		outcomes := make([]outcome[T], len(items))
		isRunning := func() bool { return ctx.Err() == nil && !c.isClosed() }
		for next, size := 0, firstReads; next < len(items) && isRunning(); {
			start := time.Now()
			var batch sync.WaitGroup
			for end := min(next+size, len(items)); next < end; next++ {
				o, item := &outcomes[next], items[next]
				batch.Go(func() {
					readItem := func(conn *zk.Conn) (T, error) { return read(conn, item) }
					for again := true; again && isRunning(); again = transient(o.err) {
						o.value, o.err = outlastRateLimit(ctx, c, readItem)
					}
				})
			}
			batch.Wait()
			size = c.nextBatchSize(size, time.Since(start))
		}
		switch {
		case c.isClosed():
			return nil, c.closeErr
		case ctx.Err() != nil:
			return nil, c.contextError(ctx)
		}
		return outcomes, nil
	})
}

// nextBatchSize returns how many reads take a quarter of the session timeout, judging by the last
// batch. Pings wait behind a batch, so a long one would end the client's leases.
func (c *Client) nextBatchSize(last int, took time.Duration) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	fitting := time.Duration(last) * c.granted.timeout / 4 / max(took, 1)
	return max(1, int(min(fitting, time.Duration(min(last*maxGrowth, maxReads)))))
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
