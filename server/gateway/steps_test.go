package gateway_test

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// countingNode counts how often the lock of its state is taken.
type countingNode struct {
	*gatewaytest.Node
	reads atomic.Int64
}

func (n *countingNode) Read(f func(*mvcc.Store)) bool {
	n.reads.Add(1)
	return n.Node.Read(f)
}

// TestLargeSelectionsReleaseTheLock checks that writes need not wait for a whole selection.
func TestLargeSelectionsReleaseTheLock(t *testing.T) {
	const keys = 40_000
	node := &countingNode{Node: must.Get(gatewaytest.New(gatewaytest.Options{}))(t)}
	defer node.Close()
	g := must.Get(gateway.New(gatewaytest.Complete(node, gateway.Options{})))(t)
	defer g.Stop(context.Background())
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	go func() { _ = g.Serve(l) }()
	// The keys bypass the gateway, whose timeouts a busy machine could exceed.
	for i := range keys {
		put := &pb.PutRequest{Key: fmt.Append(nil, i)}
		must.Get(propose(t.Context(), node, mvcc.NewRecord(put)))(t)
	}
	must.Get(propose(t.Context(), node, mvcc.NewRecord(&pb.CompactionRequest{Revision: keys})))(t)
	ctx, s := t.Context(), &server{addr: l.Addr().String()}
	c := s.client(t)

	node.reads.Store(0)
	all := must.Get(c.Get(ctx, "", clientv3.WithPrefix(), clientv3.WithKeysOnly()))(t)
	if steps := node.reads.Swap(0); len(all.Kvs) != keys || steps < 3 {
		t.Errorf("%d keys in %d steps, want %d in at least 3", len(all.Kvs), steps, keys)
	}
	maintenance := pb.NewMaintenanceClient(s.dial(t))
	got := must.Get(maintenance.HashKV(ctx, &pb.HashKVRequest{}))(t)
	steps := node.reads.Load()
	var want mvcc.Hash
	node.Read(func(state *mvcc.Store) { want, _ = state.HashKV(0) })
	if got.Hash != want.Hash || steps < 3 {
		t.Errorf("hash %d in %d steps, want %d", got.Hash, steps, want.Hash)
	}
}
