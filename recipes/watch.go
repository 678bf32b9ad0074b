package recipes

import (
	"context"

	"github.com/go-zookeeper/zk"
)

// watch is one watch on the server. All goroutines that wait for the same event share it.
// go-zookeeper cannot remove a watch, so it stays until it fires, even if no goroutine waits for
// it. A later call for the same event uses it again.
type watch struct {
	triggered chan struct{} // closed when event is set
	event     zk.Event
}

type watchKey struct {
	kind watchKind
	path string
}

type watchKind int

const (
	dataWatch watchKind = iota
	existWatch
	childWatch
)

// watched is a value with a watch for its next change.
type watched[T any] struct {
	value T
	*watch
}

// watchNode reads and watches an existing node. If the node does not exist, it returns zk.ErrNoNode
// and sets no watch.
func (c *Client) watchNode(ctx context.Context, p string) (watched[node], error) {
	return readWithSharedWatch(ctx, c, watchKey{dataWatch, p}, readNode(p), readNodeW(p))
}

// watchExists watches a path. The stat is nil if there is no node.
func (c *Client) watchExists(ctx context.Context, p string) (watched[*zk.Stat], error) {
	return readWithSharedWatch(ctx, c, watchKey{existWatch, p}, readStat(p), readStatW(p))
}

// watchChildren reads and watches the children of an existing node.
func (c *Client) watchChildren(ctx context.Context, p string) (watched[[]string], error) {
	w, err := c.watchListing(ctx, p)
	return watched[[]string]{w.value.names, w.watch}, err
}

// watchListing is watchChildren with the node's stat.
func (c *Client) watchListing(ctx context.Context, p string) (watched[listing], error) {
	return readWithSharedWatch(ctx, c, watchKey{childWatch, p}, readListing(p), readListingW(p))
}

// readWithSharedWatch reads a value and sets a watch, unless there already is one for the key.
// Reading without a new watch is safe: a server sends the event of a change before any response
// that contains the change. So the existing watch either has fired already or will fire at the next
// change.
func readWithSharedWatch[T any](
	ctx context.Context, c *Client, key watchKey,
	read func(*zk.Conn) (T, error),
	readW func(*zk.Conn) (T, <-chan zk.Event, error),
) (watched[T], error) {
	return retry(ctx, c, func(conn *zk.Conn) (watched[T], error) {
		c.mu.Lock()
		w := c.watches[key]
		c.mu.Unlock()
		if w != nil {
			v, err := read(conn)
			return watched[T]{v, w}, err
		}
		v, event, err := readW(conn)
		if err != nil {
			return watched[T]{}, err
		}
		return watched[T]{v, c.shareWatch(key, event)}, nil
	})
}

// shareWatch registers a watch that go-zookeeper has set, so that others can share it.
func (c *Client) shareWatch(key watchKey, event <-chan zk.Event) *watch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if w := c.watches[key]; w != nil {
		return w // another goroutine was faster
	}
	w := &watch{triggered: make(chan struct{})}
	if c.closed {
		close(w.triggered)
		return w
	}
	c.watches[key] = w
	c.tasks.Go(func() {
		select {
		case w.event = <-event:
		case <-c.done:
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.watches, key)
		close(w.triggered)
	})
	return w
}

func readNode(p string) func(*zk.Conn) (node, error) {
	return func(conn *zk.Conn) (node, error) {
		data, stat, err := conn.Get(p)
		return node{data, stat}, err
	}
}

func readNodeW(p string) func(*zk.Conn) (node, <-chan zk.Event, error) {
	return func(conn *zk.Conn) (node, <-chan zk.Event, error) {
		data, stat, event, err := conn.GetW(p)
		return node{data, stat}, event, err
	}
}

func readStat(p string) func(*zk.Conn) (*zk.Stat, error) {
	return func(conn *zk.Conn) (*zk.Stat, error) {
		ok, stat, err := conn.Exists(p)
		if !ok {
			stat = nil
		}
		return stat, err
	}
}

func readStatW(p string) func(*zk.Conn) (*zk.Stat, <-chan zk.Event, error) {
	return func(conn *zk.Conn) (*zk.Stat, <-chan zk.Event, error) {
		ok, stat, event, err := conn.ExistsW(p)
		if !ok {
			stat = nil
		}
		return stat, event, err
	}
}

// listing has the children of a node.
type listing struct {
	names []string
	stat  *zk.Stat
}

func readListing(p string) func(*zk.Conn) (listing, error) {
	return func(conn *zk.Conn) (listing, error) {
		names, stat, err := conn.Children(p)
		return listing{names, stat}, err
	}
}

func readListingW(p string) func(*zk.Conn) (listing, <-chan zk.Event, error) {
	return func(conn *zk.Conn) (listing, <-chan zk.Event, error) {
		names, stat, event, err := conn.ChildrenW(p)
		return listing{names, stat}, event, err
	}
}

// readWithNewWatch reads with a watch that is not shared. The caller receives the event through a
// hook.
func readWithNewWatch[T any](
	ctx context.Context, c *Client, readW func(*zk.Conn) (T, <-chan zk.Event, error),
) (T, error) {
	return retry(ctx, c, func(conn *zk.Conn) (T, error) {
		v, _, err := readW(conn)
		return v, err
	})
}
