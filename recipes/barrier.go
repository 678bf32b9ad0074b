package recipes

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/go-zookeeper/zk"
)

// Barrier blocks its waiters while its node exists. It is compatible with Curator's
// DistributedBarrier and kazoo's Barrier. It belongs to no session: it stays until it is removed.
// Its removal notifies all waiters.
type Barrier struct {
	c    *Client
	path string
}

// NewBarrier returns the barrier whose node is at path.
func NewBarrier(c *Client, path string) *Barrier { return &Barrier{c, path} }

// Set creates the barrier. It returns nil if the barrier already exists.
func (b *Barrier) Set(ctx context.Context) error { return b.c.ensure(ctx, b.path) }

// Remove deletes the barrier. It returns nil if the barrier does not exist. If the barrier is set
// again at once, waiters without a connection at that time may miss the removal.
func (b *Barrier) Remove(ctx context.Context) error { return b.c.remove(ctx, b.path) }

// Wait returns when the barrier does not exist. It asks only the server to which the client is
// connected, which may not know of a barrier that another client has just set.
func (b *Barrier) Wait(ctx context.Context) error {
	for {
		w, err := b.c.watchNode(ctx, b.path)
		if errors.Is(err, zk.ErrNoNode) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("wait at %s: %w", b.path, err)
		}
		select {
		case <-w.triggered:
			if w.event.Type == zk.EventNodeDeleted {
				return nil
			}
		case <-ctx.Done():
			return b.c.contextError(ctx)
		}
	}
}

// readyNode is the node that opens a double barrier, in Curator and kazoo.
const readyNode = "ready"

// DoubleBarrier lets its members start together and end together. It is compatible with Curator's
// DistributedDoubleBarrier and kazoo's DoubleBarrier.
//
// Enter returns nil only after the required number of members were inside at the same time. Leave
// returns nil only after all members have left or lost their sessions. A member whose session
// expires is outside: its Enter returns [ErrLost], and so does its Leave if it was inside.
//
// Use a barrier for one computation at a time, and call Enter and Leave of a DoubleBarrier only one
// after the other.
type DoubleBarrier struct {
	c       *Client
	dir     string
	members int
	path    string // this member's node
}

// NewDoubleBarrier returns the barrier at a path for the given number of members.
func NewDoubleBarrier(c *Client, dir string, members int) *DoubleBarrier {
	dir = path.Clean(dir)
	return &DoubleBarrier{c: c, dir: dir, members: members, path: path.Join(dir, uuid())}
}

// Enter waits until enough members have entered. If it returns an error, the member is outside.
func (b *DoubleBarrier) Enter(ctx context.Context) error {
	err := b.enter(ctx)
	if err != nil {
		b.c.removeAsync(b.path)
		return fmt.Errorf("enter %s: %w", b.dir, err)
	}
	return nil
}

func (b *DoubleBarrier) enter(ctx context.Context) error {
	if err := b.c.ensure(ctx, b.dir); err != nil {
		return err
	}
	if err := b.c.ensureEphemeral(ctx, b.path); err != nil {
		return err
	}
	stat, err := b.c.exists(ctx, b.path)
	if err != nil {
		return err
	}
	if stat == nil {
		return ErrLost
	}
	s := b.c.sessionByID(stat.EphemeralOwner)
	if s == nil {
		return ErrLost
	}
	for {
		ready, err := b.c.watchExists(ctx, path.Join(b.dir, readyNode))
		if err != nil {
			return err
		}
		inside, err := b.inside(ctx)
		if err != nil {
			return err
		}
		switch {
		case s.ctx.Err() != nil || !slices.Contains(inside, path.Base(b.path)):
			return ErrLost
		case ready.value != nil:
			return nil
		case len(inside) >= b.members:
			return b.c.ensure(ctx, path.Join(b.dir, readyNode))
		}
		select {
		case <-ready.triggered:
			if ready.event.Type == zk.EventNodeCreated {
				return nil // kazoo deletes the node again when the first member leaves
			}
		case <-s.ctx.Done():
			return ErrLost
		case <-ctx.Done():
			return b.c.contextError(ctx)
		}
	}
}

// inside returns the names of the members in order.
func (b *DoubleBarrier) inside(ctx context.Context) ([]string, error) {
	names, err := b.c.children(ctx, b.dir)
	if errors.Is(err, zk.ErrNoNode) {
		err = nil
	}
	names = slices.DeleteFunc(names, func(s string) bool { return s == readyNode })
	slices.SortFunc(names, strings.Compare)
	return names, err
}

// Leave waits until all members have left. The member with the first name leaves last, and all
// others wait for it. Each of them is therefore notified once.
func (b *DoubleBarrier) Leave(ctx context.Context) error {
	lost, err := b.leave(ctx)
	if err == nil && lost {
		err = ErrLost
	}
	if err != nil {
		b.c.removeAsync(b.path)
		return fmt.Errorf("leave %s: %w", b.dir, err)
	}
	return nil
}

func (b *DoubleBarrier) leave(ctx context.Context) (lost bool, err error) {
	own, gone := path.Base(b.path), false
	for {
		inside, err := b.inside(ctx)
		if err != nil {
			return lost, err
		}
		here := slices.Contains(inside, own)
		lost = lost || (!here && !gone)
		gone = gone || !here
		if len(inside) == 0 || (len(inside) == 1 && here) {
			if err := b.c.remove(ctx, b.path); err != nil {
				return lost, err
			}
			return lost, b.c.remove(ctx, path.Join(b.dir, readyNode))
		}
		waitFor := inside[0]
		if inside[0] == own {
			waitFor = inside[len(inside)-1]
		} else if here {
			if err := b.c.remove(ctx, b.path); err != nil {
				return lost, err
			}
			gone = true
		}
		w, err := b.c.watchNode(ctx, path.Join(b.dir, waitFor))
		if errors.Is(err, zk.ErrNoNode) {
			continue
		}
		if err != nil {
			return lost, err
		}
		if err := b.c.await(ctx, w.triggered); err != nil {
			return lost, err
		}
	}
}
