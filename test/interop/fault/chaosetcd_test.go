package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

const (
	journalPrefix = logDir + "/"
	leasePrefix   = ephemeralDir + "/"
	// callLimit is how long a client waits for an etcd call during a chaos run.
	callLimit = 2 * time.Second
)

// dialEtcd returns a client that reconnects without long pauses.
func dialEtcd(t *testing.T, addrs ...string) *clientv3.Client {
	t.Helper()
	params := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: callLimit}
	params.Backoff.BaseDelay, params.Backoff.MaxDelay = pace, 10*pace
	c, err := clientv3.New(clientv3.Config{
		Endpoints:   addrs,
		Logger:      zap.NewNop(),
		DialOptions: []grpc.DialOption{grpc.WithConnectParams(params), grpc.WithNoProxy()},
	})
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// etcdCaller is an etcd client of a chaos run. It stays with one member.
type etcdCaller struct {
	*record
	client *clientv3.Client
	rand   *rand.Rand

	streamMu sync.Mutex
	events   []entry // what its watch has reported of the journal
}

// round makes several calls at once, on one connection. It reports whether all have succeeded.
func (e *etcdCaller) round() bool {
	ctx, cancel := context.WithTimeout(context.Background(), callLimit)
	defer cancel()
	var calls errgroup.Group
	for range 1 + e.rand.IntN(4) {
		kinds := []callKind{write, write, write, failingWrite, staleRead, freshRead, freshRead}
		c := call{kind: kinds[e.rand.IntN(len(kinds))], register: e.rand.IntN(registers)}
		calls.Go(func() error { return e.call(ctx, c) })
	}
	return calls.Wait() == nil
}

func (e *etcdCaller) call(ctx context.Context, c call) (err error) {
	c.sent, c.answered = e.now(), never
	if c.isRead() {
		err = e.read(ctx, &c)
	} else {
		err = e.write(ctx, &c)
	}
	if err == nil {
		c.answered = e.now()
	}
	e.add(c)
	return err
}

func (e *etcdCaller) read(ctx context.Context, c *call) error {
	var options []clientv3.OpOption
	if c.kind == staleRead {
		options = append(options, clientv3.WithSerializable())
	}
	reply, err := e.client.Get(ctx, registerPath(c.register), options...)
	if err == nil && len(reply.Kvs) > 0 {
		c.value, c.version = string(reply.Kvs[0].Value), reply.Kvs[0].Version
	}
	return err
}

func (e *etcdCaller) write(ctx context.Context, c *call) error {
	c.value = e.newName()
	key, relation := registerPath(c.register), ">"
	if c.kind == failingWrite {
		relation = "<"
	}
	reply, err := e.client.Txn(ctx).
		If(clientv3.Compare(clientv3.Version(key), relation, -1)).
		Then(clientv3.OpPut(journalPrefix+c.value, ""), clientv3.OpPut(key, c.value)).
		Commit()
	if err != nil {
		return err
	}
	if want := c.kind == write; reply.Succeeded != want {
		e.report("write %s: got success %t, want %t", c.value, reply.Succeeded, want)
	}
	c.position = reply.Header.Revision
	return nil
}

// lease gives a key a lease, renews that a few times, and leaves it to expire.
func (e *etcdCaller) lease(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	name, sent := e.newName(), e.now()
	lease, err := e.client.Grant(ctx, 2)
	if err != nil {
		return
	}
	e.promise(name, sent+lease.TTL*int64(time.Second))
	if _, err := e.client.Put(ctx, leasePrefix+name, "", clientv3.WithLease(lease.ID)); err != nil {
		return
	}
	repeat(ctx, callLimit/4, func() {
		sent := e.now()
		if renewed, err := e.client.KeepAliveOnce(ctx, lease.ID); err == nil {
			e.promise(name, sent+renewed.TTL*int64(time.Second))
		}
	})
}

// watch follows all keys from the first revision until ctx ends. The library resumes the watch.
func (e *etcdCaller) watch(ctx context.Context) {
	for reply := range e.client.Watch(ctx, "/", clientv3.WithPrefix(), clientv3.WithRev(1)) {
		if err := reply.Err(); err != nil && ctx.Err() == nil {
			e.report("watch at %v: got %v, want events", e.client.Endpoints(), err)
		}
		e.streamMu.Lock()
		for _, event := range reply.Events {
			key := string(event.Kv.Key)
			if value, ok := strings.CutPrefix(key, journalPrefix); ok {
				e.events = append(e.events, entry{value, event.Kv.ModRevision})
			}
			name, leased := strings.CutPrefix(key, leasePrefix)
			if leased && event.Type == clientv3.EventTypeDelete {
				e.sawEnd(name)
			}
		}
		e.streamMu.Unlock()
	}
}

func (e *etcdCaller) streamed() []entry {
	e.streamMu.Lock()
	defer e.streamMu.Unlock()
	return e.events
}

// dump returns all keys of the caller's member, and the journal among them.
func (e *etcdCaller) dump(ctx context.Context) (keys map[string]string, journal []entry, _ error) {
	reply, err := e.client.Get(ctx, "/", clientv3.WithPrefix())
	if err != nil {
		return nil, nil, err
	}
	keys = map[string]string{"the revision": fmt.Sprint(reply.Header.Revision)}
	for _, kv := range reply.Kvs {
		keys[string(kv.Key)] = kv.String()
		if value, ok := strings.CutPrefix(string(kv.Key), journalPrefix); ok {
			journal = append(journal, entry{value, kv.CreateRevision})
			if kv.Version > 1 {
				journal = append(journal, entry{value, kv.ModRevision})
			}
		}
	}
	return keys, sortJournal(journal), nil
}
