package gateway_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"zebu/internal/monitor/status"
	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
)

// divergedNode serves no keys, but still knows its users.
type divergedNode struct{ *gatewaytest.Node }

func (divergedNode) Read(func(*mvcc.Store)) bool { return false }

func (n divergedNode) Status() status.Etcd {
	s := n.Node.Status()
	s.KeysDiffer = true
	return s
}

func TestDivergedMemberStillChecksPermissions(t *testing.T) {
	node := divergedNode{newNode(t, gatewaytest.Options{})}
	s := startInside(t, node, gateway.Options{Authenticator: prefixAuth{}})
	ctx, cluster := testContext(t), pb.NewClusterClient(s.dial(t))
	_, err := cluster.MemberList(ctx, &pb.MemberListRequest{})
	assert.ErrorIs(t, err, rpctypes.ErrGRPCUserEmpty)
	_, err = cluster.MemberList(metadata.AppendToOutgoingContext(ctx, "token", "u"), &pb.MemberListRequest{})
	assert.NoError(t, err)
	invalid := metadata.AppendToOutgoingContext(ctx, "token", "invalid")
	_, err = cluster.MemberList(invalid, &pb.MemberListRequest{})
	assert.ErrorIs(t, err, rpctypes.ErrGRPCInvalidAuthToken)

	node.SetLost(true) // it has no users either
	_, err = cluster.MemberList(ctx, &pb.MemberListRequest{})
	assert.ErrorIs(t, err, mvcc.ErrKeysDiffer)
}

// A caller without permission must not make the leader work.
func TestTimeToLiveIsRefusedLocally(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{Authenticator: prefixAuth{}})
	_, err := pb.NewLeaseClient(s.dial(t)).LeaseTimeToLive(testContext(t), &pb.LeaseTimeToLiveRequest{ID: 1})
	assert.ErrorIs(t, err, rpctypes.ErrGRPCUserEmpty)
	assert.Zero(t, s.node.ReadIndexCalls())
}

// Only this error makes a client log in again. After any other, its lease would expire.
func TestEachCallReportsAnInvalidToken(t *testing.T) {
	withRig(t, func(g *rig) {
		g.token = "invalid"
		before := g.state()
		for _, k := range callKinds {
			if k.has(needsUser) && k.method != electionAPI+"Observe" { // which ends without one
				assert.ErrorContains(g.t, g.callGRPC(&k), "invalid auth token", k.method)
			}
		}
		assert.Equal(g.t, before, g.state())
	})
}
