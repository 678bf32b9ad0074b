package recipes

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/recipes"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
)

// resource is what a lock protects. It refuses every token that is smaller than the
// greatest one so far. It also checks that a worker enters only if no other worker is inside.
// Suspended and killed workers do not count.
type resource struct {
	t     *testing.T
	ln    net.Listener
	fence recipes.Fence

	mu           sync.Mutex
	inside       int64 // token of the worker inside, or 0
	holder       int   // its process id
	entered      int   // number of critical sections
	entriesByPID map[int]int
	suspended    map[int]bool
	holdPID      int         // process id of the worker that must stay inside
	fenced       map[int]int // number of refusals, by process id
	// timesTaken is indexed by the name of the node. An item that was put twice, because the first
	// result was unknown, counts as two items.
	timesTaken map[string]int
	acked      map[string]bool // acknowledged items, by their data
	ackedNodes map[string]bool // acknowledged items, by the name of the node
	// Called once, when a worker has taken an item and before it can acknowledge it.
	onTake func(pid int)
	// Called once, when a worker has entered and before it gets the answer.
	onEnter func(pid int)
	changed chan struct{} // closed and replaced after every message
}

func newResource(t *testing.T) *resource {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	r := &resource{
		t:            t,
		ln:           ln,
		entriesByPID: map[int]int{},
		suspended:    map[int]bool{},
		fenced:       map[int]int{},
		timesTaken:   map[string]int{},
		acked:        map[string]bool{},
		ackedNodes:   map[string]bool{},
		changed:      make(chan struct{}),
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go r.serve(c)
		}
	}()
	return r
}

