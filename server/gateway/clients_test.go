package gateway_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

func TestKV(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	c, ctx := s.client(t), testContext(t)
	first := must.Get(c.Put(ctx, "k", "1"))(t)
	h := first.Header
	assert.EqualValues(t, gateway.ClusterID, h.ClusterId)
	assert.EqualValues(t, 1, h.MemberId)
	assert.EqualValues(t, 1, h.RaftTerm)
	assert.EqualValues(t, 2, h.Revision)
	txn := must.Get(c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision("k"), "=", 2)).Then(clientv3.OpPut("k", "2"), clientv3.OpGet("k")).Commit())(t)
	assert.True(t, txn.Succeeded, "transaction")
	assert.Equal(t, "2", string(txn.Responses[1].GetResponseRange().Kvs[0].Value), "transaction")
	old := must.Get(c.Get(ctx, "k", clientv3.WithRev(2)))(t)
	assert.Equal(t, "1", string(old.Kvs[0].Value), "old revision")
	assert.EqualValues(t, 3, old.Header.Revision, "old revision")
	must.Get(c.Compact(ctx, 3, clientv3.WithCompactPhysical()))(t)
	_, err := c.Get(ctx, "k", clientv3.WithRev(2))
	assert.ErrorIs(t, err, rpctypes.ErrCompacted, "compacted revision")
	d := must.Get(c.Delete(ctx, "", clientv3.WithPrefix()))(t)
	assert.EqualValues(t, 1, d.Deleted)
}

// TestQuota exceeds the quota. The server must raise an alarm, and refuse writes until the alarm is
// disarmed.
func TestQuota(t *testing.T) {
	nodes := gatewaytest.Options{}
	nodes.Mvcc.Quota = 10000
	s := start(t, nodes, gateway.Options{})
	c, ctx := s.client(t), testContext(t)
	var err error
	for i := 0; err == nil && i < 100; i++ {
		_, err = c.Put(ctx, "k", strings.Repeat("x", 1000))
	}
	require.ErrorIs(t, err, rpctypes.ErrNoSpace, "too much")
	alarms := must.Get(c.AlarmList(ctx))(t)
	require.Len(t, alarms.Alarms, 1, "alarms")
	require.EqualValues(t, 1, alarms.Alarms[0].MemberID, "alarms")
	status := must.Get(c.Status(ctx, s.addr))(t)
	require.Len(t, status.Errors, 1)
	assert.EqualValues(t, 10000, status.DbSizeQuota)
	assert.EqualValues(t, 1, status.Leader)
	assert.Equal(t, "3.6.16", status.Version)
	revision := must.Get(c.Get(ctx, "k"))(t).Header.Revision
	must.Get(c.Compact(ctx, revision, clientv3.WithCompactPhysical()))(t)
	_, err = c.Put(ctx, "k", "y")
	assert.ErrorIs(t, err, rpctypes.ErrNoSpace, "with the alarm")
	must.Get(c.AlarmDisarm(ctx, &clientv3.AlarmMember{}))(t)
	must.Get(c.Put(ctx, "k", "y"))(t)
}

func TestLeases(t *testing.T) { synctest.Test(t, testLeases) }

