package gateway_test

import (
	"context"
	"crypto/x509"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"zebu/quorum"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// laggingNode learns at a read index that server 3 has joined.
type laggingNode struct{ *gatewaytest.Node }

func (n laggingNode) ReadIndex(ctx context.Context) error {
	return errorOf(n.Reconfigure(ctx, "server.3=192.0.2.3:2888:3888;2181", ""))
}

// An empty server in the place of a voter could help to elect a leader that lacks writes.
func TestMemberChangesReplaceNoVoter(t *testing.T) {
	config := must.Get(quorum.ParseConfig(twoMembers + "version=0"))(t)
	node := laggingNode{newNode(t, gatewaytest.Options{Config: config})}
	c, ctx := startInside(t, node, gateway.Options{}).client(t), testContext(t)
	added := must.Get(c.MemberAdd(ctx, []string{"http://192.0.2.4:2888"}))(t)
	assert.EqualValues(t, 4, added.Member.ID)
	assert.ErrorIs(t, errorOf(c.MemberUpdate(ctx, 4, []string{"http://192.0.2.3:2888"})),
		rpctypes.ErrPeerURLExist)
	assert.ErrorIs(t, errorOf(c.MemberUpdate(ctx, 5, []string{"http://192.0.2.5:2888"})),
		rpctypes.ErrMemberNotFound)
}

func TestEachMemberChangeNeedsThePermissionOfReconfig(t *testing.T) {
	config := must.Get(quorum.ParseConfig(twoMembers + "server.3=192.0.2.3:2888:3888:observer\nversion=0"))(t)
	node := newNode(t, gatewaytest.Options{Config: config})
	refuse := func(context.Context, netip.Addr, []*x509.Certificate) error { return rpctypes.ErrGRPCPermissionDenied }
	c, ctx := startInside(t, node, gateway.Options{PermitReconfig: refuse}).client(t), testContext(t)
	urls := []string{"http://192.0.2.4:2888"}
	for _, err := range []error{
		errorOf(c.MemberAdd(ctx, urls)),
		errorOf(c.MemberAddAsLearner(ctx, urls)),
		errorOf(c.MemberUpdate(ctx, 2, urls)),
		errorOf(c.MemberPromote(ctx, 3)),
		errorOf(c.MemberRemove(ctx, 2)),
	} {
		assert.ErrorIs(t, err, rpctypes.ErrPermissionDenied)
	}
	assert.Same(t, config, node.Status().Config)
}
