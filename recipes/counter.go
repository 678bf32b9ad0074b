package recipes

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"strconv"

	"github.com/go-zookeeper/zk"
)

// Counter is a number in a node, changed by compare-and-set. It is compatible with Curator's
// DistributedAtomicLong (eight bytes) and kazoo's Counter (decimal text). It belongs to no session.
//
// A node of Curator's DistributedAtomicInteger keeps its four bytes. A change fails if the result
// does not fit into them.
//
// A change that returns nil was made exactly once. If the connection is lost during a change, and
// the node does not show afterwards whether the change was made, the result is [ErrUnknownOutcome].
type Counter struct {
	client *Client
	path   string
	layout Layout
}

// NewCounter returns the counter whose node is at path p. Its value is 0 before the first change.
func NewCounter(c *Client, p string, layout Layout) *Counter {
	return &Counter{c, path.Clean(p), layout}
}

// Value returns the number. It may be slightly out of date, because another server may know a later
// one.
func (c *Counter) Value(ctx context.Context) (int64, error) {
	v, _, err := c.read(ctx)
	return v, err
}

// read returns the number and its node. The stat is nil if there is no node.
func (c *Counter) read(ctx context.Context) (int64, node, error) {
	current, err := c.client.get(ctx, c.path)
	if errors.Is(err, zk.ErrNoNode) {
		return 0, node{}, nil
	}
	if err != nil {
		return 0, node{}, fmt.Errorf("counter %s: %w", c.path, err)
	}
	v, err := c.decode(current.data)
	if err != nil {
		return 0, node{}, fmt.Errorf("counter %s: %w", c.path, err)
	}
	return v, current, nil
}

func (c *Counter) decode(b []byte) (int64, error) {
	switch {
	case len(b) == 0:
		return 0, nil
	case c.layout == Kazoo:
		return strconv.ParseInt(string(b), 10, 64)
	case len(b) == 8:
		return int64(binary.BigEndian.Uint64(b)), nil
	case len(b) == 4: // DistributedAtomicInteger
		return int64(int32(binary.BigEndian.Uint32(b))), nil
	}
	return 0, fmt.Errorf("expected a number in Curator's format, got %d bytes", len(b))
}

func (c *Counter) encode(v int64) []byte {
	if c.layout == Kazoo {
		return strconv.AppendInt(nil, v, 10)
	}
	return binary.BigEndian.AppendUint64(nil, uint64(v))
}

// Add adds delta to the number and returns the result.
func (c *Counter) Add(ctx context.Context, delta int64) (int64, error) {
	for {
		v, old, err := c.read(ctx)
		if err != nil {
			return 0, err
		}
		done, err := c.swap(ctx, v+delta, old)
		if done || err != nil {
			return v + delta, err
		}
	}
}

// CompareAndSet sets the number to value if it equals expected. It reports whether it has done so.
func (c *Counter) CompareAndSet(ctx context.Context, expected, value int64) (bool, error) {
	for {
		v, old, err := c.read(ctx)
		if err != nil || v != expected {
			return false, err
		}
		done, err := c.swap(ctx, value, old)
		if done || err != nil {
			return done, err
		}
	}
}

// Set sets the number, whatever it is.
func (c *Counter) Set(ctx context.Context, v int64) error {
	for {
		_, old, err := c.read(ctx)
		if err != nil {
			return err
		}
		if done, err := c.swap(ctx, v, old); done || err != nil {
			return err
		}
	}
}

// swap writes v if the node still has the version of old. Otherwise it returns false.
func (c *Counter) swap(ctx context.Context, v int64, old node) (bool, error) {
	var version int32
	if old.stat != nil {
		version = old.stat.Version
	} else if err := c.client.ensure(ctx, c.path); err != nil {
		return false, err
	}
	data := c.encode(v)
	if c.layout == Curator && len(old.data) == 4 {
		if int64(int32(v)) != v {
			return false, fmt.Errorf("counter %s: %d does not fit into its four bytes", c.path, v)
		}
		data = data[4:]
	}
	for {
		_, err := c.client.compareAndSet(ctx, c.path, data, version)
		switch {
		case err == nil:
			return true, nil
		case errors.Is(err, zk.ErrBadVersion) || errors.Is(err, zk.ErrNoNode):
			return false, nil
		case !transient(err):
			return false, fmt.Errorf("counter %s: %w", c.path, err)
		}
		if err := c.client.sync(ctx, c.path); err != nil {
			return false, fmt.Errorf("counter %s: %w (%w)", c.path, err, ErrUnknownOutcome)
		}
		now, err := c.client.get(ctx, c.path)
		switch {
		case err != nil:
			return false, fmt.Errorf("counter %s: %w (%w)", c.path, err, ErrUnknownOutcome)
		case now.stat.Version == version:
			continue // not changed; try again
		case now.stat.Version == version+1 && string(now.data) != string(data):
			return false, nil // the only change was made by another client
		}
		return false, fmt.Errorf("counter %s: %w", c.path, ErrUnknownOutcome)
	}
}
