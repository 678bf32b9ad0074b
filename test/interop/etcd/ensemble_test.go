package etcd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// These tests use etcd's Go client on ensembles.

// withEtcd enables the etcd API on all members.
func withEtcd(e *peertest.Ensemble) *peertest.Ensemble {
	e.T.Helper()
	for _, m := range e.Members {
		m.EtcdPort = peertest.FreePort(e.T)
	}
	return e
}

// etcdClient returns a client for the given members, or for all if there are none.
func etcdClient(e *peertest.Ensemble, ids ...int) *clientv3.Client {
	e.T.Helper()
	var endpoints []string
	for _, m := range e.Members {
		if m.EtcdPort != 0 && (len(ids) == 0 || slices.Contains(ids, m.ID)) {
			endpoints = append(endpoints, fmt.Sprintf("127.0.0.1:%d", m.EtcdPort))
		}
	}
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: 10 * time.Second, Logger: zap.NewNop()})
	require.NoError(e.T, err)
	e.T.Cleanup(func() { c.Close() })
	return c
}

// awaitSuccess repeats a request until it succeeds. Each attempt has its own timeout.
func awaitSuccess(t *testing.T, what string, f func(ctx context.Context) error) {
	t.Helper()
	wait.Within(t, peertest.RecoveryLimit, "success of "+what, func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		return f(ctx)
	})
}

// awaitSameKeySpace waits until all running members have the same key space, and returns its
// revision.
func awaitSameKeySpace(e *peertest.Ensemble) (revision int64) {
	e.T.Helper()
	e.AwaitSameZxid()
	wait.NoError(e.T, "equal key spaces", func() error {
		var seen []string
		for _, id := range e.Running() {
			c := etcdClient(e, id)
			ctx, cancel := context.WithTimeout(e.T.Context(), 5*time.Second)
			h, err := c.HashKV(ctx, c.Endpoints()[0], 0)
			cancel()
			c.Close()
			if err != nil {
				return fmt.Errorf("member %d: %w", id, err)
			}
			seen = append(seen, fmt.Sprintf("%x at %d", h.Hash, h.HashRevision))
			revision = h.HashRevision
		}
		if len(slices.Compact(slices.Clone(seen))) != 1 {
			return fmt.Errorf("the hashes are %q", seen)
		}
		return nil
	})
	e.Digests.Poll()
	return revision
}

// etcdWriters are clients that put different keys until they are stopped. They record the
// acknowledged puts.
type etcdWriters struct {
	stop  chan struct{}
	done  sync.WaitGroup
	mu    sync.Mutex
	acked map[string]int64 // revision of each key
	count atomic.Int64
}

func startEtcdWriters(e *peertest.Ensemble, n int) *etcdWriters {
	w := &etcdWriters{stop: make(chan struct{}), acked: map[string]int64{}}
	for i := range n {
		c := etcdClient(e)
		w.done.Go(func() {
			for k := 0; ; k++ {
				select {
				case <-w.stop:
					return
				default:
				}
				key := fmt.Sprintf("w%d/%06d", i, k)
				ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
				resp, err := c.Put(ctx, key, strings.Repeat("v", 100))
				cancel()
				if err != nil {
					continue // the result is unknown, but no check needs it
				}
				w.mu.Lock()
				w.acked[key] = resp.Header.Revision
				w.mu.Unlock()
				w.count.Add(1)
			}
		})
	}
	return w
}

// awaitProgress waits until n more puts are acknowledged.
func (w *etcdWriters) awaitProgress(t *testing.T, n int64) {
	t.Helper()
	until := w.count.Load() + n
	wait.Until(t, "progress of writers", func() bool { return w.count.Load() >= until })
}

func (w *etcdWriters) end() map[string]int64 {
	close(w.stop)
	w.done.Wait()
	return w.acked
}

