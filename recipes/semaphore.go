package recipes

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/go-zookeeper/zk"
)

// Semaphore has a limited number of leases. It is compatible with Curator's InterProcessSemaphoreV2
// and kazoo's Semaphore. A client that requests a lease first locks a mutex. Only the holder of the
// mutex watches the leases, so a release notifies one client.
//
// There are never more leases on the server than the limit, if all clients use the same limit. In
// kazoo's layout the limit is stored in the node, and a client with another one gets an error. A
// client whose session expires loses its lease, as with [Mutex]. Tokens increase in the order in
// which the leases were granted.
type Semaphore struct {
	c      *Client
	dir    string
	max    int
	o      LockOptions
	mutex  *Mutex
	leases waitQueue
}

// NewSemaphore returns the semaphore at a path with the given number of leases. It ignores the
// option Reentrant.
func NewSemaphore(c *Client, dir string, leases int, o LockOptions) *Semaphore {
	s := &Semaphore{c: c, dir: path.Clean(dir), max: leases, o: o}
	o.Reentrant = false
	s.leases = waitQueue{c: c, layout: o.Layout, data: []byte(o.ID)}
	if o.Layout == Kazoo {
		s.mutex = NewMutex(c, s.dir+"-"+kazooLock, o)
		s.leases.dir = s.dir
	} else {
		s.mutex = NewMutex(c, path.Join(s.dir, "locks"), o)
		s.leases.dir = path.Join(s.dir, "leases")
		s.leases.marker, s.leases.markers = "lease-", []string{"lease-"}
	}
	return s
}

// Acquire waits for a lease. Its errors are those of [Mutex.Lock].
func (s *Semaphore) Acquire(ctx context.Context) (*Lease, error) { return s.acquire(ctx, false) }

// TryAcquire is like Acquire, but returns [ErrNotAcquired] instead of waiting for another holder.
func (s *Semaphore) TryAcquire(ctx context.Context) (*Lease, error) { return s.acquire(ctx, true) }

func (s *Semaphore) acquire(ctx context.Context, try bool) (*Lease, error) {
	if s.max < 1 {
		return nil, fmt.Errorf("semaphore %s: %d leases: expected at least 1", s.dir, s.max)
	}
	for {
		mutexLease, err := s.mutex.lock(ctx, try)
		if err != nil {
			return nil, err
		}
		p, err := s.take(ctx, mutexLease, try)
		// If the mutex was lost, the lease is still valid. Nodes that remain are deleted in the
		// background.
		_ = mutexLease.Release(ctx)
		switch {
		case err == nil:
			return s.c.newLease(ctx, p, nil), nil
		case errors.Is(err, ErrNotAcquired):
			return nil, err
		case !errors.Is(err, ErrLost):
			return nil, fmt.Errorf("semaphore %s: %w", s.dir, err)
		}
	}
}

// take creates a lease while the caller holds the mutex. In Curator's layout it creates the
// node first, and the lease is valid when there are few enough nodes. In kazoo's layout it waits
// until a lease is free, and then creates the node. If the mutex is lost meanwhile, take deletes
// the node, because another client may be counting.
func (s *Semaphore) take(ctx context.Context, mutexLease *Lease, try bool) (contender, error) {
	list := func() (watched[[]string], error) { return s.c.watchChildren(ctx, s.leases.dir) }
	if s.o.Layout == Kazoo {
		if err := s.checkLimit(ctx); err != nil {
			return contender{}, err
		}
		if _, err := s.awaitCapacity(ctx, mutexLease, try, s.max-1, list); err != nil {
			return contender{}, err
		}
		return s.createKazooLease(ctx, mutexLease)
	}
	first := list
	p, err := s.leases.enqueue(ctx, func() { first = readAhead(list) })
	if err != nil {
		return contender{}, err
	}
	leases, err := s.awaitCapacity(ctx, mutexLease, try, s.max, first)
	if err == nil && !slices.Contains(leases, p.name) {
		err = ErrLost
	}
	if err != nil {
		s.c.removeFailedAttempt(ctx, p.path(), err)
		return contender{}, err
	}
	return p, nil
}

