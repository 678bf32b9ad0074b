package etcd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// sequentialWriter puts one key after the other through one member. It records the longest time
// without an answer.
type sequentialWriter struct {
	mu      sync.Mutex
	acked   map[string]int64 // revision of each key
	errs    []error
	last    time.Time
	longest time.Duration
	stop    chan struct{}
	done    sync.WaitGroup
}

func startSequentialWriter(c *clientv3.Client, name string) *sequentialWriter {
	w := &sequentialWriter{acked: map[string]int64{}, stop: make(chan struct{}), last: time.Now()}
	w.done.Go(func() {
		for k := 0; ; k++ {
			select {
			case <-w.stop:
				return
			default:
			}
			key := fmt.Sprintf("%s/%06d", name, k)
			ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
			resp, err := c.Put(ctx, key, "v")
			cancel()
			w.record(key, resp, err)
		}
	})
	return w
}

func (w *sequentialWriter) record(key string, resp *clientv3.PutResponse, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.errs = append(w.errs, fmt.Errorf("%s: %w", key, err))
		return
	}
	w.acked[key] = resp.Header.Revision
	now := time.Now()
	w.longest = max(w.longest, now.Sub(w.last))
	w.last = now
}

// takeLongestPause returns the longest time without an answer since the last call.
func (w *sequentialWriter) takeLongestPause() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	longest := w.longest
	w.longest = 0
	return longest
}

func (w *sequentialWriter) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked)
}

// TestEtcdMoveLeader moves the leadership between members with etcdctl, while clients write through
// all of them. The requested member must lead, even if it would not win an ordinary election. No
// write may be lost or executed twice, and almost none may fail.
func TestEtcdMoveLeader(t *testing.T) {
	t.Parallel()
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu", "zebu+o"))
	e.StartWithLeader(3)
	var endpoints []string
	for _, m := range e.Members {
		endpoints = append(endpoints, fmt.Sprintf("127.0.0.1:%d", m.EtcdPort))
	}
	shell := peertest.Etcdctl(t, endpoints...)
	awaitSuccess(t, "put", func(ctx context.Context) error { _, err := etcdClient(e).Put(ctx, "k", "v"); return err })
	history := watchAll(t, etcdClient(e, 2))
	var writers []*sequentialWriter
	for _, m := range e.Members {
		writers = append(writers, startSequentialWriter(etcdClient(e, m.ID), fmt.Sprint("w", m.ID)))
	}
	var pauses []time.Duration
	for i, to := range []int{1, 2, 1, 3, 2, 3} {
		for _, w := range writers {
			n := w.count()
			wait.Until(t, "writes", func() bool { return w.count() >= n+20 })
			w.takeLongestPause()
		}
		before := e.Leader()
		out, stderr, ok := shell.Run(t.Context(), "move-leader", fmt.Sprintf("%x", to))
		if want := fmt.Sprintf("Leadership transferred from %x to %x\n", before, to); !ok || out != want {
			t.Fatalf("move %d: %q, expected %q: %s", i, out, want, stderr)
		}
		status, err := etcdClient(e, before).Status(t.Context(), endpoints[before-1])
		if err != nil || status.Leader != uint64(to) {
			t.Fatalf("move %d: leader is %v (%v), expected %d", i, status, err, to)
		}
		n := writers[0].count()
		wait.Until(t, "writes", func() bool { return writers[0].count() >= n+20 })
		for _, w := range writers {
			pauses = append(pauses, w.takeLongestPause().Round(time.Millisecond))
		}
	}
	acked := map[string]int64{}
	var unknown []error // errors of a server that did not learn in time that the leader has changed
	for _, w := range writers {
		close(w.stop)
		w.done.Wait()
		for _, err := range w.errs {
			unknown = append(unknown, err)
			assert.ErrorIs(t, err, rpctypes.ErrTimeoutDueToLeaderFail, "a write failed")
			assert.LessOrEqual(t, len(unknown), 3, "a write failed")
		}
		for key, revision := range w.acked {
			acked[key] = revision
		}
	}
	t.Logf("%d writes; longest pauses by move and member: %v; with unknown result: %v", len(acked), pauses, unknown)
	history.requireComplete(t, awaitSameKeySpace(e), acked)
	e.RequireSameData()
	checkInvalidTransfers(t, e, endpoints)
}

