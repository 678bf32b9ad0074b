package recipes

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/recipes"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// peer is a program that uses the recipes of another library. It reads commands from its standard
// input and writes results to its standard output.
type peer struct {
	t     *testing.T
	in    io.Writer
	lines chan string
}

// recipeLimit is the longest wait for a peer.
const recipeLimit = 60 * time.Second

func startPeer(t *testing.T, cmd *exec.Cmd) *peer {
	t.Helper()
	var log syncedLog
	cmd.Stderr = &log
	in, err := cmd.StdinPipe()
	require.NoError(t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	p := &peer{t: t, in: in, lines: make(chan string, 100)}
	go func() {
		defer close(p.lines)
		for s := bufio.NewScanner(out); s.Scan(); {
			p.lines <- s.Text()
		}
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have ended already
		for range p.lines {
		}
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("output of the peer:\n%s", log.String())
		}
	})
	return p
}

// syncedLog collects the output of a process.
type syncedLog struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *syncedLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(b)
}

func (l *syncedLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (p *peer) send(format string, args ...any) {
	p.t.Helper()
	_, err := fmt.Fprintf(p.in, format+"\n", args...)
	require.NoError(p.t, err)
}

func (p *peer) expect(want string) {
	p.t.Helper()
	select {
	case got := <-p.lines:
		if got != want {
			p.t.Fatalf("the peer printed %q, expected %q", got, want)
		}
	case <-time.After(recipeLimit):
		p.t.Fatalf("the peer did not print %q", want)
	}
}

func (p *peer) ask(want, format string, args ...any) {
	p.t.Helper()
	p.send(format, args...)
	p.expect(want)
}

func kazooPeer(t *testing.T, addr string) *peer {
	t.Helper()
	return startPeer(t, peertest.Kazoo(t, "recipes.py", addr))
}

func curatorPeer(t *testing.T, addr string) *peer {
	t.Helper()
	jars, err := peers.CuratorJars(t.Context())
	peertest.RequirePeer(t, err)
	classPath := peertest.CompileJava(t, "RecipesDriver.java", peers.ClassPath(jars))
	return startPeer(t, exec.Command("java", "-Xmx128m", "-XX:+UseSerialGC", "-Dzebu.peers.level=ERROR",
		"-cp", classPath, "RecipesDriver", addr))
}

func recipesClient(t *testing.T, addrs ...string) *recipes.Client {
	t.Helper()
	c, err := recipes.Connect(addrs, recipes.Options{})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// peerTest is a Go client and a peer that use the same server.
type peerTest struct {
	*testing.T
	ctx  context.Context
	c    *recipes.Client
	peer *peer
	o    recipes.LockOptions
}

// awaitChildren waits until a node has at least n children.
func (pt *peerTest) awaitChildren(dir string, n int) {
	pt.Helper()
	for {
		names, _, event, err := pt.c.Conn().ChildrenW(dir)
		if err == nil && len(names) >= n {
			return
		}
		if errors.Is(err, zk.ErrNoNode) {
			var there bool
			if there, _, event, err = pt.c.Conn().ExistsW(dir); there {
				continue
			}
		}
		require.NoError(pt, err)
		select {
		case <-event:
		case <-pt.ctx.Done():
			pt.Fatalf("%s has %v, not %d children", dir, names, n)
		}
	}
}

type acquire func(context.Context) (*recipes.Lease, error)

// sharesLock checks a lock between the Go client and the peer: each holds it, waits for it and
// tries to get it. try is nil if the lock has no such method. The waiting clients are children of
// dir.
func (pt *peerTest) sharesLock(kind, path, dir string, lock, try acquire) {
	pt.Helper()
	l, err := lock(pt.ctx)
	require.NoError(pt, err)
	if try != nil {
		pt.peer.ask("no", "try %s %s", kind, path)
	}
	pt.peer.send("hold %s x %s", kind, path)
	pt.awaitChildren(dir, 2)
	require.NoError(pt, l.Release(pt.ctx))
	pt.peer.expect("held x")
	if try != nil {
		_, err := try(pt.ctx)
		assert.ErrorIs(pt, err, recipes.ErrNotAcquired, "%s: held by the peer and by us", kind)
	}
	got := make(chan *recipes.Lease, 1)
	go func() {
		if l, err := lock(pt.ctx); err == nil {
			got <- l
		}
	}()
	pt.awaitChildren(dir, 2)
	select {
	case <-got:
		pt.Errorf("%s: held by the peer and by us", kind)
	default:
	}
	pt.peer.ask("dropped x", "drop x")
	select {
	case next := <-got:
		if next.Token() <= l.Token() {
			pt.Errorf("%s: token %d after %d, want a higher one", kind, next.Token(), l.Token())
		}
		require.NoError(pt, next.Release(pt.ctx))
	case <-pt.ctx.Done():
		pt.Fatalf("%s: not acquired after the peer released it", kind)
	}
}

func (pt *peerTest) locks() {
	pt.Helper()
	mutex := recipes.NewMutex(pt.c, "/m/lock", pt.o)
	pt.sharesLock("lock", "/m/lock", "/m/lock", mutex.Lock, mutex.TryLock)
	rw := recipes.NewRWMutex(pt.c, "/m/rw", pt.o)
	pt.sharesLock("write", "/m/rw", "/m/rw", rw.Lock, rw.TryLock)
	pt.sharesLock("write", "/m/rw", "/m/rw", rw.RLock, rw.TryRLock)
	pt.sharesLock("read", "/m/rw", "/m/rw", rw.Lock, rw.TryLock)
	reader, err := rw.RLock(pt.ctx)
	require.NoError(pt, err)
	pt.peer.ask("yes", "try read /m/rw")
	require.NoError(pt, reader.Release(pt.ctx))
	o := recipes.ElectionOptions{Layout: pt.o.Layout, ID: "go"}
	election := recipes.NewElection(pt.c, "/m/election", o)
	pt.sharesLock("election", "/m/election", "/m/election", election.Campaign, nil)
	pt.semaphore()
}

func (pt *peerTest) semaphore() {
	pt.Helper()
	s := recipes.NewSemaphore(pt.c, "/m/semaphore", 2, pt.o)
	a, err := s.Acquire(pt.ctx)
	require.NoError(pt, err)
	pt.peer.send("hold semaphore s /m/semaphore")
	pt.peer.expect("held s")
	_, err = s.TryAcquire(pt.ctx)
	assert.ErrorIs(pt, err, recipes.ErrNotAcquired,
		"third acquisition of a semaphore with two leases")
	pt.peer.ask("no", "try semaphore /m/semaphore")
	require.NoError(pt, a.Release(pt.ctx))
	pt.peer.ask("yes", "try semaphore /m/semaphore")
	pt.peer.ask("dropped s", "drop s")
}

func (pt *peerTest) barriers() {
	pt.Helper()
	b := recipes.NewBarrier(pt.c, "/m/barrier")
	require.NoError(pt, b.Set(pt.ctx))
	pt.peer.send("hold barrier b /m/barrier")
	require.NoError(pt, b.Remove(pt.ctx))
	pt.peer.expect("held b")
	pt.peer.send("drop b")
	pt.peer.expect("dropped b")
	pt.peer.ask("set", "set-barrier /m/barrier")
	passed := make(chan error, 1)
	go func() { passed <- b.Wait(pt.ctx) }()
	pt.peer.ask("removed", "remove-barrier /m/barrier")
	require.NoError(pt, <-passed)

	d := recipes.NewDoubleBarrier(pt.c, "/m/double", 2)
	pt.peer.send("hold double d /m/double")
	require.NoError(pt, d.Enter(pt.ctx))
	pt.peer.expect("held d")
	pt.peer.send("drop d")
	require.NoError(pt, d.Leave(pt.ctx))
	pt.peer.expect("dropped d")
}

// TestRecipesWithKazoo uses the recipes of zebu and kazoo on the same znodes, on both servers.
func TestRecipesWithKazoo(t *testing.T) {
	t.Parallel()
	for _, factory := range peertest.BothFactories(t) {
		t.Run(factory.Name(), func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), recipeLimit)
			defer cancel()
			// Empty containers are deleted at once, and kazoo does not create the parent of a lock
			// again.
			addr := peertest.StartServer(t, factory, peers.Config{Dir: t.TempDir(), Properties: []string{"znode.container.checkIntervalMs=10"}}).Addr
			m := &peerTest{T: t, ctx: ctx, c: recipesClient(t, addr), peer: kazooPeer(t, addr), o: recipes.LockOptions{Layout: recipes.Kazoo, ID: "go"}}
			m.locks()
			m.barriers()
			mutex := recipes.NewMutex(m.c, "/m/lock2", m.o)
			l, err := mutex.Lock(ctx)
			require.NoError(m, err)
			m.peer.ask("go", "contenders /m/lock2")
			require.NoError(m, l.Release(ctx))
			counter := recipes.NewCounter(m.c, "/m/counter", recipes.Kazoo)
			m.peer.ask("5", "count /m/counter 5")
			v, err := counter.Add(ctx, 2)
			assert.NoError(t, err)
			assert.EqualValues(t, 7, v)
			m.peer.ask("6", "count /m/counter -1")
			m.kazooQueue()
		})
	}
}

