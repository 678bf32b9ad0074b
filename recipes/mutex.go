package recipes

import (
	"context"
	"errors"
	"fmt"
	"path"
)

// Markers in the names of the nodes of locks. Mutexes of both layouts recognise both.
const (
	curatorLock = "lock-"
	kazooLock   = "__lock__"
)

// LockOptions configure a lock. The zero value is a lock in Curator's layout that is not reentrant.
type LockOptions struct {
	Layout Layout
	// ID is written into the lock's node, for administrators and for kazoo's contenders().
	ID string
	// Reentrant allows a caller to lock again with the context of a lease of the same lock.
	Reentrant bool
}

// Mutex is a lock with one holder at a time. Clients get it in the order in which they requested
// it. It is compatible with Curator's InterProcessMutex and go-zookeeper's Lock, or in the layout
// [Kazoo] with kazoo's Lock.
//
// No two leases are valid at the same time from the server's point of view, and each holder has a
// greater token than the one before. A holder may notice late that it has lost the lock, as with
// every lock in a network. The session timeout limits the delay; see the package documentation. If
// that is not enough, the protected resource must check the token.
//
// When the session expires, the lease is lost, and its context ends with [ErrLost]. The caller must
// stop the work that the lock protects, and can then lock again. A loss of the connection that is
// shorter than a third of the session timeout, minus one second, does not end the lease, nor does a
// change to another server. Waiting clients also keep their places.
type Mutex struct {
	waitQueue waitQueue
	o         LockOptions
}

// NewMutex returns the lock at a path. The node is created when it is first needed, in Curator's
// layout as a container.
func NewMutex(c *Client, dir string, o LockOptions) *Mutex {
	q := waitQueue{
		c:       c,
		dir:     path.Clean(dir),
		layout:  o.Layout,
		marker:  curatorLock,
		markers: []string{curatorLock, kazooLock},
		data:    []byte(o.ID),
	}
	if o.Layout == Kazoo {
		q.marker = kazooLock
	}
	return &Mutex{waitQueue: q, o: o}
}

// Lock waits until the caller holds the lock. It returns the context's error, [ErrDeadlock],
// [ErrClosed], or an error of the server such as zk.ErrNoAuth.
func (m *Mutex) Lock(ctx context.Context) (*Lease, error) { return m.lock(ctx, false) }

// TryLock is like Lock, but returns [ErrNotAcquired] instead of waiting for another holder. It does
// wait for a connection.
func (m *Mutex) TryLock(ctx context.Context) (*Lease, error) { return m.lock(ctx, true) }

func (m *Mutex) lock(ctx context.Context, try bool) (*Lease, error) {
	return m.waitQueue.lock(ctx, try, m.o.Reentrant, "mutex")
}

// lock acquires the lock. If ctx belongs to a lease of the same kind, it returns another lease on
// the same node, or ErrDeadlock if the lock is not reentrant.
func (q *waitQueue) lock(ctx context.Context, try, reentrant bool, kind string) (*Lease, error) {
	key := leaseKey{q.c, kind + " " + q.dir}
	if outer := q.heldLease(ctx, kind); outer != nil {
		if !reentrant {
			return nil, fmt.Errorf("lock %s: %w", q.dir, ErrDeadlock)
		}
		if inner, ok := outer.reenter(ctx); ok {
			return inner, nil
		}
	}
	p, err := q.acquire(ctx, try)
	if errors.Is(err, ErrNotAcquired) {
		return nil, err
	}
	if err != nil {
		return nil, fmt.Errorf("lock %s: %w", q.dir, err)
	}
	return q.c.newLease(ctx, p, &key), nil
}

// heldLease returns the valid lease of this kind to which ctx belongs, or nil.
func (q *waitQueue) heldLease(ctx context.Context, kind string) *Lease {
	outer, ok := ctx.Value(leaseKey{q.c, kind + " " + q.dir}).(*Lease)
	if ok && outer.ctx.Err() == nil {
		return outer
	}
	return nil
}

// Path returns the directory of the lock's nodes.
func (m *Mutex) Path() string { return m.waitQueue.dir }