// etcdHistory records the events of a watch from the first revision on.
type etcdHistory struct {
	mu     sync.Mutex
	last   int64
	events int
	wrong  string // a problem with an event, or ""
	seen   map[string]int64
}

// watchAll watches all changes. The client reconnects to another member when one is killed.
func watchAll(t *testing.T, c *clientv3.Client) *etcdHistory {
	h := &etcdHistory{seen: map[string]int64{}}
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	t.Cleanup(func() { cancel(); done.Wait() })
	done.Go(func() {
		for resp := range c.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(1)) {
			h.mu.Lock()
			if err := resp.Err(); err != nil && ctx.Err() == nil {
				h.wrong = err.Error()
			}
			for _, ev := range resp.Events {
				if ev.Kv.ModRevision < h.last {
					h.wrong = fmt.Sprintf("revision %d after %d", ev.Kv.ModRevision, h.last)
				}
				if _, twice := h.seen[string(ev.Kv.Key)]; twice && ev.IsCreate() {
					h.wrong = fmt.Sprintf("%s was created twice", ev.Kv.Key)
				}
				h.last = ev.Kv.ModRevision
				h.seen[string(ev.Kv.Key)] = ev.Kv.ModRevision
				h.events++
			}
			h.mu.Unlock()
		}
	})
	return h
}

// requireComplete waits until the watch has received the event of a revision. Then it compares the
// events with the acknowledged puts.
func (h *etcdHistory) requireComplete(t *testing.T, revision int64, acked map[string]int64) {
	t.Helper()
	wait.Until(t, "watch events", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return h.last >= revision || h.wrong != ""
	})
	h.mu.Lock()
	defer h.mu.Unlock()
	assert.Empty(t, h.wrong)
	for key, rev := range acked {
		if h.seen[key] != rev {
			t.Fatalf("%s was acknowledged at revision %d, and watched at %d", key, rev, h.seen[key])
		}
	}
}

// TestEtcdEnsemble kills members while etcd clients write. Every member must have all acknowledged
// puts, and all key spaces must be equal. Watches must receive each event exactly once. A member
// that has lost its whole data, or only its key space, must receive them with a snapshot.
func TestEtcdEnsemble(t *testing.T) {
	t.Parallel()
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))
	e.Lines = append(e.Lines, "snapCount=2000")
	e.Start(1, 2, 3)
	histories := []*etcdHistory{watchAll(t, etcdClient(e)), watchAll(t, etcdClient(e))}
	w := startEtcdWriters(e, 4)
	w.awaitProgress(t, 300)
	for _, lost := range []string{"version-2", "version-2/etcd"} {
		leader := e.Leader()
		e.Kill(leader)
		w.awaitProgress(t, 100)
		e.Start(leader)
		follower := leader%3 + 1
		e.Kill(follower)
		w.awaitProgress(t, 1500) // more than the leader keeps in memory
		require.NoError(t, os.RemoveAll(filepath.Join(e.Member(follower).Dir, "data", lost)))
		e.Start(follower)
		w.awaitProgress(t, 100)
	}
	for _, m := range e.Members { // kill all members at the same time
		e.Kill(m.ID)
	}
	e.Start(1, 2, 3)
	w.awaitProgress(t, 100)
	acked := w.end()
	revision := awaitSameKeySpace(e)
	e.RequireSameData()
	for _, id := range e.Running() {
		c := etcdClient(e, id)
		resp, err := c.Get(t.Context(), "w", clientv3.WithPrefix(), clientv3.WithSerializable())
		require.NoError(t, err)
		have := map[string]int64{}
		for _, kv := range resp.Kvs {
			have[string(kv.Key)] = kv.ModRevision
		}
		for key, rev := range acked {
			if have[key] != rev {
				t.Fatalf("member %d: %s was acknowledged at revision %d, but has revision %d", id, key, rev, have[key])
			}
		}
	}
	for _, h := range histories {
		h.requireComplete(t, revision, acked)
	}
	t.Logf("%d acknowledged, revision %d", len(acked), revision)
}

