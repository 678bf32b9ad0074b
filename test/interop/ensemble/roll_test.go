package ensemble

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// TestRollingReplacement replaces the servers of an Apache ZooKeeper ensemble by zebu, one by one,
// and then the reverse. Meanwhile two client libraries write. No session, ephemeral node, watch or
// acknowledged write may be lost. In each round, the leader is replaced as well.
func TestRollingReplacement(t *testing.T) {
	t.Parallel()
	roll(t, []string{"3.9", "3.8", "3.9"}, (*peertest.Ensemble).Stop)
}

// TestRollingReplacementByKill does the same, but kills the servers.
func TestRollingReplacementByKill(t *testing.T) {
	level.NeedLong(t)
	t.Parallel()
	roll(t, []string{"3.8", "3.9", "3.8"}, (*peertest.Ensemble).Kill)
}

func roll(t *testing.T, kinds []string, end func(*peertest.Ensemble, int)) {
	e := peertest.NewEnsemble(t, kinds...)
	e.StartWithLeader(3)
	addrs := []string{e.Member(1).Addr(), e.Member(2).Addr(), e.Member(3).Addr()}
	idle := peertest.Connect(t, 30*time.Second, addrs...)
	idle.MustCreate("/watched", "before", 0)
	idle.MustSync()
	g := startGoLoad(t, addrs)
	p := startPythonLoad(t, addrs)

	for _, round := range [][]string{{"zebu", "zebu", "zebu"}, kinds} {
		for i, kind := range round {
			id := i + 1
			g.awaitProgress(100)
			p.awaitProgress(50)
			awaitApplied(e)
			end(e, id)
			g.awaitProgress(20) // the other servers continue, perhaps after an election
			e.Member(id).Factory = peertest.Factory(t, kind)
			e.Start(id)
		}
	}
	g.awaitProgress(100)
	p.awaitProgress(50)
	g.end()
	p.stop()

	wait.Until(t, "connection of the idle client", func() bool {
		_, err := idle.Sync("/")
		return err == nil
	})
	_, err := idle.Set("/watched", []byte("after"), 0)
	require.NoError(t, err)
	g.AwaitEvent(g.watch, zk.EventNodeDataChanged, "/watched")
	p.await("the event", func() bool { return p.watched == "after" })
	e.RequireSameData()
	for _, id := range e.Running() {
		c := peertest.Connect(t, 10*time.Second, e.Member(id).Addr())
		g.written.check(t, c, "/go", "/go-ephemeral", g.SessionID())
		p.written.check(t, c, "/python", "/python-ephemeral", p.session)
	}
	if g.Expired() || g.SessionID() != g.firstSession {
		t.Errorf("go-zookeeper's session %x became %x", g.firstSession, g.SessionID())
	}
	assert.False(t, p.lost, "kazoo lost its session")
	if n := e.Digests.NumChecked(); n < 5 {
		t.Errorf("digests compared at %d zxids only", n)
	}
	t.Logf("acknowledged: %d creates and %d sets by go-zookeeper, %d and %d by kazoo; digests compared at %d zxids",
		len(g.written.created), g.written.sets, len(p.written.created), p.written.sets, e.Digests.NumChecked())
}

// awaitApplied waits until each member has applied all transactions that were committed before the
// call. Tests with load call it before they stop a server.
//
// When ZooKeeper 3.9 loses its leader, it replays its log without waiting for its
// CommitProcessor. If that still has a backlog, the server can exit with "Committed proposal cached
// out of order".
func awaitApplied(e *peertest.Ensemble) {
	e.T.Helper()
	for _, m := range e.Members {
		wait.Until(e.T, fmt.Sprint("new session at member ", m), func() bool {
			return peertest.WithSession(m, func(*peertest.RawClient) error { return nil }) == nil
		})
	}
}

// written has the acknowledged writes of one client.
type written struct {
	created []string
	set     int // last acknowledged value; later values are greater
	sets    int
}

// check checks that a member has all acknowledged writes.
func (w *written) check(t *testing.T, c *peertest.Client, parent, ephemeral string, session int64) {
	t.Helper()
	c.MustSync()
	names, _, err := c.Children(parent)
	require.NoError(t, err)
	there := map[string]bool{}
	for _, n := range names {
		there[parent+"/"+n] = true
	}
	missing := 0
	for _, path := range w.created {
		if !there[path] {
			missing++
			if missing <= 5 {
				t.Errorf("%s was acknowledged, and %s does not have it", path, c.Server())
			}
		}
	}
	b, st, err := c.Get(parent)
	value, _ := strconv.Atoi(string(b))
	if err != nil || value < w.set || int(st.Version) < w.sets {
		t.Errorf("%s at %s: %q version %d, %v; %d was acknowledged last, and %d sets in all", parent, c.Server(), b, st.Version, err, w.set, w.sets)
	}
	if there, st, err := c.Exists(ephemeral); err != nil || !there || st.EphemeralOwner != session {
		t.Errorf("%s at %s: %v %+v %v, want it to be of session %x", ephemeral, c.Server(), there, st, err, session)
	}
}

