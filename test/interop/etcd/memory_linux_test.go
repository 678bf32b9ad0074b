package etcd

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/proto"
	"zebu/test/harness/level"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

const (
	// The keys have more values than fit into memory. The tree has one znode of valueBytes.
	valueBytes, valueCount = 1_000_000, 300
	// plannedSocket is what the manual adds for each slow reader.
	plannedSocket = 250_000
	largeWriters  = 8
)

// plannedMemory follows docs/sizing.md for that data and this kernel.
func plannedMemory(t *testing.T) int {
	text, err := os.ReadFile("/proc/sys/net/ipv4/tcp_rmem")
	require.NoError(t, err)
	var least, initial, most int
	_, err = fmt.Sscan(string(text), &least, &initial, &most)
	require.NoError(t, err)
	planned := 2*valueBytes + 200_000_000
	if most > 6<<20 {
		planned += 30_000_000
	}
	return planned
}

// memoryLimit kills servers that exceed a limit, as the kernel does in a container. It counts
// the memory that the kernel cannot reclaim: anonymous pages and socket queues. A cgroup would need
// privileges on the host.
type memoryLimit struct {
	peers.Factory
	t     *testing.T
	bytes int

	mu   sync.Mutex
	pids []int
	peak int

	queued sync.Map // the bytes in the sockets of each pid
}

func newMemoryLimit(t *testing.T, bytes int) *memoryLimit {
	l := &memoryLimit{Factory: peertest.Zebu(t), t: t, bytes: bytes}
	var enforcing sync.WaitGroup
	t.Cleanup(enforcing.Wait)
	enforcing.Go(func() { l.enforce(t.Context()) })
	enforcing.Go(func() { l.measureSockets(t.Context()) })
	return l
}

// Command implements [peers.Factory]. It sets the limit that zebu derives from a container's.
func (l *memoryLimit) Command(cfg string, properties []string) *exec.Cmd {
	limit := fmt.Sprint("GOMEMLIMIT=", l.bytes/10*9)
	return exec.Command("env", append([]string{limit}, l.Factory.Command(cfg, properties).Args...)...)
}

func (l *memoryLimit) start(e *peertest.Ensemble, ids ...int) {
	e.Launch(ids...)
	l.mu.Lock()
	for _, id := range ids {
		l.pids = append(l.pids, e.Member(id).Server.PID())
	}
	l.mu.Unlock()
	// A member may replay a gigabyte of logs and then receive all values, on a busy machine.
	for _, id := range ids {
		wait.Within(l.t, 5*time.Minute, "the member to serve", func() error {
			if !l.t.Failed() && peertest.WordField(e.Member(id).Addr(), "srvr", "Zxid") == "" {
				return fmt.Errorf("member %d does not serve", id)
			}
			return nil
		})
	}
	e.AwaitServing(ids...)
}

func (l *memoryLimit) enforce(ctx context.Context) {
	for tick := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-tick {
		l.mu.Lock()
		l.pids = slices.DeleteFunc(l.pids, func(pid int) bool {
			text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			_, line, runs := strings.Cut(string(text), "RssAnon:")
			kB, _, _ := strings.Cut(line, "kB")
			anonymous, _ := strconv.Atoi(strings.TrimSpace(kB))
			queued, _ := l.queued.LoadOrStore(pid, 0)
			used := anonymous<<10 + queued.(int)
			l.peak = max(l.peak, used)
			if used > l.bytes {
				l.t.Errorf("a member has used %d MB, %d of them in sockets, and is killed",
					used/1e6, queued.(int)/1e6)
				_ = syscall.Kill(pid, syscall.SIGKILL)
				return true
			}
			return !runs
		})
		l.mu.Unlock()
	}
}

// measureSockets runs beside enforce, because each measurement takes much longer.
func (l *memoryLimit) measureSockets(ctx context.Context) {
	for tick := time.Tick(100 * time.Millisecond); ctx.Err() == nil; <-tick {
		l.mu.Lock()
		pids := slices.Clone(l.pids)
		l.mu.Unlock()
		for _, pid := range pids {
			n, _ := peers.SocketBytes(pid) // the member may have been killed
			l.queued.Store(pid, int(n))
		}
	}
}

