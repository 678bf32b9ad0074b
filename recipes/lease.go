package recipes

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/go-zookeeper/zk"
)

// Lease is the right to a lock, to a permit of a semaphore, or to leadership. It is valid until it
// is released or lost. Either ends its context.
type Lease struct {
	node     *leaseNode
	ctx      context.Context
	cancel   context.CancelCauseFunc
	released atomic.Bool
}

// leaseNode is an ephemeral node and the leases on it. A reentrant lock can have several.
type leaseNode struct {
	c      *Client
	path   string
	token  int64
	key    *leaseKey       // finds a lease in a context; nil if that is not possible
	ctx    context.Context // ends when the node or its session does
	cancel context.CancelCauseFunc
	isKept atomic.Bool // only Release deletes the node

	mu    sync.Mutex
	count int // number of leases
}

// leaseKey is the context key for the lease of a lock.
type leaseKey struct {
	c   *Client
	dir string
}

// newLease returns a lease for the node p, and ends the lease when the node or its session does.
// The lease's context has the values of ctx, but does not end with it. If key is nil, the lease
// cannot be found in a context.
func (c *Client) newLease(ctx context.Context, p contender, key *leaseKey) *Lease {
	n := &leaseNode{c: c, path: p.path(), token: p.czxid, key: key, count: 1}
	n.ctx, n.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	l := &Lease{node: n}
	l.ctx, l.cancel = context.WithCancelCause(l.withLease(n.ctx))
	if !c.spawn(func() { n.monitor(p.owner) }) {
		n.cancel(ErrLost)
	}
	return l
}

// withLease returns a context in which the lease can be found.
func (l *Lease) withLease(ctx context.Context) context.Context {
	if l.node.key == nil {
		return ctx
	}
	return context.WithValue(ctx, *l.node.key, l)
}

// reenter returns another lease on the same node, unless the node has been released or lost.
func (l *Lease) reenter(ctx context.Context) (*Lease, bool) {
	l.node.mu.Lock()
	defer l.node.mu.Unlock()
	if l.node.count == 0 || l.node.ctx.Err() != nil {
		return nil, false
	}
	l.node.count++
	inner := &Lease{node: l.node}
	base, cancel := context.WithCancelCause(inner.withLease(context.WithoutCancel(ctx)))
	stop := context.AfterFunc(l.node.ctx, func() { cancel(context.Cause(l.node.ctx)) })
	inner.ctx, inner.cancel = base, func(cause error) { stop(); cancel(cause) }
	return inner, true
}

// monitor cancels n.ctx when the node or its session is gone.
func (n *leaseNode) monitor(s *session) {
	ctx, cancel := context.WithCancelCause(n.ctx)
	defer cancel(nil)
	stop := context.AfterFunc(s.ctx, func() { cancel(ErrLost) })
	defer stop()
	for {
		w, err := n.c.watchNode(ctx, n.path)
		if err != nil {
			break // no node, no session, or released
		}
		select {
		case <-w.triggered: // the data has changed, or the node was deleted; read again
			continue
		case <-ctx.Done():
		}
		break
	}
	if n.ctx.Err() == nil {
		n.cancel(ErrLost)
		// If the session continues after all, other clients must not wait for this node.
		if !n.isKept.Load() {
			n.c.removeAsync(n.path)
		}
	}
}

// KeepUntilRelease is for work that takes time to stop. A session may continue after its leases
// were lost, and the client then deletes their nodes immediately. After this call, the node stays
// until [Lease.Release] or the end of the session. Call it before the work begins.
func (l *Lease) KeepUntilRelease() { l.node.isKept.Store(true) }

// Token returns the fencing token: the zxid at which the holder's node was created. Later holders
// have greater tokens. All leases of a reentrant lock that are held together have the same token.
func (l *Lease) Token() int64 { return l.node.token }

// Path returns the path of the lease's node.
func (l *Lease) Path() string { return l.node.path }

// Context returns a context that ends with the lease. Its cause is [ErrReleased], or [ErrLost] if
// the session has expired, may have expired, or the node was deleted. Use it for the work that the
// lease protects. It has the values of the context with which the lease was acquired, but does not
// end with that.
func (l *Lease) Context() context.Context { return l.ctx }

// Check returns an operation for zk.Conn.Multi. It makes the transaction fail with zk.ErrNoNode if
// the lease no longer exists when the server executes the transaction. This protects data in
// ZooKeeper without a gap.
func (l *Lease) Check() *zk.CheckVersionRequest {
	return &zk.CheckVersionRequest{Path: l.node.path, Version: -1}
}

// Release gives the lease up. It returns [ErrLost] if the lease was lost before; another client may
// then have held it at the same time. If the context ends first, Release returns its error, and the
// node is deleted in the background. Further calls do nothing.
func (l *Lease) Release(ctx context.Context) error {
	if l.released.Swap(true) {
		return nil
	}
	l.node.mu.Lock()
	l.node.count--
	last := l.node.count == 0
	l.node.mu.Unlock()
	lost := errors.Is(context.Cause(l.node.ctx), ErrLost)
	l.cancel(ErrReleased)
	if last {
		l.node.cancel(ErrReleased)
	}
	switch {
	case lost:
		if last && l.node.isKept.Load() {
			l.node.c.removeAsync(l.node.path)
		}
		return ErrLost
	case !last:
		return nil
	}
	if err := l.node.c.remove(ctx, l.node.path); err != nil {
		l.node.c.removeAsync(l.node.path)
		return err
	}
	return nil
}

// Fence rejects holders of a lock that have been replaced by a later one. The resource that the
// lock protects calls Admit before each change. The zero value is ready to use.
//
// A Fence is for a resource in memory. A resource with persistent storage must store the greatest
// token there, in the same transaction as the change.
type Fence struct {
	mu       sync.Mutex
	maxToken int64
}

// ErrFenced is returned by [Fence.Admit] if a later holder has already been admitted.
var ErrFenced = errors.New("recipes: a later holder has already used the resource")

// Admit returns nil unless a holder with a greater token has been admitted before.
func (f *Fence) Admit(token int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if token < f.maxToken {
		return ErrFenced
	}
	f.maxToken = token
	return nil
}
