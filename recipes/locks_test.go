package recipes

import (
	"context"
	"errors"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

func TestRWMutex(t *testing.T) {
	t.Parallel()
	for _, layout := range []Layout{Curator, Kazoo} {
		ctx, dir := testContext(t), uniquePath(t)
		o := LockOptions{Layout: layout}
		lock := func() *RWMutex { return NewRWMutex(client(t), dir, o) }
		r1, r2 := must.Get(lock().RLock(ctx))(t), must.Get(lock().RLock(ctx))(t)
		_, err := lock().TryLock(ctx)
		assert.ErrorIs(t, err, ErrNotAcquired, "a writer beside readers")
		watcher := client(t)
		awaitChildCount(t, watcher, dir, 2)
		got := make(chan *Lease, 3)
		queue := func(f func(context.Context) (*Lease, error), n int) {
			go func() {
				if l, err := f(ctx); err == nil {
					got <- l
				}
			}()
			awaitChildCount(t, watcher, dir, n)
		}
		queue(lock().Lock, 3)
		queue(lock().RLock, 4) // behind the writer
		queue(lock().RLock, 5)
		_, err = lock().TryRLock(ctx)
		assert.ErrorIs(t, err, ErrNotAcquired, "a reader passes a writer that waits")
		require.NoError(t, r1.Release(ctx))
		require.NoError(t, r2.Release(ctx))
		w := receive(t, got, "the writer")
		assert.Greater(t, w.Token(), r2.Token(), "the writer's token is not the greater")
		select {
		case <-got:
			t.Error("a reader beside the writer")
		default:
		}
		require.NoError(t, w.Release(ctx))
		for range 2 { // both at the same time
			r := receive(t, got, "a reader")
			assert.Greater(t, r.Token(), w.Token(),
				"a reader's token is not greater than that of the writer before")
		}
	}
}

func TestRWMutexReentrant(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	c := client(t)
	m := NewRWMutex(c, dir, LockOptions{Reentrant: true})
	w := must.Get(m.Lock(ctx))(t)
	r := must.Get(m.RLock(w.Context()))(t)
	require.NoError(t, must.Get(m.Lock(r.Context()))(t).Release(ctx))
	require.NoError(t, w.Release(ctx))
	_, err := m.TryRLock(ctx)
	assert.ErrorIs(t, err, ErrNotAcquired, "TryRLock while the writer still has a lease")
	require.NoError(t, r.Release(ctx))
	r = must.Get(m.RLock(ctx))(t)
	_, err = m.Lock(r.Context())
	assert.ErrorIs(t, err, ErrDeadlock, "a reader becomes a writer")
	require.NoError(t, must.Get(m.RLock(r.Context()))(t).Release(ctx))
	strict := NewRWMutex(c, uniquePath(t), LockOptions{})
	w = must.Get(strict.Lock(ctx))(t)
	_, err = strict.RLock(w.Context())
	assert.ErrorIs(t, err, ErrDeadlock, "a writer reads")
}

func TestRWMutexEachStep(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, dir := testContext(t), uniquePath(t)
		m := NewRWMutex(c, dir, LockOptions{})
		for _, take := range []func(context.Context) (*Lease, error){m.RLock, m.Lock} {
			l := must.Get(take(ctx))(t)
			if err := l.Release(ctx); err != nil && !errors.Is(err, ErrLost) {
				t.Fatalf("got %v, want nil or ErrLost", err)
			}
		}
		awaitNoChildren(t, client(t), dir)
	})
}

func TestSemaphore(t *testing.T) {
	t.Parallel()
	for _, layout := range []Layout{Curator, Kazoo} {
		ctx, dir := testContext(t), uniquePath(t)
		sem := func(id string, n int) *Semaphore {
			return NewSemaphore(client(t), dir, n, LockOptions{Layout: layout, ID: id})
		}
		a, b := must.Get(sem("a", 2).Acquire(ctx))(t), must.Get(sem("b", 2).Acquire(ctx))(t)
		_, err := sem("c", 2).TryAcquire(ctx)
		assert.ErrorIs(t, err, ErrNotAcquired, "a third holder of two")
		got := make(chan *Lease, 1)
		c := sem("c", 2)
		go func() {
			if l, err := c.Acquire(ctx); err == nil {
				got <- l
			}
		}()
		require.NoError(t, a.Release(ctx))
		third := receive(t, got, "the third holder")
		ids, err := sem("", 2).Holders(ctx)
		require.NoError(t, err)
		assert.Len(t, ids, 2)
		require.NoError(t, b.Release(ctx))
		require.NoError(t, third.Release(ctx))
		if layout == Kazoo {
			_, err := sem("d", 3).Acquire(ctx)
			assert.Error(t, err, "another number of leases is accepted")
		}
		_, err = sem("d", 0).Acquire(ctx)
		assert.Error(t, err, "a semaphore with 0 leases has granted one")
	}
}

