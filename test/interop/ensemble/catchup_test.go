package ensemble

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"zebu/storage"
	"zebu/test/harness/level"
	"zebu/test/harness/peertest"
	"zebu/test/harness/tcpproxy"
	"zebu/test/harness/wait"
)

const fromTheLog = "sending transactions from the log on disk to a learner"

// gate is a proxy for a quorum port. It stops in the middle of the leader's history.
type gate struct {
	stopped, opened chan struct{}
	stop, open      func()
}

// newGate puts a gate between a learner and its leader. It stops after a number of bytes.
func newGate(t *testing.T, learner, leader *peertest.Member, after int) *gate {
	t.Helper()
	g := &gate{stopped: make(chan struct{}), opened: make(chan struct{})}
	g.stop, g.open = sync.OnceFunc(func() { close(g.stopped) }), sync.OnceFunc(func() { close(g.opened) })
	target := fmt.Sprintf("127.0.0.1:%d", leader.QuorumPort)
	proxy := tcpproxy.Start(t, func(ctx context.Context, c net.Conn) {
		tcpproxy.Forward(ctx, &gatedConn{Conn: c, gate: g, left: after}, target)
	})
	t.Cleanup(g.open)
	learner.Proxies[leader.ID] = peertest.ProxyPorts{Quorum: proxy.Port()}
	return g
}

// gatedConn is the connection to a learner. One of its writes waits until the gate opens.
type gatedConn struct {
	net.Conn
	gate *gate
	left int // bytes before the gate; negative after it
}

func (c *gatedConn) Write(b []byte) (int, error) {
	before := c.left
	c.left -= len(b)
	if before < 0 || c.left >= 0 {
		return c.Conn.Write(b)
	}
	n, err := c.Conn.Write(b[:before])
	if err != nil {
		return n, err
	}
	c.gate.stop()
	<-c.gate.opened
	rest, err := c.Conn.Write(b[before:])
	return n + rest, err
}

// during starts a learner, and calls write while the gate stops its history.
func (g *gate) during(e *peertest.Ensemble, learner int, write func()) {
	e.T.Helper()
	e.Launch(learner)
	wait.Until(e.T, "the start of the history", func() bool {
		select {
		case <-g.stopped:
			return true
		default:
			return false
		}
	})
	write()
	g.open()
	e.AwaitServing(learner)
	e.Digests.Poll() // the member stops serving when the gate closes at the end of the test
}

// TestBacklog lets a learner get its history while writes continue. It gets these from the leader's
// log, on the same link, and before it serves.
func TestBacklog(t *testing.T) {
	t.Parallel()
	for _, kind := range level.Cases([]string{"zebu+o", "3.9", "zebu", "3.8", "3.9+o", "3.8+o"}, 1) {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			e := peertest.NewEnsemble(t, "zebu", "zebu", kind)
			e.Start(1, 2)
			leader := e.Member(e.Leader())
			c, value := peertest.Connect(t, 30*time.Second, leader.Addr()), strings.Repeat("v", 50_000)
			for i := range 5 {
				c.MustCreate(fmt.Sprint("/before", i), value, 0)
			}
			newGate(t, e.Member(3), leader, 100_000).during(e, 3, func() {
				for i := range 40 {
					c.MustCreate(fmt.Sprint("/during", i), value, 0)
				}
			})
			late := peertest.Connect(t, 30*time.Second, e.Member(3).Addr())
			if there, _, err := late.Exists("/during39"); !there {
				t.Errorf("the learner serves without its backlog: %v", err)
			}
			late.MustCreate("/after", "", 0)
			e.RequireSameData()
			log := leader.LogSinceStart()
			if !strings.Contains(log, fromTheLog) || strings.Contains(log, "link closed") {
				t.Errorf("want %q and no closed link in the leader's log:\n%s",
					fromTheLog, peertest.LogTail(log, 20))
			}
		})
	}
}

// TestPurgedBacklog lets another process purge the logs with a learner's backlog. The leader must
// not send the rest of it, because ZooKeeper's learner would accept the gap.
func TestPurgedBacklog(t *testing.T) {
	t.Parallel()
	for _, kind := range level.Cases([]string{"zebu", "3.8"}, 1) {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			e := peertest.NewEnsemble(t, "zebu", "zebu", kind)
			// Snapshots have a low priority, so on a busy machine the gate stays shut for long.
			e.Lines = append(e.Lines, "snapCount=10", "initLimit=300")
			e.Start(1, 2)
			leader := e.Member(e.Leader())
			c, value := peertest.Connect(t, 30*time.Second, leader.Addr()), strings.Repeat("v", 50_000)
			for i := range 5 {
				c.MustCreate(fmt.Sprint("/before", i), value, 0)
			}
			newGate(t, e.Member(3), leader, 100_000).during(e, 3, func() {
				n := 0
				wait.Until(t, "snapshots", func() bool {
					n++
					c.MustCreate(fmt.Sprint("/during", n), value, 0)
					return strings.Count(leader.LogSinceStart(), "snapshot written") > 7
				})
				dirs := storage.DefaultOptions(leader.DataDir())
				dirs.LogDir = dirs.DataDir
				require.NoError(t, storage.PurgeFiles(dirs, storage.MinRetain))
			})
			e.RequireSameData()
			if log := leader.LogSinceStart(); !strings.Contains(log, "the logs no longer have") {
				t.Errorf("want \"the logs no longer have\" in the leader's log:\n%s",
					peertest.LogTail(log, 20))
			}
		})
	}
}

// TestKeySpaceCountsForDiff checks that a member with many etcd keys and few znodes gets only the
// writes that it has missed, although the leader no longer has all of them in memory.
func TestKeySpaceCountsForDiff(t *testing.T) {
	t.Parallel()
	e := peertest.NewEnsemble(t, "zebu", "zebu", "zebu")
	for _, m := range e.Members {
		m.EtcdPort = peertest.FreePort(t)
	}
	e.StartWithLeader(2)
	connect := func(id int) *clientv3.Client {
		c, err := clientv3.New(clientv3.Config{Endpoints: []string{e.Member(id).EtcdAddr()}, Logger: zap.NewNop()})
		require.NoError(t, err)
		t.Cleanup(func() { c.Close() })
		return c
	}
	c := connect(2)
	put := func(prefix string, n, size int) {
		var all sync.WaitGroup
		for i := range n {
			all.Go(func() {
				_, err := c.Put(t.Context(), fmt.Sprint(prefix, i), strings.Repeat("v", size))
				assert.NoError(t, err)
			})
		}
		all.Wait()
	}
	put("large", 10, 100_000)
	e.AwaitSameZxid()
	e.Stop(1)
	put("missed", 520, 10)
	newGate(t, e.Member(1), e.Member(2), 10_000).during(e, 1, func() { put("during", 10, 100_000) })
	requireSyncMode(e, 1, "DIFF")
	got, err := connect(1).Get(t.Context(), "", clientv3.WithPrefix(), clientv3.WithCountOnly(), clientv3.WithSerializable())
	require.NoError(t, err)
	assert.EqualValues(t, 540, got.Count)
}