func (pt *peerTest) kazooQueue() {
	q := recipes.NewPriorityQueue(pt.c, "/m/queue", recipes.QueueOptions{Layout: recipes.Kazoo})
	require.NoError(pt, q.Put(pt.ctx, []byte("usual"), 100))
	pt.peer.ask("put", "put /m/queue urgent 3")
	pt.peer.ask("put", "simple-put /m/queue late 200")
	pt.peer.ask("urgent True", "take /m/queue")
	item, err := q.Take(pt.ctx)
	require.NoError(pt, err)
	assert.Equal(pt, "usual", string(item.Data))
	last, err := q.Take(pt.ctx)
	require.NoError(pt, err)
	assert.Equal(pt, "late", string(last.Data))
	pt.peer.ask("None", "taken /m/queue") // the queue has no free items
	require.NoError(pt, item.Return(pt.ctx))
	pt.peer.ask("usual True", "take /m/queue")
	require.NoError(pt, last.Ack(pt.ctx))
	n, err := q.Len(pt.ctx)
	assert.NoError(pt, err)
	assert.Zero(pt, n)
}

// TestRecipesWithCurator uses the recipes of zebu and Apache Curator on the same znodes, on both
// servers.
func TestRecipesWithCurator(t *testing.T) {
	t.Parallel()
	for _, factory := range peertest.BothFactories(t) {
		t.Run(factory.Name(), func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 2*recipeLimit)
			defer cancel()
			addr := peertest.StartServer(t, factory, peers.Config{Dir: t.TempDir(), Properties: peertest.Properties}).Addr
			m := &peerTest{T: t, ctx: ctx, c: recipesClient(t, addr), peer: curatorPeer(t, addr), o: recipes.LockOptions{ID: "go"}}
			m.locks()
			m.barriers()
			leads, err := recipes.NewElection(m.c, "/m/election2", recipes.ElectionOptions{ID: "go"}).Campaign(ctx)
			require.NoError(m, err)
			m.peer.ask("go", "leader /m/election2")
			require.NoError(m, leads.Release(ctx))
			m.peer.ask("5", "count /m/counter 5")
			v, err := recipes.NewCounter(m.c, "/m/counter", recipes.Curator).Add(ctx, -7)
			assert.NoError(t, err)
			assert.EqualValues(t, -2, v)
			m.peer.ask("-1", "count /m/counter 1")
			m.curatorQueues()
			m.curatorServices()
		})
	}
}