// goLoad writes with go-zookeeper, one request at a time.
type goLoad struct {
	*peertest.Client
	firstSession int64 // session id at the start
	watch        <-chan zk.Event
	stop         chan struct{}
	ended        sync.WaitGroup

	mu      sync.Mutex
	written written
}

func startGoLoad(t *testing.T, addrs []string) *goLoad {
	t.Helper()
	g := &goLoad{Client: peertest.Connect(t, 30*time.Second, addrs...), stop: make(chan struct{})}
	g.firstSession = g.SessionID()
	g.MustSync()
	g.MustCreate("/go", "0", 0)
	g.MustCreate("/go-ephemeral", "", zk.FlagEphemeral)
	var err error
	_, _, g.watch, err = g.GetW("/watched")
	require.NoError(t, err)
	g.ended.Go(g.run)
	t.Cleanup(g.ended.Wait)
	return g
}

// run writes at a limited rate, so that a Java server that has just started builds up no backlog.
func (g *goLoad) run() {
	tick := time.Tick(10 * time.Millisecond)
	for n := 1; ; n++ {
		select {
		case <-g.stop:
			return
		case <-g.T.Context().Done():
			return
		case <-tick:
		}
		path := fmt.Sprintf("/go/%06d", n)
		_, err := g.Create(path, nil, 0, peertest.WorldACL)
		if g.checkAck(err) {
			g.mu.Lock()
			g.written.created = append(g.written.created, path)
			g.mu.Unlock()
		}
		_, err = g.Set("/go", []byte(strconv.Itoa(n)), -1)
		if g.checkAck(err) {
			g.mu.Lock()
			g.written.set, g.written.sets = n, g.written.sets+1
			g.mu.Unlock()
		}
	}
}

// checkAck reports whether a write was acknowledged. If the connection breaks before the reply, the
// result is unknown. That is not an error.
func (g *goLoad) checkAck(err error) bool {
	var send *net.OpError
	disconnected := errors.As(err, &send) ||
		errors.Is(err, zk.ErrConnectionClosed) || errors.Is(err, zk.ErrNoServer)
	if err != nil && !disconnected {
		g.T.Errorf("go-zookeeper's write: %v, want nil or a disconnection", err)
	}
	return err == nil
}

func (g *goLoad) count() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.written.created)
}

// awaitProgress waits for n more writes.
func (g *goLoad) awaitProgress(n int) {
	g.T.Helper()
	n += g.count()
	wait.Until(g.T, "progress of go-zookeeper", func() bool { return g.count() >= n })
}

func (g *goLoad) end() {
	close(g.stop)
	g.ended.Wait()
}

// pythonLoad writes with kazoo, in a separate process.
type pythonLoad struct {
	t       *testing.T
	in      io.WriteCloser
	session int64

	mu      sync.Mutex
	written written
	watched string
	lost    bool
	done    bool
}

func startPythonLoad(t *testing.T, addrs []string) *pythonLoad {
	t.Helper()
	cmd := peertest.Kazoo(t, "load.py", strings.Join(addrs, ","), "30000")
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	p := &pythonLoad{t: t}
	p.in, err = cmd.StdinPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	var reading sync.WaitGroup
	reading.Go(func() {
		for s := bufio.NewScanner(out); s.Scan(); {
			p.line(s.Text())
		}
	})
	t.Cleanup(func() {
		p.in.Close()
		kill := time.AfterFunc(5*time.Second, func() { _ = cmd.Process.Kill() })
		defer kill.Stop()
		reading.Wait()
		_ = cmd.Wait() // its output has the result
		if t.Failed() {
			t.Logf("output of kazoo:\n%s", stderr.String()[max(0, stderr.Len()-3000):])
		}
	})
	return p
}

func (p *pythonLoad) line(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	verb, arg, _ := strings.Cut(text, " ")
	switch verb {
	case "session":
		// Compared later with the owner of the ephemeral node.
		n, _ := strconv.ParseUint(arg, 16, 64)
		p.session = int64(n)
	case "created":
		p.written.created = append(p.written.created, arg)
	case "set":
		p.written.set, _ = strconv.Atoi(arg)
		p.written.sets++
	case "watched":
		p.watched = arg
	case "lost":
		p.lost = true
	case "done":
		p.done = true
	}
}

// await waits until the output of the process satisfies a condition.
func (p *pythonLoad) await(what string, f func() bool) {
	p.t.Helper()
	wait.Until(p.t, what+" of kazoo", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return f()
	})
}

// awaitProgress waits for n more writes.
func (p *pythonLoad) awaitProgress(n int) {
	p.t.Helper()
	p.mu.Lock()
	n += len(p.written.created)
	p.mu.Unlock()
	p.await("progress", func() bool { return len(p.written.created) >= n })
}

func (p *pythonLoad) stop() {
	p.t.Helper()
	_, err := io.WriteString(p.in, "stop\n")
	require.NoError(p.t, err)
	p.await("end", func() bool { return p.done })
}