func (r *resource) serve(c net.Conn) {
	defer c.Close()
	pid := 0
	for s := bufio.NewScanner(c); s.Scan(); {
		if _, err := fmt.Fprintln(c, r.handle(&pid, strings.Fields(s.Text()))); err != nil {
			break
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.holder == pid { // a worker that has ended is not inside
		r.inside, r.holder = 0, 0
	}
}

// handle handles a message from a worker and returns the answer.
func (r *resource) handle(pid *int, w []string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer func() { close(r.changed); r.changed = make(chan struct{}) }()
	var token int64
	if _, err := fmt.Sscan(w[1], &token); err != nil {
		token = 0 // the message is about an item
	}
	switch w[0] {
	case "pid":
		*pid = int(token)
	case "took":
		r.timesTaken[w[2]]++
		if r.onTake != nil {
			r.onTake(*pid)
			r.onTake = nil
		}
		if r.ackedNodes[w[2]] {
			r.t.Errorf("%s, %s, is taken after its acknowledgement", w[1], w[2])
		}
	case "acked":
		r.acked[w[1]], r.ackedNodes[w[2]] = true, true
	case "leave":
		if r.inside == token {
			r.inside, r.holder = 0, 0
		}
	default:
		return r.use(*pid, w[0], token)
	}
	return "ok"
}

// use handles one use of the resource. The caller holds r.mu.
func (r *resource) use(pid int, what string, token int64) string {
	if r.fence.Admit(token) != nil {
		r.fenced[pid]++
		return "fenced"
	}
	switch {
	case what == "work" && r.inside != token:
		r.t.Errorf("worker %d works under %d, but %d is inside", pid, token, r.inside)
	case what == "enter":
		if r.inside != 0 && !r.suspended[r.holder] {
			r.t.Errorf("worker %d enters under %d while worker %d, which is not suspended, is inside under %d", pid, token, r.holder, r.inside)
		}
		r.inside, r.holder = token, pid
		r.entered++
		r.entriesByPID[pid]++
		if r.onEnter != nil {
			r.onEnter(pid)
			r.onEnter = nil
		}
	}
	if pid == r.holdPID {
		return "stay"
	}
	return "ok"
}

// await waits until f returns true. It calls f with r.mu held.
func (r *resource) await(what string, f func() bool) {
	r.t.Helper()
	limit := time.NewTimer(2 * recipeLimit)
	defer limit.Stop()
	for {
		r.mu.Lock()
		done, changed := f(), r.changed
		r.mu.Unlock()
		if done {
			return
		}
		select {
		case <-changed:
		case <-limit.C:
			r.t.Fatalf("%s: not within %v", what, 2*recipeLimit)
		}
	}
}

// awaitProgress waits for n more critical sections.
func (r *resource) awaitProgress(n int) {
	r.t.Helper()
	r.mu.Lock()
	goal := r.entered + n
	r.mu.Unlock()
	r.await(fmt.Sprintf("%d more sections", n), func() bool { return r.entered >= goal })
}

// withHolder calls f with the process id of a worker that is inside.
func (r *resource) withHolder(f func(pid int)) {
	r.t.Helper()
	r.await("a worker inside", func() bool {
		if r.holder == 0 {
			return false
		}
		f(r.holder)
		return true
	})
}

// workerPool is a set of workers that use an ensemble of three.
type workerPool struct {
	e       *peertest.Ensemble
	r       *resource
	task    string
	servers []string
	workers map[int]*exec.Cmd
}

func newWorkerPool(t *testing.T, task string, n int) *workerPool {
	t.Helper()
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	e.Start(1, 2, 3)
	c := &workerPool{e: e, r: newResource(t), task: task, workers: map[int]*exec.Cmd{}}
	for _, m := range e.Members {
		c.servers = append(c.servers, m.Addr())
	}
	for range n {
		c.addWorker(c.servers)
	}
	return c
}

func (c *workerPool) addWorker(servers []string) int {
	c.e.T.Helper()
	w := startWorker(c.e.T, c.task, c.r.ln.Addr().String(), servers)
	c.workers[w.Process.Pid] = w
	return w.Process.Pid
}

// restartServers kills the leader and then a follower. It calls progress while each of them does
// not run.
func (c *workerPool) restartServers(progress func()) {
	c.e.T.Helper()
	leader := c.e.Leader()
	c.e.Kill(leader)
	progress()
	c.e.Start(leader)
	follower := leader%3 + 1
	c.e.Kill(follower)
	progress()
	c.e.Start(follower)
}

// TestMutualExclusion kills and disconnects workers in their critical sections, and also kills
// servers. There must never be two workers inside.
func TestMutualExclusion(t *testing.T) {
	t.Parallel()
	for _, task := range []string{"mutex", "election"} {
		t.Run(task, func(t *testing.T) {
			t.Parallel()
			c := newWorkerPool(t, task, 3)
			c.r.awaitProgress(5)
			c.restartServers(func() { c.r.awaitProgress(3) })
			for range 2 { // kill the worker inside
				c.r.withHolder(func(pid int) {
					_ = c.workers[pid].Process.Kill() // the cleanup calls Wait
				})
				c.addWorker(c.servers)
				c.r.awaitProgress(3)
			}
			var cut []*peertest.Proxy // disconnect one worker from all servers
			var addrs []string
			for _, s := range c.servers {
				p := peertest.NewProxy(t, s)
				cut, addrs = append(cut, p), append(addrs, p.Addr())
			}
			pid := c.addWorker(addrs)
			c.r.await("the worker behind the proxies to be inside", func() bool {
				if c.r.holder != pid {
					return false
				}
				c.r.holdPID = pid
				for _, p := range cut {
					p.Set(p.Target, true)
				}
				return true
			})
			c.r.awaitProgress(4) // it must have left before the others enter
			c.r.mu.Lock()
			c.r.holdPID = 0
			c.r.mu.Unlock()
			for _, p := range cut {
				p.Set(p.Target, false)
			}
			c.r.mu.Lock()
			before := c.r.entriesByPID[pid]
			c.r.mu.Unlock()
			c.r.await("the worker behind the proxies to be inside again", func() bool { return c.r.entriesByPID[pid] > before })
		})
	}
}

// TestFencingStopsSuspended suspends a worker in its critical section until its session has
// expired. When it continues, it does not check whether it still has the lock. The resource must
// refuse its old token.
func TestFencingStopsSuspended(t *testing.T) {
	t.Parallel()
	c := newWorkerPool(t, "unchecked", 3)
	c.r.awaitProgress(3)
	for range 2 {
		old := 0
		c.r.mu.Lock()
		c.r.onEnter = func(pid int) {
			old, c.r.fenced[pid] = pid, 0
			c.r.suspended[pid] = true
			assert.NoError(t, c.workers[pid].Process.Signal(peers.SIGSTOP))
		}
		c.r.mu.Unlock()
		c.r.await("a suspended worker", func() bool { return old != 0 })
		c.r.awaitProgress(2) // now others have had the lock
		require.NoError(t, c.workers[old].Process.Signal(peers.SIGCONT))
		c.r.await("the suspended worker to be refused", func() bool { return c.r.fenced[old] > 0 })
		c.r.mu.Lock()
		c.r.suspended[old] = false
		before := c.r.entriesByPID[old]
		c.r.mu.Unlock()
		c.r.await("it to be inside again, under another token", func() bool { return c.r.entriesByPID[old] > before })
	}
}

// TestQueueLosesNothing kills servers, and workers that have taken an item from a queue. Every
// item must be taken, but not again after its acknowledgement.
func TestQueueLosesNothing(t *testing.T) {
	t.Parallel()
	c := newWorkerPool(t, "queue", 3)
	ctx, cancel := context.WithTimeout(t.Context(), 3*recipeLimit)
	defer cancel()
	q := recipes.NewQueue(recipesClient(t, c.servers...), "/safety/queue", recipes.QueueOptions{})
	put := 0
	more := func(n int) {
		for range n {
			require.NoError(t, q.Put(ctx, fmt.Appendf(nil, "item%d", put)))
			put++
		}
	}
	more(30)
	c.restartServers(func() { more(20) })
	for range 2 {
		c.r.mu.Lock()
		c.r.onTake = func(pid int) {
			_ = c.workers[pid].Process.Kill() // the cleanup calls Wait
			delete(c.workers, pid)
		}
		c.r.mu.Unlock()
		more(20)
		c.r.await("a worker to die with an item", func() bool { return c.r.onTake == nil })
		c.addWorker(c.servers)
	}
	c.r.await("all items to be acknowledged", func() bool { return len(c.r.acked) == put })
	c.r.mu.Lock()
	defer c.r.mu.Unlock()
	again := 0
	for _, n := range c.r.timesTaken {
		again += n - 1
	}
	if again < 2 {
		t.Errorf("%d items were taken again; two workers died with one", again)
	}
	t.Logf("%d items, %d taken again", put, again)
}