// TestEtcdConcurrency uses etcd's mutex and STM while the leader is killed. Only one client may
// hold the mutex, STM must count correctly, and leases with keep-alive must not expire.
func TestEtcdConcurrency(t *testing.T) {
	t.Parallel()
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))
	e.Start(1, 2, 3)
	var inside, holds, counted, unknown atomic.Int64
	stop := make(chan struct{})
	var done sync.WaitGroup
	for range 3 {
		c := etcdClient(e)
		session, err := concurrency.NewSession(c, concurrency.WithTTL(20))
		require.NoError(t, err)
		done.Go(func() {
			m := concurrency.NewMutex(session, "lock")
			for {
				select {
				case <-stop:
					return
				case <-session.Done():
					t.Error("a session with a TTL of 20 s ended")
					return
				default:
				}
				ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
				if err := m.Lock(ctx); err == nil {
					assert.LessOrEqual(t, inside.Add(1), int64(1), "clients hold the mutex")
					holds.Add(1)
					_, err := concurrency.NewSTM(c, func(s concurrency.STM) error {
						s.Put("count", s.Get("count")+"1")
						return nil
					}, concurrency.WithAbortContext(ctx))
					if err == nil {
						counted.Add(1)
					} else {
						unknown.Add(1)
					}
					inside.Add(-1)
				}
				cancel()
				ctx, cancel = context.WithTimeout(context.Background(), 5*time.Second)
				_ = m.Unlock(ctx) // if it fails, the next Lock finds the client's own key
				cancel()
			}
		})
	}
	more := func(n int64) {
		t.Helper()
		until := holds.Load() + n
		wait.Until(t, "progress", func() bool { return holds.Load() >= until })
	}
	more(20)
	for range 2 {
		leader := e.Leader()
		e.Kill(leader)
		more(10)
		e.Start(leader)
		more(10)
	}
	close(stop)
	done.Wait()
	c := etcdClient(e)
	resp, err := c.Get(t.Context(), "count")
	require.NoError(t, err)
	require.Len(t, resp.Kvs, 1)
	if n := int64(len(resp.Kvs[0].Value)); n < counted.Load() || n > counted.Load()+unknown.Load() {
		t.Errorf("counted %d, and %d more may have been: the count is %d", counted.Load(), unknown.Load(), n)
	}
	awaitSameKeySpace(e)
}

// TestEtcdMixed tests an ensemble with one Apache ZooKeeper server. Etcd writes must fail with a
// clear reason, and everything else must work. After that server is replaced, etcd writes must
// work, and a ZooKeeper server must not be able to join.
func TestEtcdMixed(t *testing.T) {
	t.Parallel()
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "3.9", "zebu"))
	e.StartWithLeader(3)
	for _, id := range []int{1, 3} {
		c := etcdClient(e, id)
		_, err := c.Put(t.Context(), "k", "v")
		var status rpctypes.EtcdError
		unavailable := grpcstatus.Code(err) == codes.Unavailable ||
			(errors.As(err, &status) && status.Code() == codes.Unavailable)
		require.True(t, unavailable, "member %d", id)
		assert.Contains(t, err.Error(), "Apache ZooKeeper", "member %d", id)
		if resp, err := c.Get(t.Context(), "k"); err != nil || resp.Header.Revision != 1 || len(resp.Kvs) != 0 {
			t.Errorf("member %d: %v, %v; want no key, at revision 1", id, resp, err)
		}
	}
	zk := peertest.Connect(t, 30*time.Second, e.Member(1).Addr())
	zk.MustCreate("/still", "works", 0)

	e.Stop(2)
	apache := e.Member(2).Factory
	e.Member(2).Factory = peertest.Factory(t, "zebu")
	e.Start(2)
	for _, id := range []int{1, 2, 3} {
		c := etcdClient(e, id)
		awaitSuccess(t, "put", func(ctx context.Context) error {
			_, err := c.Put(ctx, fmt.Sprintf("k%d", id), "v")
			return err
		})
	}
	awaitSameKeySpace(e)

	e.Stop(2)
	e.Member(2).Factory = apache
	// With its old log, the ZooKeeper server would not start. A careful administrator would delete
	// the data.
	require.NoError(t, os.RemoveAll(filepath.Join(e.Member(2).Dir, "data", "version-2")))
	e.Launch(2)
	e.Digests.Skip("2")
	leader := e.Member(e.Leader())
	wait.Until(t, "refusal of an Apache member", func() bool {
		return strings.Contains(leader.LogSinceStart(), "it cannot apply transactions of the etcd API")
	})
	c := etcdClient(e, 1)
	awaitSuccess(t, "put", func(ctx context.Context) error {
		_, err := c.Put(ctx, "k", "v")
		return err
	})
	e.Kill(2)
	awaitSameKeySpace(e)
}

