package gateway_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// followerNode gets a fixed response when it asks the leader for the remaining time of a lease.
type followerNode struct {
	*gatewaytest.Node
	left int64
	err  error
}

func (n followerNode) Remaining(context.Context, mvcc.LeaseID) (int64, error) {
	return n.left, n.err
}

// A lock holder takes the TTL -1 for the loss of its lock, and any other for its possession.
func TestTimeToLive(t *testing.T) {
	node, ctx := newNode(t, gatewaytest.Options{}), testContext(t)
	must.Get(propose(ctx, node, mvcc.NewRecord(&pb.LeaseGrantRequest{ID: 1, TTL: longTTL})))(t)
	must.Get(propose(ctx, node, mvcc.NewRecord(&pb.PutRequest{Key: []byte("k"), Lease: 1})))(t)
	type request = pb.LeaseTimeToLiveRequest
	for name, c := range map[string]struct {
		request      request
		left         int64
		err          error
		ttl, granted int64
		keys         [][]byte
	}{
		"with keys": {request{ID: 1, Keys: true}, 5, nil, 5, longTTL, [][]byte{[]byte("k")}},
		// This request needs no permission for the keys.
		"without keys":          {request{ID: 1}, 5, nil, 5, longTTL, nil},
		"in its last second":    {request{ID: 1}, 0, nil, 0, longTTL, nil},
		"revoked on the leader": {request{ID: 1, Keys: true}, -1, nil, -1, 0, nil},
		"revoked meanwhile":     {request{ID: 2}, 5, nil, -1, 0, nil},
		"the leader is lost":    {request: request{ID: 1}, err: rpctypes.ErrGRPCNoLeader},
	} {
		s := startInside(t, followerNode{node, c.left, c.err}, gateway.Options{})
		got, err := pb.NewLeaseClient(s.dial(t)).LeaseTimeToLive(ctx, &c.request)
		require.ErrorIs(t, err, c.err, name)
		assert.Equal(t, c.ttl, got.GetTTL(), name)
		assert.Equal(t, c.granted, got.GetGrantedTTL(), name)
		assert.Equal(t, c.keys, got.GetKeys(), name)
	}
}

// A user who may renew one lease must not keep the lock of another user alive on the same stream.
func TestEachKeepAliveNeedsPermission(t *testing.T) {
	withRig(t, func(g *rig) {
		const foreign, own = 1, 2
		t := g.t
		g.apply(&pb.LeaseGrantRequest{ID: own, TTL: longTTL})
		time.Sleep(2 * time.Second)
		ctx := metadata.AppendToOutgoingContext(t.Context(), rpctypes.TokenFieldNameGRPC, g.guest)
		for permitted := range 4 {
			stream := must.Get(pb.NewLeaseClient(g.conn).LeaseKeepAlive(ctx))(t)
			for range permitted {
				require.NoError(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: own}))
				require.EqualValues(t, longTTL, must.Get(stream.Recv())(t).TTL)
			}
			require.NoError(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: foreign}))
			_, err := stream.Recv()
			assert.ErrorIs(t, err, rpctypes.ErrGRPCPermissionDenied, "request %d", permitted)
		}
		assert.EqualValues(t, longTTL-2, must.Get(g.node.Remaining(ctx, foreign))(t))
	})
}