// step runs a part of the test, and logs its peak.
func (l *memoryLimit) step(name string, f func()) {
	f()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.t.Logf("%s: at most %d MB", name, l.peak/1e6)
	l.peak = 0
	if l.t.Failed() {
		l.t.FailNow()
	}
}

func largeKey(i int) string { return fmt.Sprintf("/v/%03d", i) }

// putLarge puts the first n keys concurrently, and waits until all have succeeded.
func putLarge(t *testing.T, c *clientv3.Client, n int, value string, o ...clientv3.OpOption) {
	t.Helper()
	var g errgroup.Group
	g.SetLimit(largeWriters)
	for i := range n {
		g.Go(func() (err error) {
			for range 10 { // a busy machine may cause an election
				if _, err = c.Put(t.Context(), largeKey(i), value, o...); err == nil {
					break
				}
			}
			return err
		})
	}
	require.NoError(t, g.Wait())
}

func requireApplied(t *testing.T, c *clientv3.Client, ops ...clientv3.Op) {
	t.Helper()
	before, err := c.Get(t.Context(), "a")
	require.NoError(t, err)
	_, err = c.Txn(t.Context()).Then(ops...).Commit()
	require.ErrorContains(t, err, fmt.Sprint("was applied at revision ", before.Header.Revision+1))
	require.Equal(t, codes.FailedPrecondition, status.Code(err))
}

// listProvidersSlowly lets 600 consumers list 1,000 providers. None reads its response until the
// server has begun to send them all.
func listProvidersSlowly(t *testing.T, limit *memoryLimit, m *peers.Member) {
	const providers, consumers, nameBytes = 1000, 600, 700
	registry := peertest.Connect(t, time.Minute, m.Addr())
	defer registry.Close()
	registry.MustCreate("/providers", "", 0)
	for i := range providers {
		registry.MustCreate(fmt.Sprintf("/providers/%0*d", nameBytes, i), "", 0)
	}
	var all []*peertest.RawClient
	for range consumers {
		c, err := peertest.ConnectRaw(m.Addr(), 40*time.Second)
		require.NoError(t, err)
		defer c.Close()
		_, err = c.Send(proto.OpGetChildren, &proto.PathWatchRequest{Path: "/providers", Watch: true})
		require.NoError(t, err)
		all = append(all, c)
	}
	queued := func() int { n, _ := limit.queued.LoadOrStore(m.Server.PID(), 0); return n.(int) }
	wait.Until(t, "full sockets", func() bool { return queued() > consumers*(16<<10) })
	n, err := peers.SocketBytes(m.Server.PID())
	require.NoError(t, err)
	assert.Less(t, n, int64(consumers*plannedSocket))
	for _, c := range all {
		frame, err := c.ReadFrame()
		require.NoError(t, err)
		require.Greater(t, len(frame), providers*nameBytes)
	}
}

