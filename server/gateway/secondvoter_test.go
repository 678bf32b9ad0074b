package gateway_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/quorum"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// unfollowedNode is a leader that no other server follows, so it can only remove members.
type unfollowedNode struct{ *gatewaytest.Node }

func (n unfollowedNode) Reconfigure(ctx context.Context, joining, leaving string) (string, error) {
	if joining != "" {
		return "", rpctypes.ErrGRPCUnhealthy
	}
	return n.Node.Reconfigure(ctx, joining, leaving)
}

// startedMembers is the membership of a cluster with etcd's flags, whose members have all started.
type startedMembers struct{ gateway.Membership }

func (startedMembers) ClusterID() uint64                  { return 1 }
func (startedMembers) Describe(*quorum.Member) *pb.Member { return &pb.Member{Name: "started"} }

func TestSecondVoterThatDoesNotFollowStaysALearner(t *testing.T) {
	const lines = "server.1=192.0.2.1:2888:3888\nserver.2=192.0.2.2:2888:3888:observer\nversion=0"
	config := must.Get(quorum.ParseConfig(lines))(t)
	node := unfollowedNode{newNode(t, gatewaytest.Options{Config: config})}
	c := startInside(t, node, gateway.Options{Membership: startedMembers{}}).client(t)
	assert.ErrorIs(t, errorOf(c.MemberPromote(testContext(t), 2)),
		rpctypes.ErrMemberLearnerNotReady)
	assert.Same(t, config, node.Status().Config)
}
