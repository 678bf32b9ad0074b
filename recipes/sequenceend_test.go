package recipes

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/adler32"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/proto"
	"zebu/test/harness/must"
	"zebu/test/harness/peers"
)

// agedNode is a node with a long past.
type agedNode struct {
	path              string
	version, children int32 // children counts all that it has ever had
}

// startAged starts a server that has the given nodes, and returns a function that connects to it.
func startAged(t *testing.T, nodes ...agedNode) func(Options) *Client {
	t.Helper()
	b := (&proto.FileHeader{Magic: proto.SnapshotMagic, Version: 2, DBID: -1}).Append(nil)
	b = append(b, make([]byte, 8)...) // no sessions and no ACLs
	for _, n := range append([]agedNode{{path: ""}, {path: "/zookeeper"}}, nodes...) {
		b = proto.AppendStr(proto.AppendStr(b, n.path), "")
		b = binary.BigEndian.AppendUint64(b, 1<<64-1) // the open ACL
		b = (&proto.StatPersisted{Version: n.version, Cversion: n.children}).Append(b)
	}
	b = proto.AppendStr(b, "/")
	b = proto.AppendStr(binary.BigEndian.AppendUint64(b, uint64(adler32.Checksum(b))), "/")
	dir := t.TempDir()
	files := filepath.Join(dir, "data", "version-2")
	require.NoError(t, os.MkdirAll(files, 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(files, "snapshot.10"), b, 0o600))
	s := must.Get(peers.Start(t.Context(), maker, peers.Config{Dir: dir}))(t)
	t.Cleanup(s.Kill)
	return func(o Options) *Client {
		c := must.Get(Connect(slices.Repeat([]string{s.Addr}, 20), o))(t)
		t.Cleanup(c.Close)
		return c
	}
}

func wantSequenceEnd(t *testing.T, what string, err error) {
	t.Helper()
	assert.ErrorIs(t, err, errSequenceEnd, what)
}

func TestLocksAtTheEndOfTheNumbers(t *testing.T) {
	t.Parallel()
	const last = lastSequence - 1
	c := startAged(t,
		agedNode{"/mutex", 0, last}, agedNode{"/kazoo", 0, last}, agedNode{"/read", 0, last},
		agedNode{"/write", 0, last}, agedNode{"/election", 0, last},
		agedNode{"/semaphore", 0, 1}, agedNode{"/semaphore/locks", 0, last})(Options{})
	ctx := testContext(t)
	election := NewElection(c, "/election", ElectionOptions{})
	for dir, acquire := range map[string]func(context.Context) (*Lease, error){
		"/mutex":           NewMutex(c, "/mutex", LockOptions{}).Lock,
		"/kazoo":           NewMutex(c, "/kazoo", LockOptions{Layout: Kazoo}).TryLock,
		"/read":            NewRWMutex(c, "/read", LockOptions{}).RLock,
		"/write":           NewRWMutex(c, "/write", LockOptions{}).Lock,
		"/election":        election.Campaign,
		"/semaphore/locks": NewSemaphore(c, "/semaphore", 1, LockOptions{}).Acquire,
	} {
		lease := must.Get(acquire(ctx))(t)
		_, err := acquire(ctx)
		wantSequenceEnd(t, dir+" with a holder", err)
		require.NoError(t, lease.Release(ctx))
		_, err = acquire(ctx)
		wantSequenceEnd(t, dir, err)
		require.NoError(t, c.Conn().Delete(dir, -1)) // the way out; the failed calls have left no node
		must.Get(acquire(ctx))(t)
	}
}

// TestNodesOfOtherLibrariesPastTheEnd creates the names that Apache ZooKeeper gives there.
func TestNodesOfOtherLibrariesPastTheEnd(t *testing.T) {
	t.Parallel()
	c, ctx, dir := client(t), testContext(t), uniquePath(t)
	e := NewElection(c, dir, ElectionOptions{ID: "first"})
	term := must.Get(e.Campaign(ctx))(t)
	for _, name := range []string{"a-latch--2147483640", "b-latch-2147483647"} {
		must.Get(c.create(ctx, dir+"/"+name, nil, zk.FlagEphemeral))(t)
	}
	want := []Leader{{"first", term.Token()}}
	if got := must.Get(e.Candidates(ctx))(t); !slices.Equal(got, want) {
		t.Errorf("the candidates are %v, want %v", got, want)
	}
	require.NoError(t, term.Release(ctx))
	wantSequenceEnd(t, "Observe", e.Observe(ctx, func(l Leader) error {
		return errors.New("there is a leader")
	}))
}

