package gateway_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// distantNode is a node whose writes are still on their way if the caller does not wait for them.
type distantNode struct{ *gatewaytest.Node }

func (n distantNode) Propose(
	ctx context.Context, r mvcc.Record,
) (mvcc.Result, *mvcc.Values, error) {
	if ctx.Err() != nil {
		return mvcc.Result{}, nil, ctx.Err()
	}
	return n.Node.Propose(ctx, r)
}

var acquirers = map[string]func(ctx context.Context, conn *grpc.ClientConn, lease int64) error{
	"lock": func(ctx context.Context, conn *grpc.ClientConn, lease int64) error {
		r := &v3lockpb.LockRequest{Name: []byte("queue"), Lease: lease}
		_, err := v3lockpb.NewLockClient(conn).Lock(ctx, r)
		return err
	},
	"election": func(ctx context.Context, conn *grpc.ClientConn, lease int64) error {
		r := &v3electionpb.CampaignRequest{Name: []byte("queue"), Lease: lease}
		_, err := v3electionpb.NewElectionClient(conn).Campaign(ctx, r)
		return err
	},
}

// TestStopEndsWaiters checks that callers are told to go on with another member, and that their
// keys are deleted. The calls name no lease, so each gets its own.
func TestStopEndsWaiters(t *testing.T) {
	const waiters = 100
	for kind, acquire := range acquirers {
		t.Run(kind, func(t *testing.T) {
			ctx := testContext(t)
			node := distantNode{must.Get(gatewaytest.New(gatewaytest.Options{}))(t)}
			defer node.Close()
			options := gatewaytest.Complete(node, gateway.Options{})
			g := must.Get(gateway.New(options))(t)
			defer g.Stop(ctx)
			l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
			go g.Serve(l)
			s := &server{addr: l.Addr().String()}
			conn := s.dial(t)
			queue := s.client(t).Watch(ctx, "queue/", clientv3.WithPrefix(), clientv3.WithRev(1))
			require.NoError(t, acquire(ctx, conn, 0))
			var callers sync.WaitGroup
			for range waiters {
				callers.Go(func() {
					if err := acquire(ctx, conn, 0); status.Code(err) != codes.Unavailable {
						t.Errorf("got %v, want Unavailable", err)
					}
				})
			}
			for keys := 0; keys < 1+waiters && ctx.Err() == nil; {
				keys += len((<-queue).Events)
			}
			g.Stop(ctx)
			callers.Wait()
			if n := countKeys(t, node); n != 1 {
				t.Errorf("%d keys, want only the holder's", n)
			}
		})
	}
}

// unwritableNode refuses all writes with an error after which the gateway retries.
type unwritableNode struct {
	*gatewaytest.Node
	asked *atomic.Bool
}

func (n unwritableNode) Propose(context.Context, mvcc.Record) (mvcc.Result, *mvcc.Values, error) {
	n.asked.Store(true)
	return mvcc.Result{}, nil, errTryElsewhere
}

func TestStopEndsACallThatWaitsForItsLease(t *testing.T) {
	ctx := testContext(t)
	node := unwritableNode{newNode(t, gatewaytest.Options{}), new(atomic.Bool)}
	s := startInside(t, node, gateway.Options{RequestTimeout: time.Minute})
	conn, result := s.dial(t), make(chan error, 1)
	go func() { result <- acquirers["lock"](ctx, conn, 0) }()
	wait.Until(t, "the grant", node.asked.Load)
	s.Stop(ctx)
	assert.ErrorIs(t, <-result, rpctypes.ErrGRPCStopped)
}

// slowNode can delay one write at a time.
type slowNode struct {
	*gatewaytest.Node
	delays chan delay
	lags   *atomic.Bool // read indexes time out
}

func (n slowNode) ReadIndex(ctx context.Context) error {
	if n.lags.Load() {
		return rpctypes.ErrGRPCTimeout
	}
	return n.Node.ReadIndex(ctx)
}

type delay struct {
	until   context.Context
	applied chan struct{}
}

func (n slowNode) Propose(ctx context.Context, r mvcc.Record) (mvcc.Result, *mvcc.Values, error) {
	select {
	case d := <-n.delays:
		<-d.until.Done()
		defer close(d.applied)
	default:
	}
	return n.Node.Propose(ctx, r)
}