func testLeases(t *testing.T) {
	s := startInside(t, newNode(t, gatewaytest.Options{}), gateway.Options{})
	c, ctx := s.client(t), testContext(t)
	began := time.Now()
	short := must.Get(c.Grant(ctx, 1))(t)
	kept := must.Get(c.Grant(ctx, 2))(t)
	assert.EqualValues(t, 2, short.TTL)
	assert.NotEqual(t, kept.ID, short.ID)
	must.Get(c.Put(ctx, "short", "", clientv3.WithLease(short.ID)))(t)
	must.Get(c.Put(ctx, "kept", "", clientv3.WithLease(kept.ID)))(t)
	alive, err := c.KeepAlive(ctx, kept.ID)
	require.NoError(t, err)
	// The watches of etcd's client wait for a global channel, which would stop the clock.
	watching := must.Get(pb.NewWatchClient(s.dial(t)).Watch(ctx))(t)
	create := &pb.WatchCreateRequest{Key: []byte("short"), StartRevision: 1}
	require.NoError(t, watching.Send(&pb.WatchRequest{
		RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create},
	}))
	for {
		r := must.Get(watching.Recv())(t)
		if len(r.Events) > 0 && r.Events[0].Type == clientv3.EventTypeDelete {
			break
		}
	}
	if waited := time.Since(began); waited < time.Second {
		t.Errorf("the lease ended after %v", waited)
	}
	r := must.Get(c.Get(ctx, "kept"))(t)
	assert.EqualValues(t, 1, r.Count, "the lease that is kept alive ended")
	if r, ok := <-alive; !ok || r.TTL != 2 {
		t.Errorf("keepalive: %v, want the TTL 2", r)
	}
	left := must.Get(c.TimeToLive(ctx, kept.ID, clientv3.WithAttachedKeys()))(t)
	assert.LessOrEqual(t, left.TTL, int64(2))
	assert.GreaterOrEqual(t, left.TTL, int64(0))
	assert.EqualValues(t, 2, left.GrantedTTL)
	assert.Len(t, left.Keys, 1)
	gone := must.Get(c.TimeToLive(ctx, short.ID))(t)
	assert.EqualValues(t, -1, gone.TTL, "a lease that is gone")
	if r := must.Get(c.Leases(ctx))(t); len(r.Leases) != 1 {
		t.Errorf("leases: %v, want one", r)
	}
	must.Get(c.Revoke(ctx, kept.ID))(t)
	for range alive { // the channel is closed when the lease ends
	}
	_, err = c.KeepAliveOnce(ctx, short.ID)
	assert.ErrorIs(t, err, rpctypes.ErrLeaseNotFound, "keepalive of a lease that is gone")
}

// TestMutex makes several clients increment a counter, under a lock and in transactions.
func TestMutex(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	ctx := testContext(t)
	const workers, rounds = 4, 10
	var wg sync.WaitGroup
	for range workers {
		c := s.client(t)
		wg.Go(func() {
			assert.NoError(t, countLocked(ctx, c, rounds))
		})
	}
	wg.Wait()
	c := s.client(t)
	for _, key := range []string{"locked", "stm"} {
		r := must.Get(c.Get(ctx, key))(t)
		require.Len(t, r.Kvs, 1, key)
		assert.Equal(t, fmt.Sprint(workers*rounds), string(r.Kvs[0].Value), key)
	}
}

func countLocked(ctx context.Context, c *clientv3.Client, rounds int) error {
	session, err := concurrency.NewSession(c)
	if err != nil {
		return err
	}
	defer session.Close()
	mutex := concurrency.NewMutex(session, "lock/")
	for range rounds {
		if err := mutex.Lock(ctx); err != nil {
			return err
		}
		r, err := c.Get(ctx, "locked")
		if err != nil {
			return err
		}
		n := 0
		if len(r.Kvs) > 0 {
			fmt.Sscan(string(r.Kvs[0].Value), &n)
		}
		if _, err := c.Put(ctx, "locked", fmt.Sprint(n+1)); err != nil {
			return err
		}
		if err := mutex.Unlock(ctx); err != nil {
			return err
		}
		_, err = concurrency.NewSTM(c, func(stm concurrency.STM) error {
			n := 0
			fmt.Sscan(stm.Get("stm"), &n)
			stm.Put("stm", fmt.Sprint(n+1))
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func TestElection(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	ctx := testContext(t)
	c := s.client(t)
	first, second := must.Get(concurrency.NewSession(c))(t), must.Get(concurrency.NewSession(c))(t)
	defer second.Close()
	one, two := concurrency.NewElection(first, "e"), concurrency.NewElection(second, "e")
	require.NoError(t, one.Campaign(ctx, "one"))
	seen := two.Observe(ctx)
	r := <-seen
	assert.Equal(t, "one", string(r.Kvs[0].Value), "leader %v", r.Kvs)
	won := make(chan error, 1)
	go func() { won <- two.Campaign(ctx, "two") }()
	require.NoError(t, first.Close()) // this revokes the lease, as if the session had failed
	require.NoError(t, <-won)
	r = <-seen
	assert.Equal(t, "two", string(r.Kvs[0].Value), "leader %v", r.Kvs)
}
