package gateway_test

import (
	"context"
	"io"
	"net"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// reversingNode answers the renewal of lease i only after that of lease i+1, unless i is 0.
type reversingNode struct {
	*gatewaytest.Node
	renewed []chan struct{}
}

func (n *reversingNode) Renew(ctx context.Context, id mvcc.LeaseID) (int64, error) {
	if id == 0 {
		return 10, nil
	}
	defer close(n.renewed[id])
	select {
	case <-n.renewed[id+1]:
		return 10 + int64(id), nil
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// TestKeepAlivesOverlap checks that keepalives after the first do not wait for each other, and that
// all are answered in order, even after the client has closed its side.
func TestKeepAlivesOverlap(t *testing.T) {
	const leases = 20
	node := &reversingNode{Node: must.Get(gatewaytest.New(gatewaytest.Options{}))(t)}
	defer node.Close()
	for range leases + 1 {
		node.renewed = append(node.renewed, make(chan struct{}))
	}
	close(node.renewed[leases])
	g := must.Get(gateway.New(gatewaytest.Complete(node, gateway.Options{})))(t)
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	go g.Serve(l)
	ctx := testContext(t)
	defer g.Stop(ctx)
	conn := (&server{addr: l.Addr().String()}).dial(t)
	stream := must.Get(pb.NewLeaseClient(conn).LeaseKeepAlive(ctx))(t)
	for id := range int64(leases) {
		require.NoError(t, stream.Send(&pb.LeaseKeepAliveRequest{ID: id}))
	}
	require.NoError(t, stream.CloseSend())
	for id := range int64(leases) {
		if r, err := stream.Recv(); err != nil || r.ID != id || r.TTL != 10+id {
			t.Fatalf("answer %d: %v, %v; want the lease %d with the TTL %d", id, r, err, id, 10+id)
		}
	}
	_, err := stream.Recv()
	assert.ErrorIs(t, err, io.EOF, "after the last answer")
}

// refusingNode fails to renew one lease.
type refusingNode struct {
	*gatewaytest.Node
	refused mvcc.LeaseID
}

func (n refusingNode) Renew(_ context.Context, id mvcc.LeaseID) (int64, error) {
	if id == n.refused {
		return 0, rpctypes.ErrGRPCTimeout
	}
	return 10, nil
}

// TestFailedKeepAlive checks that a stream ends with the error of a renewal, after the earlier
// answers and without later ones.
func TestFailedKeepAlive(t *testing.T) {
	ctx := testContext(t)
	node := must.Get(gatewaytest.New(gatewaytest.Options{}))(t)
	defer node.Close()
	for refused := range int64(3) {
		o := gatewaytest.Complete(refusingNode{node, mvcc.LeaseID(refused)}, gateway.Options{})
		g := must.Get(gateway.New(o))(t)
		defer g.Stop(ctx)
		stream := must.Get(pb.NewLeaseClient(g.LocalConn()).LeaseKeepAlive(ctx))(t)
		for id := range int64(5) {
			_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: id}) // the stream may have ended
		}
		for id := range refused {
			assert.Equal(t, id, must.Get(stream.Recv())(t).ID)
		}
		_, err := stream.Recv()
		assert.ErrorIs(t, err, rpctypes.ErrGRPCTimeout, "request %d", refused)
	}
}

// renewalCounter is a node that counts renewals.
type renewalCounter struct {
	*gatewaytest.Node
	renewals atomic.Int64
}

func (n *renewalCounter) Renew(ctx context.Context, id mvcc.LeaseID) (int64, error) {
	n.renewals.Add(1)
	return n.Node.Renew(ctx, id)
}

// TestOnlyClientsRenewLeases checks that a start, a lock and an election renew no lease. etcd's
// services start keepalives and cancel them at once, so only some rounds would show a renewal.
func TestOnlyClientsRenewLeases(t *testing.T) {
	ctx := testContext(t)
	node := &renewalCounter{Node: must.Get(gatewaytest.New(gatewaytest.Options{}))(t)}
	defer node.Close()
	round := func(name []byte) {
		g := must.Get(gateway.New(gatewaytest.Complete(node, gateway.Options{})))(t)
		defer g.Stop(ctx)
		conn := g.LocalConn()
		lease := must.Get(pb.NewLeaseClient(conn).LeaseGrant(ctx,
			&pb.LeaseGrantRequest{TTL: 600}))(t)
		must.Get(v3lockpb.NewLockClient(conn).Lock(ctx,
			&v3lockpb.LockRequest{Name: name, Lease: lease.ID}))(t)
		must.Get(v3electionpb.NewElectionClient(conn).Campaign(ctx,
			&v3electionpb.CampaignRequest{Name: append(name, "-election"...), Lease: lease.ID}))(t)
	}
	for i := range 100 {
		round([]byte(strconv.Itoa(i)))
	}
	assert.Zero(t, node.renewals.Load(), "renewals that no client asked for")
}