// queue is a lock or an election that lease 1 holds. All its calls need a user. It runs in real
// time, because the clock of synctest stops while etcd's client watches.
type queue struct {
	t       *testing.T
	ctx     context.Context
	conn    *grpc.ClientConn
	node    slowNode
	acquire func(ctx context.Context, conn *grpc.ClientConn, lease int64) error
}

func forEachQueue(t *testing.T, test func(t *testing.T, q queue)) {
	for kind, acquire := range acquirers {
		t.Run(kind, func(t *testing.T) {
			node := slowNode{newNode(t, gatewaytest.Options{}), make(chan delay, 1), new(atomic.Bool)}
			s := startInside(t, node, gateway.Options{Authenticator: prefixAuth{}})
			ctx := metadata.AppendToOutgoingContext(testContext(t), "token", "q")
			q := queue{t, ctx, s.dial(t), node, acquire}
			for _, id := range []int64{1, 2} {
				r := &pb.LeaseGrantRequest{ID: id, TTL: 600}
				must.Get(pb.NewLeaseClient(q.conn).LeaseGrant(ctx, r))(t)
			}
			require.NoError(t, acquire(ctx, q.conn, 1))
			test(t, q)
		})
	}
}

// call starts a call with lease 2.
func (q queue) call() (result chan error, cancel func()) {
	ctx, cancel := context.WithCancel(q.ctx)
	q.t.Cleanup(cancel)
	result = make(chan error, 1)
	go func() { result <- q.acquire(ctx, q.conn, 2) }()
	return result, cancel
}

func (q queue) awaitWaiters(n int) {
	wait.Until(q.t, "the waiting calls", func() bool { return q.node.Status().Watches == n })
}

// delayWrite delays the write that cause leads to, until the result is called.
func (q queue) delayWrite(cause func()) (apply func()) {
	until, end := context.WithCancel(q.ctx)
	d := delay{until, make(chan struct{})}
	q.node.delays <- d
	cause()
	wait.Until(q.t, "the write", func() bool { return len(q.node.delays) == 0 })
	return func() { end(); <-d.applied }
}

func (q queue) delete(key string) {
	_, err := pb.NewKVClient(q.conn).DeleteRange(q.ctx, &pb.DeleteRangeRequest{Key: []byte(key)})
	assert.NoError(q.t, err)
}

func TestCancelledWaiterLeavesTheQueue(t *testing.T) {
	forEachQueue(t, func(t *testing.T, q queue) {
		_, cancel := q.call()
		q.awaitWaiters(1)
		cancel()
		wait.Until(t, "only the holder's key", func() bool { return countKeys(t, q.node) == 1 })
	})
}

func TestLateDeletionSparesTheRepeatedCall(t *testing.T) {
	forEachQueue(t, func(t *testing.T, q queue) {
		_, cancel := q.call()
		q.awaitWaiters(1)
		applyDeletion := q.delayWrite(cancel)
		q.delete("queue/1")
		require.NoError(t, q.acquire(q.ctx, q.conn, 2))
		applyDeletion()
		assert.EqualValues(t, 1, countKeys(t, q.node), "the holder's key")
	})
}

func TestLatePutAndDeletionSpareTheRepeatedCall(t *testing.T) {
	forEachQueue(t, func(t *testing.T, q queue) {
		var cancel func()
		applyPut := q.delayWrite(func() { _, cancel = q.call() })
		repeated, _ := q.call()
		q.awaitWaiters(1)
		applyPut()
		q.awaitWaiters(2)
		applyDeletion := q.delayWrite(cancel)
		q.delete("queue/1")
		require.NoError(t, <-repeated)
		applyDeletion()
		assert.EqualValues(t, 1, countKeys(t, q.node), "the holder's key")
	})
}

// A repeated call that failed would delete the key with which its caller holds the lock.
func TestFailedReadsEndAWaiterButNotTheHolder(t *testing.T) {
	forEachQueue(t, func(t *testing.T, q queue) {
		q.node.lags.Store(true)
		assert.NoError(t, q.acquire(q.ctx, q.conn, 1))
		assert.ErrorContains(t, q.acquire(q.ctx, q.conn, 2), "timed out")
		assert.EqualValues(t, 1, countKeys(t, q.node), "the holder's key")
	})
}