func (pt *peerTest) take(try func(context.Context) (*recipes.Item, error), want string) {
	pt.Helper()
	item, err := try(pt.ctx)
	require.NoError(pt, err)
	if string(item.Data) != want {
		pt.Errorf("took %s, expected %s", item.Data, want)
	}
	require.NoError(pt, item.Ack(pt.ctx))
}

func (pt *peerTest) curatorQueues() {
	pt.Helper()
	q := recipes.NewQueue(pt.c, "/m/queue", recipes.QueueOptions{})
	pt.peer.ask("put", "put queue /m/queue java 0")
	require.NoError(pt, q.Put(pt.ctx, []byte("go")))
	pt.take(q.Take, "java")
	held, err := q.Take(pt.ctx)
	require.NoError(pt, err)
	require.NoError(pt, q.Put(pt.ctx, []byte("other")))
	require.NoError(pt, held.Return(pt.ctx))
	pt.peer.ask("took go other", "take queue /m/queue")

	p := recipes.NewPriorityQueue(pt.c, "/m/priority", recipes.QueueOptions{})
	require.NoError(pt, p.Put(pt.ctx, []byte("third"), 7))
	pt.peer.ask("put", "put priority /m/priority second 5")
	pt.peer.ask("put", "put priority /m/priority first -5")
	pt.take(p.Take, "first")
	pt.peer.ask("took second third", "take priority /m/priority")

	d := recipes.NewDelayQueue(pt.c, "/m/delay", "")
	now := time.Now()
	require.NoError(pt, d.Put(pt.ctx, []byte("third"), now.Add(300*time.Millisecond)))
	pt.peer.ask("put", "put delay /m/delay first %d", now.UnixMilli())
	pt.peer.ask("put", "put delay /m/delay second %d", now.Add(100*time.Millisecond).UnixMilli())
	pt.take(d.Take, "first")
	pt.peer.ask("took second third", "take delay /m/delay")
}