func TestMembersStayWithinPlannedMemory(t *testing.T) {
	level.NeedLong(t)
	limit := newMemoryLimit(t, plannedMemory(t))
	e := peertest.NewEmptyEnsemble(t, "tickTime=2000", "initLimit=30", "syncLimit=30",
		"etcd.quotaBytes=8000000000", "maxClientCnxns=0")
	e.Properties = slices.Clone(peertest.Properties)
	for range 3 {
		e.AddServer(limit)
	}
	limit.start(withEtcd(e), 1, 2, 3)
	ctx, all := t.Context(), clientv3.WithPrefix()
	value := strings.Repeat("v", valueBytes)
	leader := e.Leader()
	follower := leader%3 + 1
	c := etcdClient(e, leader)
	awaitSame := func() {
		awaitSuccess(t, "a write in this epoch", func(ctx context.Context) error {
			_, err := c.Put(ctx, "a", "b")
			return err
		})
		wait.Within(t, 2*time.Minute, "the same zxid", func() error {
			zxid := func(id int) string { return peertest.WordField(e.Member(id).Addr(), "srvr", "Zxid") }
			if a, b, c := zxid(1), zxid(2), zxid(3); a != b || b != c {
				return fmt.Errorf("the zxids are %s, %s and %s", a, b, c)
			}
			return nil
		})
	}
	rejoinAfterElection := func() {
		e.Kill(leader) // the other member loses its quorum
		limit.start(e, leader)
		limit.start(e, follower)
		awaitSame()
	}
	paused := func(f func()) func() {
		return func() {
			require.NoError(t, e.Member(follower).Server.Signal(syscall.SIGSTOP))
			f()
			require.NoError(t, e.Member(follower).Server.Signal(syscall.SIGCONT))
			awaitSame()
		}
	}

	limit.step("Dubbo consumers", func() { listProvidersSlowly(t, limit, e.Member(follower)) })
	limit.step("large puts", func() { putLarge(t, c, valueCount, value) })
	limit.step("large puts, paused follower", paused(func() { putLarge(t, c, valueCount, value) }))
	limit.step("puts that copy values, paused follower", paused(func() {
		putLarge(t, c, valueCount, "", clientv3.WithIgnoreValue())
	}))
	limit.step("a large znode, paused follower", paused(func() {
		zk := peertest.Connect(t, time.Minute, e.Member(leader).Addr())
		zk.MustCreate("/state", "", 0)
		for range valueCount {
			_, err := zk.Set("/state", []byte(value), -1)
			require.NoError(t, err)
		}
		zk.Close()
	}))
	limit.step("transactions", func() {
		put, get := clientv3.OpPut("a", "b"), clientv3.OpGet("/v/", all)
		requireApplied(t, c, put, get)
		requireApplied(t, c, put, clientv3.OpTxn(nil, []clientv3.Op{get, get}, nil))
		fits := clientv3.OpGet("/v/", all, clientv3.WithLimit(35))
		first := clientv3.OpGet("/v/", clientv3.WithFirstCreate()...)
		got, err := c.Txn(ctx).Then(put, fits, first).Commit()
		require.NoError(t, err)
		assert.Len(t, got.Responses[1].GetResponseRange().Kvs, 35)
		assert.Len(t, got.Responses[2].GetResponseRange().Kvs, 1)
		var copies []clientv3.Op
		for i := range 128 {
			copies = append(copies, clientv3.OpPut(largeKey(i), "", clientv3.WithIgnoreValue()))
		}
		_, err = c.Txn(ctx).Then(copies...).Commit()
		require.ErrorContains(t, err, "request is too large")
	})
	limit.step("catching up after an election", func() {
		e.Kill(follower)
		putLarge(t, c, valueCount/2, value)
		rejoinAfterElection()
		e.Kill(follower)
		putLarge(t, c, valueCount, "", clientv3.WithIgnoreValue())
		rejoinAfterElection()
	})
	limit.step("resync", func() {
		e.Kill(follower)
		require.NoError(t, os.RemoveAll(filepath.Join(e.Member(follower).DataDir(), "version-2")))
		limit.start(e, follower)
		awaitSame()
	})
	limit.step("deletion with watches", func() {
		now, err := c.Get(ctx, "a")
		require.NoError(t, err)
		watch := func(prefix string) clientv3.WatchChan {
			from := clientv3.WithRev(now.Header.Revision + 1)
			return etcdClient(e, follower).Watch(ctx, prefix, all, from, clientv3.WithPrevKV())
		}
		whole, part := watch("/v/"), watch("/v/01")
		requireApplied(t, c, clientv3.OpDelete("/v/", all, clientv3.WithPrevKV()))
		cancelled := <-whole
		require.ErrorIs(t, cancelled.Err(), rpctypes.ErrCompacted)
		events := (<-part).Events
		require.Len(t, events, 10)
		assert.Len(t, events[9].PrevKv.Value, valueBytes)
	})
	limit.step("restart", func() {
		for id := range 3 {
			e.Kill(id + 1)
		}
		limit.start(e, 1, 2, 3)
		awaitSame()
	})
}
