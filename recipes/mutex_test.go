package recipes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

func TestMutexInOrder(t *testing.T) {
	t.Parallel()
	for _, layout := range []Layout{Curator, Kazoo} {
		ctx, dir := testContext(t), uniquePath(t)
		o := LockOptions{Layout: layout}
		first := must.Get(NewMutex(client(t), dir, o).Lock(ctx))(t)
		watcher := client(t)
		const waiters = 5
		order := make(chan int64, waiters)
		for i := range waiters {
			c := client(t)
			go func() {
				l, err := NewMutex(c, dir, o).Lock(ctx)
				if err != nil {
					t.Error(err)
					return
				}
				order <- l.Token()
				assert.NoError(t, l.Release(ctx))
			}()
			awaitChildCount(t, watcher, dir, i+2)
		}
		_, err := NewMutex(watcher, dir, o).TryLock(ctx)
		assert.ErrorIs(t, err, ErrNotAcquired, "TryLock on a lock that is held")
		require.NoError(t, first.Release(ctx))
		last := first.Token()
		for range waiters {
			token := receive(t, order, "the next holder")
			if token <= last {
				t.Errorf("token %d after %d, want a higher one", token, last)
			}
			last = token
		}
		awaitNoChildren(t, watcher, dir)
		l := must.Get(NewMutex(watcher, dir, o).TryLock(ctx))(t)
		require.NoError(t, l.Release(ctx))
		assert.ErrorIs(t, context.Cause(l.Context()), ErrReleased, "cause after release")
	}
}

// TestMutexNoHerd checks that a release notifies only one waiting client. It counts the events that
// all clients receive.
func TestMutexNoHerd(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	var mu sync.Mutex
	events := 0
	holder := must.Get(NewMutex(client(t), dir, LockOptions{}).Lock(ctx))(t)
	got := make(chan *Lease, 1)
	const waiters = 8
	watcher := client(t)
	for i := range waiters {
		c := client(t)
		c.addHook(func(e zk.Event) {
			mu.Lock()
			defer mu.Unlock()
			if e.Path != "" {
				events++
			}
		})
		go func() {
			l, err := NewMutex(c, dir, LockOptions{}).Lock(ctx)
			if err != nil {
				return // the test has ended
			}
			got <- l
		}()
		awaitChildCount(t, watcher, dir, i+2)
		wait.Until(t, "the watch of the waiter", func() bool {
			c.mu.Lock()
			defer c.mu.Unlock()
			return len(c.watches) > 0
		})
	}
	require.NoError(t, holder.Release(ctx))
	receive(t, got, "the next holder")
	mu.Lock()
	defer mu.Unlock()
	assert.Equal(t, 1, events, "events for one release")
}

func TestMutexReentrant(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	c := client(t)
	m := NewMutex(c, dir, LockOptions{Reentrant: true})
	outer := must.Get(m.Lock(ctx))(t)
	inner := must.Get(m.Lock(outer.Context()))(t)
	innermost := must.Get(m.TryLock(inner.Context()))(t)
	if inner.Token() != outer.Token() || innermost.Token() != outer.Token() {
		t.Error("different tokens of one holder")
	}
	require.NoError(t, outer.Release(ctx))
	require.NoError(t, must.Get(m.Lock(innermost.Context()))(t).Release(ctx))
	require.NoError(t, innermost.Release(ctx))
	assert.NoError(t, inner.Context().Err(), "the inner lease ended with others")
	_, err := m.TryLock(ctx)
	assert.ErrorIs(t, err, ErrNotAcquired, "another locks in between")
	require.NoError(t, inner.Release(ctx))
	require.NoError(t, must.Get(m.TryLock(ctx))(t).Release(ctx))

	strict := NewMutex(c, dir, LockOptions{})
	l := must.Get(strict.Lock(ctx))(t)
	_, err = strict.Lock(l.Context())
	assert.ErrorIs(t, err, ErrDeadlock, "locking again")
}