func (pt *peerTest) curatorServices() {
	pt.Helper()
	r := recipes.NewRegistry(pt.c, "/m/services", recipes.CuratorServices)
	ours, err := r.Register(pt.ctx, recipes.Instance{Service: "s", ID: "go", Address: "10.0.0.1", Port: 1, Payload: json.RawMessage(`{"a":[1]}`)}, recipes.Health{})
	require.NoError(pt, err)
	pt.peer.ask("registered", "register /m/services s java 10.0.0.2 2")
	pt.peer.ask("{go=10.0.0.1:1 {a=[1]} true, java=10.0.0.2:2 {weight=7} true}", "instances /m/services s")
	s, err := r.Discover(pt.ctx, "s")
	require.NoError(pt, err)
	defer s.Close()
	l := s.Instances()
	if len(l) != 2 || l[0].ID != "go" || l[1].ID != "java" || l[1].HostPort() != "10.0.0.2:2" || l[1].Weight != 7 || l[1].Registered.IsZero() {
		pt.Errorf("got %+v, %v; want go, then java, registered at 10.0.0.2:2 with weight 7",
			l, s.Unreadable())
	}
	require.NoError(pt, ours.Unregister(pt.ctx))
	pt.peer.ask("{java=10.0.0.2:2 {weight=7} true}", "instances /m/services s")

	g := recipes.NewGroup(pt.c, "/m/group")
	_, err = g.Join(pt.ctx, "go", []byte("1"))
	require.NoError(pt, err)
	pt.peer.ask("joined", "join /m/group java 2")
	pt.peer.ask("[asks, go, java]", "members /m/group")
	members, err := g.Members(pt.ctx)
	require.NoError(pt, err)
	assert.Equal(pt, "2", string(members["java"]))
	assert.Equal(pt, "1", string(members["go"]))
}