// stuckNode has no read index, and lets one write pass. The next one waits for its context.
type stuckNode struct {
	*gatewaytest.Node
	writes atomic.Int64
	stuck  chan context.Context
}

func (*stuckNode) ReadIndex(context.Context) error { return rpctypes.ErrGRPCTimeout }

func (n *stuckNode) Propose(ctx context.Context, r mvcc.Record) (mvcc.Result, *mvcc.Values, error) {
	if n.writes.Add(1) > 1 {
		n.stuck <- ctx
		<-ctx.Done()
	}
	return n.Node.Propose(ctx, r)
}

func TestEndOfAStopInterruptsTheDeletionOfAWaiter(t *testing.T) {
	node := &stuckNode{Node: newNode(t, gatewaytest.Options{}), stuck: make(chan context.Context, 1)}
	for _, r := range []mvcc.Message{putKey("queue/1"), &pb.LeaseGrantRequest{ID: 2, TTL: 600}} {
		must.Get(propose(t.Context(), node.Node, mvcc.NewRecord(r)))(t)
	}
	s := startInside(t, node, gateway.Options{})
	conn := s.dial(t)
	go func() { _ = acquirers["lock"](t.Context(), conn, 2) }()
	deletion := <-node.stuck
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	s.Stop(expired)
	wait.Until(t, "the deletion ends", func() bool { return deletion.Err() != nil })
}

func TestWaiterWithoutItsKeyGetsNothing(t *testing.T) {
	forEachQueue(t, func(t *testing.T, q queue) {
		result, _ := q.call()
		q.awaitWaiters(1)
		q.delete("queue/2")
		q.delete("queue/1")
		assert.ErrorContains(t, <-result, "session is expired")
	})
}

func TestOvertakenCallDoesNotRetakeAReleasedLock(t *testing.T) {
	forEachQueue(t, func(t *testing.T, q queue) {
		first, _ := q.call()
		q.awaitWaiters(1)
		second, _ := q.call()
		q.awaitWaiters(2)
		// The write after this deletion is that of the first call.
		var deleting sync.WaitGroup
		defer deleting.Wait()
		applyDeletion := q.delayWrite(func() { deleting.Go(func() { q.delete("queue/1") }) })
		applyRewrite := q.delayWrite(applyDeletion)
		require.NoError(t, <-second)
		q.delete("queue/2")
		applyRewrite()
		assert.ErrorContains(t, <-first, "session is expired")
		assert.Zero(t, countKeys(t, q.node))
	})
}

func TestOvertakenCampaignKeepsTheNewerValue(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	c, ctx := s.client(t), testContext(t)
	must.Get(c.Put(ctx, "e/leader", ""))(t)
	lease := must.Get(c.Grant(ctx, 600))(t).ID
	elections, results := v3electionpb.NewElectionClient(s.dial(t)), make(chan error, 2)
	newer := strings.Repeat("n", 1<<20) // more than half of the limit for requests
	for i, value := range []string{"old", newer} {
		r := &v3electionpb.CampaignRequest{Name: []byte("e"), Lease: int64(lease), Value: []byte(value)}
		go func() {
			_, err := elections.Campaign(ctx, r)
			results <- err
		}()
		wait.Until(t, "the call to wait", func() bool { return s.node.Status().Watches == i+1 })
	}
	must.Get(c.Delete(ctx, "e/leader"))(t)
	require.NoError(t, errors.Join(<-results, <-results))
	leader := must.Get(elections.Leader(ctx, &v3electionpb.LeaderRequest{Name: []byte("e")}))(t)
	assert.Len(t, leader.Kv.Value, len(newer))
}

func countKeys(t *testing.T, node gateway.Node) (n int64) {
	node.Read(func(s *mvcc.Store) {
		r, err := s.Range(&pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, CountOnly: true})
		if err != nil {
			t.Error(err)
			return
		}
		n = r.Count
	})
	return n
}
