package recipes

import (
	"context"
	"fmt"
	"path"
	"slices"
)

// Markers in the names of the nodes of read-write locks.
const (
	curatorRead  = "__READ__"
	curatorWrite = "__WRIT__"
	kazooRead    = "__rlock__"
)

// RWMutex is a lock with either one writer or any number of readers. It is compatible with
// Curator's InterProcessReadWriteLock and kazoo's ReadLock and WriteLock.
//
// Readers and writers wait in one queue, so that none is overtaken. A reader waits for the last
// writer before it. A writer waits for the node before it. A release therefore notifies one writer,
// or the readers up to the next writer.
//
// The guarantees, the loss of the session and the tokens are as for [Mutex]. Readers have tokens
// too; a reader's is greater than those of all writers before it.
//
// In a reentrant lock, a writer can also lock for reading with the context of its lease. It still
// excludes all others until both leases are released. A reader cannot become a writer: it gets
// [ErrDeadlock], and must release its lease first.
type RWMutex struct {
	read, write waitQueue
	o           LockOptions
}

// NewRWMutex returns the read-write lock at a path.
func NewRWMutex(c *Client, dir string, o LockOptions) *RWMutex {
	markers := []string{curatorRead, curatorWrite, kazooRead, kazooLock}
	m := &RWMutex{o: o}
	m.write = waitQueue{
		c:       c,
		dir:     path.Clean(dir),
		layout:  o.Layout,
		marker:  curatorWrite,
		markers: markers,
		data:    []byte(o.ID),
	}
	m.read = m.write
	m.read.marker = curatorRead
	if o.Layout == Kazoo {
		m.read.marker, m.write.marker = kazooRead, kazooLock
	}
	m.read.findPredecessor = func(before []contender) (contender, bool) {
		for _, p := range slices.Backward(before) {
			if p.marker == curatorWrite || p.marker == kazooLock {
				return p, true
			}
		}
		return contender{}, false
	}
	return m
}

// Lock waits until the caller holds the lock alone. Its errors are those of [Mutex.Lock].
func (m *RWMutex) Lock(ctx context.Context) (*Lease, error) {
	return m.exclusive(ctx, false)
}

// TryLock is like Lock, but returns [ErrNotAcquired] instead of waiting for another holder.
func (m *RWMutex) TryLock(ctx context.Context) (*Lease, error) {
	return m.exclusive(ctx, true)
}

// RLock waits until the caller holds the lock, possibly with other readers.
func (m *RWMutex) RLock(ctx context.Context) (*Lease, error) {
	return m.shared(ctx, false)
}

// TryRLock is like RLock, but returns [ErrNotAcquired] instead of waiting for a writer.
func (m *RWMutex) TryRLock(ctx context.Context) (*Lease, error) {
	return m.shared(ctx, true)
}

func (m *RWMutex) exclusive(ctx context.Context, try bool) (*Lease, error) {
	if m.write.heldLease(ctx, "write") == nil && m.read.heldLease(ctx, "read") != nil {
		return nil, fmt.Errorf("lock %s: %w", m.Path(), ErrDeadlock)
	}
	return m.write.lock(ctx, try, m.o.Reentrant, "write")
}

func (m *RWMutex) shared(ctx context.Context, try bool) (*Lease, error) {
	if m.write.heldLease(ctx, "write") != nil {
		return m.write.lock(ctx, try, m.o.Reentrant, "write")
	}
	return m.read.lock(ctx, try, m.o.Reentrant, "read")
}

// Reader returns the lock for reading, for use in a [MultiLock].
func (m *RWMutex) Reader() Locker { return reader{m} }

// Path returns the directory of the lock's nodes.
func (m *RWMutex) Path() string { return m.write.dir }

type reader struct{ m *RWMutex }

func (r reader) Lock(ctx context.Context) (*Lease, error)    { return r.m.RLock(ctx) }
func (r reader) TryLock(ctx context.Context) (*Lease, error) { return r.m.TryRLock(ctx) }
func (r reader) Path() string                                { return r.m.Path() }
