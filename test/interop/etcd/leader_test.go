package etcd

import (
	"context"
	"fmt"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// leaderWatch is a watch of a client that requires a leader. It records the events.
type leaderWatch struct {
	name string

	mu   sync.Mutex
	seen map[string]int64 // revision of each key
	last int64
	err  string // why the watch has ended, or what was wrong with an event
}

// watchWithLeader watches all changes from the first revision on. Like kube-apiserver, it requires
// a leader. So clientv3 ends the watch if a server answers "no leader".
func watchWithLeader(t *testing.T, name string, c *clientv3.Client) *leaderWatch {
	w := &leaderWatch{name: name, seen: map[string]int64{}}
	ctx, cancel := context.WithCancel(clientv3.WithRequireLeader(context.Background()))
	var done sync.WaitGroup
	t.Cleanup(func() { cancel(); done.Wait() })
	events := c.Watch(ctx, "", clientv3.WithPrefix(), clientv3.WithRev(1))
	done.Go(func() {
		for resp := range events {
			w.record(resp)
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.err == "" && ctx.Err() == nil {
			w.err = "the channel was closed"
		}
	})
	return w
}

func (w *leaderWatch) record(resp clientv3.WatchResponse) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := resp.Err(); err != nil && w.err == "" {
		w.err = err.Error()
	}
	for _, ev := range resp.Events {
		if ev.Kv.ModRevision <= w.last && w.err == "" {
			w.err = fmt.Sprintf("revision %d after %d", ev.Kv.ModRevision, w.last)
		}
		w.last = ev.Kv.ModRevision
		w.seen[string(ev.Kv.Key)] = ev.Kv.ModRevision
	}
}

// requireComplete waits until the watch has received the event of a revision. Then it compares the
// events with the acknowledged puts.
func (w *leaderWatch) requireComplete(t *testing.T, revision int64, acked map[string]int64) {
	t.Helper()
	wait.Until(t, "events of "+w.name, func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return w.last >= revision || w.err != ""
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != "" {
		t.Errorf("%s ended at revision %d of %d: %s", w.name, w.last, revision, w.err)
		return
	}
	for key, rev := range acked {
		if w.seen[key] != rev {
			t.Errorf("%s: %s was acknowledged at revision %d, and watched at %d", w.name, key, rev, w.seen[key])
			return
		}
	}
}

// TestEtcdWatchesAcrossLeaders kills or stops the leader several times. No watch may end or miss
// an event, even if its client knows only one server.
func TestEtcdWatchesAcrossLeaders(t *testing.T) {
	t.Parallel()
	e := withEtcd(peertest.NewEnsemble(t, "zebu", "zebu", "zebu"))
	e.Start(1, 2, 3)
	var watches []*leaderWatch
	for i := range 9 {
		watches = append(watches, watchWithLeader(t, fmt.Sprint("watch ", i), etcdClient(e)))
	}
	for _, m := range e.Members {
		watches = append(watches, watchWithLeader(t, fmt.Sprint("watch at server ", m.ID), etcdClient(e, m.ID)))
	}
	writers := startEtcdWriters(e, 2)
	writers.awaitProgress(t, 50)
	const rounds = 8
	for round := range rounds {
		leader := e.Leader()
		if round%4 == 3 {
			e.Stop(leader)
		} else {
			e.Kill(leader)
		}
		if round%2 == 0 {
			writers.awaitProgress(t, 50)
		}
		e.Start(leader)
		writers.awaitProgress(t, 50)
	}
	acked := writers.end()
	revision := awaitSameKeySpace(e)
	for _, w := range watches {
		w.requireComplete(t, revision, acked)
	}
}