// TestEtcdMembers changes the members with etcd's API. A new server joins as a learner and becomes
// a voter. Then another one is removed.
func TestEtcdMembers(t *testing.T) {
	t.Parallel()
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))
	e.KeepConfig = true
	e.Lines = append(e.Lines, "reconfigEnabled=true")
	e.StartWithLeader(3)
	c := etcdClient(e, 1) // a follower
	members := func(what string, want ...string) {
		t.Helper()
		awaitSuccess(t, what, func(ctx context.Context) error {
			list, err := c.MemberList(ctx)
			if err != nil {
				return err
			}
			var got []string
			for _, m := range list.Members {
				got = append(got, fmt.Sprintf("%s %t", m.Name, m.IsLearner))
			}
			if !slices.Equal(got, want) {
				return fmt.Errorf("%q", got)
			}
			return nil
		})
	}
	members("three", "server.1 false", "server.2 false", "server.3 false")
	_, err := c.MemberRemove(t.Context(), 2)
	require.ErrorContains(t, err, "add ip:127.0.0.1:w to the ACL")
	super := peertest.Connect(t, 30*time.Second, e.Member(1).Addr())
	require.NoError(t, super.AddAuth("digest", []byte("super:test")))
	acl := append(zk.WorldACL(zk.PermRead), zk.ACL{Perms: zk.PermWrite, Scheme: "ip", ID: "127.0.0.1"})
	_, err = super.SetACL("/zookeeper/config", acl, -1)
	require.NoError(t, err)

	four := e.Add("zebu+o")
	four.EtcdPort = peertest.FreePort(t)
	e.Launch(4)
	added, err := c.MemberAddAsLearner(t.Context(), []string{fmt.Sprintf("http://127.0.0.1:%d?election=%d&client=127.0.0.1:%d", four.QuorumPort, four.ElectionPort, four.ClientPort)})
	require.NoError(t, err)
	require.EqualValues(t, 4, added.Member.ID)
	e.AwaitServing(4)
	members("a learner", "server.1 false", "server.2 false", "server.3 false", "server.4 true")
	awaitSuccess(t, "put", func(ctx context.Context) error { _, err := c.Put(ctx, "k", "v"); return err })
	awaitSameKeySpace(e)

	_, err = c.MemberPromote(t.Context(), 4)
	require.NoError(t, err)
	four.Observer = false
	members("a voter", "server.1 false", "server.2 false", "server.3 false", "server.4 false")
	e.AwaitMode(4, "follower")
	_, err = c.MemberRemove(t.Context(), 2)
	require.NoError(t, err)
	members("one less", "server.1 false", "server.3 false", "server.4 false")
	e.Digests.Poll() // while the removed server still answers
	e.Stop(2)
	awaitSuccess(t, "put", func(ctx context.Context) error { _, err := c.Put(ctx, "k", "w"); return err })
	awaitSameKeySpace(e)
}
