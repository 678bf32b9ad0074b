package gateway_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// The leader's response about the remaining time can overtake a put that a follower has committed
// early, so it does not show that the keys are current.
func TestLeaseKeysAreReadAfterAReadIndex(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{})
	leases, ctx := pb.NewLeaseClient(s.dial(t)), testContext(t)
	must.Get(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: 1, TTL: 60}))(t)
	before := s.node.ReadIndexCalls()
	must.Get(leases.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: 1, Keys: true}))(t)
	assert.Equal(t, before+1, s.node.ReadIndexCalls(), "read indexes")
}
