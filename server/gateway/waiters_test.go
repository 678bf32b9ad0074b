package gateway_test

import (
	"context"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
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

// TestStopEndsWaiters checks that callers are told to go on with another member, and that their
// keys are deleted. The calls name no lease, so each gets its own.
func TestStopEndsWaiters(t *testing.T) {
	const waiters = 100
	name := []byte("queue")
	for kind, acquire := range map[string]func(context.Context, *grpc.ClientConn) error{
		"lock": func(ctx context.Context, conn *grpc.ClientConn) error {
			_, err := v3lockpb.NewLockClient(conn).Lock(ctx, &v3lockpb.LockRequest{Name: name})
			return err
		},
		"election": func(ctx context.Context, conn *grpc.ClientConn) error {
			r := &v3electionpb.CampaignRequest{Name: name}
			_, err := v3electionpb.NewElectionClient(conn).Campaign(ctx, r)
			return err
		},
	} {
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
			require.NoError(t, acquire(ctx, conn))
			var callers sync.WaitGroup
			for range waiters {
				callers.Go(func() {
					if err := acquire(ctx, conn); status.Code(err) != codes.Unavailable {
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
