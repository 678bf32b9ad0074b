package recipes

import (
	"cmp"
	"context"
	"errors"
	"slices"
)

// Locker is a lock: [Mutex], [RWMutex] or [RWMutex.Reader].
type Locker interface {
	Lock(ctx context.Context) (*Lease, error)
	TryLock(ctx context.Context) (*Lease, error)
	Path() string
}

// MultiLock locks several locks together. It locks them in the order of their paths, so that
// clients that need some of the same locks cannot deadlock.
type MultiLock struct{ locks []Locker }

// NewMultiLock returns a lock that consists of the given locks, which must all be different.
func NewMultiLock(locks ...Locker) *MultiLock {
	m := &MultiLock{locks: slices.Clone(locks)}
	slices.SortStableFunc(m.locks, func(a, b Locker) int { return cmp.Compare(a.Path(), b.Path()) })
	return m
}

// MultiLease is the lease of a [MultiLock]. It is valid while all its parts are.
type MultiLease struct {
	parts  []*Lease
	ctx    context.Context
	cancel context.CancelCauseFunc
}

// Lock waits until the caller holds all locks. If locking one fails, or one is lost while Lock
// waits for another, the caller holds none.
func (m *MultiLock) Lock(ctx context.Context) (*MultiLease, error) {
	return m.lock(ctx, Locker.Lock)
}

// TryLock is like Lock, but returns [ErrNotAcquired], and holds nothing, instead of waiting for
// another holder.
func (m *MultiLock) TryLock(ctx context.Context) (*MultiLease, error) {
	return m.lock(ctx, Locker.TryLock)
}

func (m *MultiLock) lock(
	ctx context.Context, one func(Locker, context.Context) (*Lease, error),
) (*MultiLease, error) {
	all := &MultiLease{}
	all.ctx, all.cancel = context.WithCancelCause(context.WithoutCancel(ctx))
	waiting, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	for _, l := range m.locks {
		part, err := one(l, waiting)
		if err != nil {
			if errors.Is(context.Cause(waiting), ErrLost) {
				err = ErrLost
			}
			_ = all.Release(ctx) // return the first error, not this one
			return nil, err
		}
		all.parts = append(all.parts, part)
		context.AfterFunc(part.Context(), func() {
			cause := context.Cause(part.Context())
			all.cancel(cause)
			stop(cause)
		})
	}
	return all, nil
}

// Context returns a context that ends when one of the locks is lost or the lease is released; see
// [Lease.Context].
func (l *MultiLease) Context() context.Context { return l.ctx }

// Parts returns the leases of the locks, in the order of their paths. Each has its own fencing
// token.
func (l *MultiLease) Parts() []*Lease { return slices.Clone(l.parts) }

// Release releases all locks, the last one first. It returns [ErrLost] if one had been lost; see
// [Lease.Release].
func (l *MultiLease) Release(ctx context.Context) error {
	var errs []error
	for _, part := range slices.Backward(l.parts) {
		errs = append(errs, part.Release(ctx))
	}
	l.cancel(ErrReleased)
	return errors.Join(errs...)
}