// checkInvalidTransfers requests transfers that etcd also refuses.
func checkInvalidTransfers(t *testing.T, e *peertest.Ensemble, endpoints []string) {
	t.Helper()
	leader := e.Leader()
	follower := leader%3 + 1
	for _, c := range []struct {
		at, to int
		want   error
	}{
		{leader, leader, nil}, {leader, 4, rpctypes.ErrBadLeaderTransferee}, {leader, 77, rpctypes.ErrBadLeaderTransferee},
		{follower, follower, rpctypes.ErrNotLeader}, {4, leader, rpctypes.ErrNotLeader},
	} {
		_, err := etcdClient(e, c.at).MoveLeader(t.Context(), uint64(c.to))
		assert.ErrorIs(t, err, c.want, "member %d is asked to make %d the leader", c.at, c.to)
	}
	e.Kill(follower)
	other := 6 - leader - follower
	wait.Until(t, "error about the stopped follower", func() bool {
		_, err := etcdClient(e, leader).MoveLeader(t.Context(), uint64(follower))
		return err != nil && strings.Contains(err.Error(), fmt.Sprintf("server %d is not in sync with the leader", follower))
	})
	resp, err := http.Post("http://"+endpoints[leader-1]+"/v3/maintenance/transfer-leadership", "", strings.NewReader(fmt.Sprintf(`{"targetID":"%d"}`, other)))
	require.NoError(t, err)
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusOK || string(body) != "{}" {
		t.Errorf("with one member down: %s %s, %v; want 200 {}", resp.Status, body, err)
	}
	if got := e.Leader(); got != other {
		t.Errorf("member %d leads, not %d", got, other)
	}
}

// TestEtcdMoveLeaderMixed tests an ensemble with an Apache ZooKeeper voter, which does not support
// leadership transfer. It wins against a requested server with a smaller id. It can also be
// requested itself.
func TestEtcdMoveLeaderMixed(t *testing.T) {
	t.Parallel()
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "3.9", "zebu"))
	e.StartWithLeader(3)
	client := peertest.Connect(t, 30*time.Second, e.Member(1).Addr())
	write := func(path string) { // afterwards, all members have the same history
		t.Helper()
		wait.Until(t, path, func() bool {
			_, err := client.Create(path, nil, 0, peertest.WorldACL)
			// Created by an earlier attempt without an answer.
			return err == nil || errors.Is(err, zk.ErrNodeExists)
		})
		e.AwaitSameZxid()
	}
	write("/a")
	c := etcdClient(e, 3)
	_, err := c.MoveLeader(t.Context(), 1)
	// ZooKeeper wins only if it votes within 200 ms. If it was slower, the move has succeeded.
	for _, path := range []string{"/retry1", "/retry2", "/retry3"} {
		if err != nil {
			break
		}
		require.Equal(t, 1, e.Leader())
		write(path)
		_, err = etcdClient(e, 1).MoveLeader(t.Context(), 3)
		require.NoError(t, err, "back to 3")
		write(path + "/back")
		_, err = c.MoveLeader(t.Context(), 1)
	}
	assert.ErrorContains(t, err, "zebu: server 2 was elected instead of server 1", "to 1")
	got := e.Leader()
	require.Equal(t, 2, got)
	e.Kill(2)
	got = e.Leader()
	require.Equal(t, 3, got)
	e.Start(2)
	write("/b")
	_, err = c.MoveLeader(t.Context(), 2)
	assert.NoError(t, err, "to 2")
	got = e.Leader()
	assert.Equal(t, 2, got)
	write("/c")
	e.RequireSameData()
}