func TestMutexContextEnds(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	holder := must.Get(NewMutex(client(t), dir, LockOptions{}).Lock(ctx))(t)
	short, cancel := context.WithCancel(ctx)
	result := make(chan error, 1)
	c, watcher := client(t), client(t)
	go func() {
		_, err := NewMutex(c, dir, LockOptions{}).Lock(short)
		result <- err
	}()
	awaitChildCount(t, watcher, dir, 2)
	cancel()
	assert.ErrorIs(t, receive(t, result, "Lock to end with its context"), context.Canceled)
	awaitChildCount(t, watcher, dir, 1)
	assert.NoError(t, holder.Context().Err(), "the holder lost the lock")
}

// TestMutexOneWatch cancels many calls that wait for the same node. They must share one watch.
func TestMutexOneWatch(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	must.Get(NewMutex(client(t), dir, LockOptions{}).Lock(ctx))(t)
	c, watcher := client(t), client(t)
	for range 10 {
		short, cancel := context.WithCancel(ctx)
		result := make(chan error, 1)
		go func() {
			_, err := NewMutex(c, dir, LockOptions{}).Lock(short)
			result <- err
		}()
		awaitChildCount(t, watcher, dir, 2)
		cancel()
		receive(t, result, "Lock to end with its context")
		awaitChildCount(t, watcher, dir, 1)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	assert.LessOrEqual(t, len(c.watches), 1, "watches")
}

// TestMutexEachStep locks and unlocks with each fault at each request. Then another client must get
// the lock.
func TestMutexEachStep(t *testing.T) {
	t.Parallel()
	for _, layout := range []Layout{Curator, Kazoo} {
		eachStep(t, level.Short(), func(t *testing.T, c *Client, _ *faults) {
			ctx, dir := testContext(t), uniquePath(t)
			l := must.Get(NewMutex(c, dir, LockOptions{Layout: layout}).Lock(ctx))(t)
			err := l.Release(ctx)
			if err != nil && !errors.Is(err, ErrLost) {
				t.Fatalf("got %v, want nil or ErrLost", err)
			}
			watcher := client(t)
			awaitNoChildren(t, watcher, dir) // there is no old node for which others would wait
			other := must.Get(NewMutex(watcher, dir, LockOptions{Layout: layout}).Lock(ctx))(t)
			if other.Token() <= l.Token() {
				t.Errorf("token %d after %d, want a higher one", other.Token(), l.Token())
			}
		})
	}
}

func TestMutexLostWithSession(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	f := newFaults(-1, requestLost)
	l := must.Get(NewMutex(faultyClient(t, f), dir, LockOptions{}).Lock(ctx))(t)
	f.disconnect() // a lost connection does not end the lease
	c := client(t)
	_, err := NewMutex(c, dir, LockOptions{}).TryLock(ctx)
	require.ErrorIs(t, err, ErrNotAcquired)
	require.NoError(t, l.node.c.sync(ctx, "/"))
	require.NoError(t, l.Context().Err(), "lost with the connection")
	f.expire(t)
	next := must.Get(NewMutex(c, dir, LockOptions{}).Lock(ctx))(t)
	receive(t, l.Context().Done(), "the lease to be lost")
	assert.ErrorIs(t, context.Cause(l.Context()), ErrLost)
	assert.ErrorIs(t, l.Release(ctx), ErrLost, "release of a lost lease")
	var fence Fence
	require.NoError(t, fence.Admit(next.Token()))
	assert.ErrorIs(t, fence.Admit(l.Token()), ErrFenced, "the old holder is let in")
	_, err = c.multi(ctx, l.Check(), &zk.CreateRequest{Path: dir + "-late", Acl: c.acl})
	assert.ErrorIs(t, err, zk.ErrNoNode, "the old holder writes")
	_, err = c.multi(ctx, next.Check(), &zk.CreateRequest{Path: dir + "-intime", Acl: c.acl})
	assert.NoError(t, err, "the holder writes")
}

// TestMutexLostWhenCutOff checks that a holder without a connection gives the lock up before its
// session times out.
func TestMutexLostWhenCutOff(t *testing.T) {
	level.NeedAll(t)
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	network := newPartition()
	c := clientWith(t, Options{Dial: network.dial, SessionTimeout: limit / 5})
	l := must.Get(NewMutex(c, dir, LockOptions{}).Lock(ctx))(t)
	watcher := client(t)
	w, err := watcher.watchNode(ctx, l.Path())
	require.NoError(t, err)
	network.start()
	receive(t, l.Context().Done(), "the lease to be given up")
	select {
	case <-w.triggered:
		t.Error("the server was first to end the session")
	default:
	}
	network.heal() // the session continues, and the client deletes the node
	receive(t, w.triggered, "the node to go")
	require.NoError(t, must.Get(NewMutex(c, dir, LockOptions{}).Lock(ctx))(t).Release(ctx))
}

func TestMutexWaiterSurvivesItsSession(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	holder := must.Get(NewMutex(client(t), dir, LockOptions{}).Lock(ctx))(t)
	f := newFaults(-1, requestLost)
	c, watcher := faultyClient(t, f), client(t)
	got := make(chan *Lease, 1)
	go func() {
		if l, err := NewMutex(c, dir, LockOptions{}).Lock(ctx); err == nil {
			got <- l
		}
	}()
	before := awaitChildCount(t, watcher, dir, 2)
	f.expire(t)
	awaitChildren(t, watcher, dir, "a new node of the waiter", func(names []string) bool {
		return len(names) == 2 && fmt.Sprint(names) != fmt.Sprint(before)
	})
	require.NoError(t, holder.Release(ctx))
	receive(t, got, "the waiter to hold the lock")
}

func TestLineParse(t *testing.T) {
	q := waitQueue{markers: []string{curatorLock, kazooLock}}
	for name, want := range map[string]int32{
		"_c_a5a3d3c6-9c53-4f8f-8a3e-0d7b52f2a3c1-lock-0000000007": 7,
		"_c_0123456789abcdef0123456789abcdef-lock-2147483647":     2147483647,
		"0123456789abcdef0123456789abcdef__lock__0000000012":      12,
		"0123456789abcdef0123456789abcdef__lock__-2147483648":     -2147483648,
		"x-lock--2147483648":   -2147483648,
		"x-lock--000000005":    -5,
		"x__rlock__0000000001": -1,
		"lock-":                -1,
		"0000000001":           -1,
		"x-lock-00000000a1":    -1,
		"":                     -1,
	} {
		p, ok := q.parse(name)
		if (want == -1 && ok) || (want != -1 && (!ok || p.seq != want)) {
			t.Errorf("%q: %v %v, expected %d", name, p.seq, ok, want)
		}
	}
}

// TestIdentity checks that a client sends its credentials before its first request.
func TestIdentity(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	o := Options{Scheme: "digest", Auth: []byte("me:secret"), ACL: zk.DigestACL(zk.PermAll, "me", "secret")}
	l := must.Get(NewMutex(clientWith(t, o), dir, LockOptions{}).Lock(ctx))(t)
	again := clientWith(t, o)
	_, err := NewMutex(again, dir, LockOptions{}).TryLock(ctx)
	assert.ErrorIs(t, err, ErrNotAcquired, "the same identity")
	_, err = NewMutex(client(t), dir, LockOptions{}).TryLock(ctx)
	assert.ErrorIs(t, err, zk.ErrNoAuth, "another identity")
	require.NoError(t, l.Release(ctx))
	require.NoError(t, must.Get(NewMutex(again, dir, LockOptions{}).TryLock(ctx))(t).Release(ctx))
}

// TestMutexSessionSurvives loses the response to the creation of the lock's node. The client gives
// up the session, but the session still exists after the reconnect.
func TestMutexSessionSurvives(t *testing.T) {
	t.Parallel()
	ctx, dir := testContext(t), uniquePath(t)
	require.NoError(t, client(t).ensure(ctx, dir))
	c := faultyClient(t, newFaults(0, responseLost))
	c.addHook(func(e zk.Event) {
		if e.State == zk.StateDisconnected {
			c.loseSession() // hooks run with c.mu held
		}
	})
	lease := must.Get(NewMutex(c, dir, LockOptions{}).TryLock(ctx))(t)
	require.NoError(t, lease.Release(ctx))
	awaitNoChildren(t, c, dir)
}
