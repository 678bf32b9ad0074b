package gateway_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// withoutHeader has the methods whose responses do not begin with a header in etcd either.
var withoutHeader = []string{
	kvAPI + "RangeStream",
	maintenanceAPI + "Defragment",
	maintenanceAPI + "MoveLeader",
	maintenanceAPI + "Snapshot",
}

func TestEveryResponseNamesItsServer(t *testing.T) {
	withRig(t, func(g *rig) {
		for i := range callKinds {
			k := &callKinds[i]
			if err := g.callGRPC(k); err != nil {
				g.t.Fatalf("%s: got %v, want a response", k.method, err)
			}
			if strings.HasPrefix(k.method, "/grpc.") || slices.Contains(withoutHeader, k.method) {
				continue
			}
			var response pb.DefragmentResponse // it has only the header, which is field 1 of all
			if err := response.Unmarshal(g.response); err != nil {
				g.t.Fatalf("%s: the response does not decode: %v", k.method, err)
			}
			if h := response.Header; h.GetClusterId() == 0 || h.GetMemberId() != 1 {
				g.t.Errorf("%s: got the header {%v}, want one with the cluster and member 1", k.method, h)
			}
		}
	})
}

// writingNode applies a put during each renewal.
type writingNode struct{ *gatewaytest.Node }

func (n writingNode) Renew(ctx context.Context, _ mvcc.LeaseID) (int64, error) {
	_, err := propose(ctx, n, mvcc.NewRecord(&pb.PutRequest{Key: []byte("k")}))
	return 10, err
}

// With a later revision, a lease could seem to be alive at a revision at which it had been revoked.
func TestKeepAliveHasTheRevisionFromBeforeItsRenewal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startInside(t, writingNode{newNode(t, gatewaytest.Options{})}, gateway.Options{})
		leases := pb.NewLeaseClient(s.dial(t))
		stream := must.Get(leases.LeaseKeepAlive(testContext(t)))(t)
		for want := int64(1); want <= 2; want++ {
			require.NoError(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
			response := must.Get(stream.Recv())(t)
			assert.Equal(t, want, response.Header.Revision, "the revision")
		}
	})
}