func TestSemaphoreWaiterLosesItsNode(t *testing.T) {
	t.Parallel()
	ctx, dir, c := testContext(t), uniquePath(t), client(t)
	holder := must.Get(NewSemaphore(c, dir, 1, LockOptions{}).Acquire(ctx))(t)
	waiter, got := NewSemaphore(client(t), dir, 1, LockOptions{}), make(chan error, 1)
	go func() { _, err := waiter.Acquire(ctx); got <- err }()
	leases := path.Dir(holder.Path())
	wait.Until(t, "the waiter's watch", func() bool {
		waiter.c.mu.Lock()
		defer waiter.c.mu.Unlock()
		return waiter.c.watches[watchKey{childWatch, leases}] != nil
	})
	for _, name := range awaitChildCount(t, c, leases, 2) {
		if name != path.Base(holder.Path()) {
			require.NoError(t, c.remove(ctx, leases+"/"+name))
		}
	}
	wait.Until(t, "the waiter's next node", func() bool {
		require.Empty(t, got, "a second holder of one")
		return len(must.Get(c.children(ctx, leases))(t)) == 2
	})
	require.NoError(t, holder.Release(ctx))
	assert.NoError(t, receive(t, got, "the lease"))
}

func TestSemaphoreEachStep(t *testing.T) {
	t.Parallel()
	for _, layout := range []Layout{Curator, Kazoo} {
		eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
			ctx, dir := testContext(t), uniquePath(t)
			o := LockOptions{Layout: layout}
			l := must.Get(NewSemaphore(c, dir, 1, o).Acquire(ctx))(t)
			if err := l.Release(ctx); err != nil && !errors.Is(err, ErrLost) {
				t.Fatalf("got %v, want nil or ErrLost", err)
			}
			other := client(t)
			s := NewSemaphore(other, dir, 1, o)
			awaitNoChildren(t, other, s.leases.dir)
			awaitNoChildren(t, other, s.mutex.Path())
			require.NoError(t, must.Get(s.Acquire(ctx))(t).Release(ctx))
		})
	}
}

func TestMultiLock(t *testing.T) {
	t.Parallel()
	ctx, a, b := testContext(t), uniquePath(t), uniquePath(t)
	f := newFaults(-1, requestLost)
	lock := func(c *Client, first, second string) *MultiLock {
		return NewMultiLock(NewMutex(c, first, LockOptions{}), NewRWMutex(c, second, LockOptions{}).Reader())
	}
	c, other := faultyClient(t, f), client(t)
	held := must.Get(lock(c, b, a).Lock(ctx))(t)
	assert.LessOrEqual(t, held.Parts()[0].Path(), held.Parts()[1].Path(),
		"taken in the order given")
	_, err := lock(other, b, a).TryLock(ctx)
	assert.ErrorIs(t, err, ErrNotAcquired, "held twice")
	awaitChildCount(t, other, a, 1) // TryLock has released the lock that it got
	awaitChildCount(t, other, b, 1)
	f.expire(t)
	receive(t, held.Context().Done(), "the lease to be lost")
	assert.ErrorIs(t, held.Release(ctx), ErrLost)
	again := must.Get(lock(other, b, a).Lock(ctx))(t)
	require.NoError(t, again.Release(ctx))
	assert.ErrorIs(t, context.Cause(again.Context()), ErrReleased)
}

func TestMultiLockEachStep(t *testing.T) {
	t.Parallel()
	eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
		ctx, dir := testContext(t), uniquePath(t)
		lock := func(c *Client) *MultiLock {
			return NewMultiLock(NewMutex(c, dir+"/b", LockOptions{}), NewMutex(c, dir+"/a", LockOptions{}))
		}
		l, err := lock(c).Lock(ctx)
		if err == nil {
			err = l.Release(ctx)
		}
		if err != nil && !errors.Is(err, ErrLost) {
			t.Fatalf("got %v, want nil or ErrLost", err)
		}
		require.NoError(t, must.Get(lock(client(t)).Lock(ctx))(t).Release(ctx)) // no old node blocks the lock
	})
}

// TestWaitOrder checks which node readers and writers wait for.
func TestWaitOrder(t *testing.T) {
	m := NewRWMutex(nil, "/x", LockOptions{})
	for _, c := range []struct{ before, reader, writer string }{
		{"", "", ""},
		{"r1 r2", "", "r2"},
		{"w1 r2 w3 r4 r5", "w3", "r5"},
		{"r1 w2", "w2", "w2"},
		{"w1 w2", "w2", "w2"},
	} {
		var contenders []contender
		for _, name := range strings.Fields(c.before) {
			contenders = append(contenders, contender{name: name, marker: map[byte]string{'r': curatorRead, 'w': curatorWrite}[name[0]]})
		}
		if p, blocked := m.read.predecessor(contenders); p.name != c.reader || blocked != (c.reader != "") {
			t.Errorf("behind %q a reader waits for %q, expected %q", c.before, p.name, c.reader)
		}
		if p, blocked := m.write.predecessor(contenders); p.name != c.writer || blocked != (c.writer != "") {
			t.Errorf("behind %q a writer waits for %q, expected %q", c.before, p.name, c.writer)
		}
	}
}