func TestQueuesAndSequenceAtTheEndOfTheNumbers(t *testing.T) {
	t.Parallel()
	const last = lastSequence - 1
	c := startAged(t, agedNode{"/ids", 0, last}, agedNode{"/plain", 0, last},
		agedNode{"/priority", 0, last}, agedNode{"/delay", 0, last})(Options{})
	ctx := testContext(t)
	ids := NewSequence(c, "/ids")
	assert.EqualValues(t, last, must.Get(ids.Next(ctx))(t), "the number")
	plain := NewQueue(c, "/plain", QueueOptions{})
	priority := NewPriorityQueue(c, "/priority", QueueOptions{})
	delay := NewDelayQueue(c, "/delay", "")
	for q, put := range map[*queue]func() error{
		plain.queue:    func() error { return plain.Put(ctx, nil) },
		priority.queue: func() error { return priority.Put(ctx, nil, 1) },
		delay.queue:    func() error { return delay.Put(ctx, nil, time.Time{}) },
	} {
		require.NoError(t, put())
		wantSequenceEnd(t, q.entries, put())
		require.NoError(t, must.Get(q.TryTake(ctx))(t).Ack(ctx))
		if _, err := q.TryTake(ctx); !errors.Is(err, ErrNotAcquired) {
			t.Errorf("%s: got %v, want no further item", q.entries, err)
		}
		q.isFarFromEnd.Store(true) // as for a producer that has been idle for long
		wantSequenceEnd(t, q.entries+" without a check", put())
		_, err := ids.Next(ctx)
		wantSequenceEnd(t, "/ids", err)
	}
}

// TestRefusalWithNumbersLeft covers other causes of the error that zebu returns at the end.
func TestRefusalWithNumbersLeft(t *testing.T) {
	t.Parallel()
	c := startAged(t, agedNode{"/young", 0, 5})(Options{})
	err := c.explainRefusal(testContext(t), "/young", zk.ErrBadArguments)
	assert.Equal(t, zk.ErrBadArguments, err)
}

// TestCacheAtTheEndOfTheNumbers covers a directory whose pzxid no longer shows a creation.
func TestCacheAtTheEndOfTheNumbers(t *testing.T) {
	t.Parallel()
	connect, network := startAged(t, agedNode{"/group", 0, lastSequence}), newPartition()
	ctx, writer := testContext(t), connect(Options{})
	added, conns := make(chan string, 2), make(chan net.Conn, 100)
	dial := func(kind, address string, timeout time.Duration) (net.Conn, error) {
		conn, err := network.dial(kind, address, timeout)
		if err == nil {
			conns <- conn
		}
		return conn, err
	}
	cache := NewChildrenCache(connect(Options{Dial: dial}), "/group", func(c Change) {
		added <- c.Node.Path
	})
	defer cache.Close()
	require.NoError(t, cache.Ready(ctx))
	network.start()
	require.NoError(t, (<-conns).Close())
	must.Get(writer.create(ctx, "/group/a", nil, zk.FlagPersistent))(t)
	network.heal()
	for receive(t, added, "the new child") != "/group/a" {
	}
}

// TestVersionMinusOne covers the version that a request cannot expect, because it means any.
func TestVersionMinusOne(t *testing.T) {
	t.Parallel()
	c, ctx := startAged(t, agedNode{"/counter", -1, 0})(Options{}), testContext(t)
	if stat := must.Get(c.compareAndSet(ctx, "/counter", []byte("1"), -1))(t); stat.Version != 0 {
		t.Errorf("got the version %d, want 0", stat.Version)
	}
	_, err := c.compareAndSet(ctx, "/counter", []byte("2"), -1)
	got := string(must.Get(c.get(ctx, "/counter"))(t).data)
	if !errors.Is(err, zk.ErrBadVersion) || got != "1" {
		t.Errorf("the second change has led to %q and %v, want %v", got, err, zk.ErrBadVersion)
	}
}