// awaitCapacity waits until there are at most limit leases, and returns them. It gets their first
// list from first.
func (s *Semaphore) awaitCapacity(
	ctx context.Context, mutexLease *Lease, try bool, limit int,
	first func() (watched[[]string], error),
) ([]string, error) {
	for w, err := first(); ; w, err = s.c.watchChildren(ctx, s.leases.dir) {
		if errors.Is(err, zk.ErrNoNode) {
			return nil, ErrLost
		}
		if err != nil {
			return nil, err
		}
		switch {
		case mutexLease.Context().Err() != nil:
			return nil, ErrLost
		case len(w.value) <= limit:
			return w.value, nil
		case try:
			return nil, ErrNotAcquired
		}
		select {
		case <-w.triggered:
		case <-mutexLease.Context().Done():
			return nil, ErrLost
		case <-ctx.Done():
			return nil, s.c.contextError(ctx)
		}
	}
}

// checkLimit writes the limit into kazoo's node, or compares it with the one that is there.
func (s *Semaphore) checkLimit(ctx context.Context) error {
	if err := s.c.ensure(ctx, s.dir); err != nil {
		return err
	}
	n, err := s.c.get(ctx, s.dir)
	if err != nil {
		return err
	}
	if len(n.data) == 0 {
		_, err := retry(ctx, s.c, func(conn *zk.Conn) (*zk.Stat, error) {
			return conn.Set(s.dir, []byte(strconv.Itoa(s.max)), -1)
		})
		return err
	}
	if stored, err := strconv.Atoi(string(n.data)); err == nil && stored != s.max {
		return fmt.Errorf("the node allows %d leases, the caller %d", stored, s.max)
	}
	return nil
}

// createKazooLease creates the node of a lease in kazoo's layout, if the caller still holds the
// mutex. The name is only a GUID.
func (s *Semaphore) createKazooLease(ctx context.Context, mutexLease *Lease) (contender, error) {
	c := contender{dir: s.dir, name: strings.ReplaceAll(uuid(), "-", "")}
	request := &zk.CreateRequest{
		Path:  c.path(),
		Data:  s.leases.data,
		Acl:   s.c.acl,
		Flags: zk.FlagEphemeral,
	}
	create := func(conn *zk.Conn) ([]zk.MultiResponse, error) {
		const overhead = 35 // three headers, and the length and version of the check
		size := overhead + len(mutexLease.Path()) + s.c.createSize(request.Path, request.Data)
		results, err := conn.Multi(mutexLease.Check(), request)
		return results, s.c.explainSize(err, request.Data, size)
	}
	discard := func([]zk.MultiResponse, error) { s.c.removeAsync(c.path()) }
	for {
		err := s.c.checkParent(ctx, c.path())
		if err == nil {
			_, err = callWithCleanup(ctx, s.c, create, discard)
		}
		switch {
		case errors.Is(err, zk.ErrNoNode) || errors.Is(err, zk.ErrSessionExpired):
			return contender{}, ErrLost
		case transient(err):
			continue // the next attempt finds the node or creates it
		case err != nil && !errors.Is(err, zk.ErrNodeExists):
			return contender{}, err
		}
		stat, err := s.c.exists(ctx, c.path())
		if err == nil && stat != nil {
			c.owner, c.czxid = s.c.sessionByID(stat.EphemeralOwner), stat.Czxid
		}
		if c.owner != nil {
			return c, nil
		}
		s.c.removeAsync(c.path())
		if err == nil {
			err = ErrLost
		}
		return contender{}, err
	}
}

// Holders returns the IDs that the holders have set in their [LockOptions], in no particular order.
func (s *Semaphore) Holders(ctx context.Context) ([]string, error) {
	names, err := s.c.children(ctx, s.leases.dir)
	if err != nil && !errors.Is(err, zk.ErrNoNode) {
		return nil, err
	}
	slices.Sort(names)
	nodes, err := s.c.getAll(ctx, s.leases.dir, names)
	var ids []string
	for _, n := range nodes {
		ids = append(ids, string(n.Data))
	}
	return ids, err
}
