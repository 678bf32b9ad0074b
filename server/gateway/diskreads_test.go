package gateway_test

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// diskNode counts the reads of its storage. It serves one call at a time.
type diskNode struct {
	*gatewaytest.Node
	memory             mvcc.Memory
	store              *mvcc.Store
	zxid               proto.Zxid
	limited, unlimited atomic.Int32
}

func (n *diskNode) View() mvcc.View { return &diskView{n.memory.View(), n, &n.unlimited} }

func (n *diskNode) Read(f func(*mvcc.Store)) bool { f(n.store); return true }

func (n *diskNode) Propose(
	_ context.Context, r mvcc.Record,
) (mvcc.Result, *mvcc.Values, error) {
	body, err := r.Encode()
	if err != nil {
		return mvcc.Result{}, nil, err
	}
	n.zxid++
	result, values, err := n.store.StartApply(n.zxid, body)
	if b := n.store.TakeBatch(); b != nil {
		n.memory.Commit(b)
		n.store.BatchCommitted(b)
	}
	return result, values, err
}

type diskView struct {
	mvcc.View
	node  *diskNode
	reads *atomic.Int32
}

func (v *diskView) LimitReads(cancel <-chan struct{}) {
	if cancel != nil {
		v.reads = &v.node.limited
	}
}

func (v *diskView) Get(key []byte, use func([]byte) error) (bool, error) {
	v.reads.Add(1)
	return v.View.Get(key, use)
}

func (v *diskView) GetMany(keys [][]byte, use func(int, []byte) error) error {
	return mvcc.UncheckedView{Records: v}.GetMany(keys, use)
}

func (v *diskView) Scan(from, to []byte, visit func(key, value []byte) error) error {
	v.reads.Add(1)
	return v.View.Scan(from, to, visit)
}

func TestEachKindOfCallLimitsItsDiskReads(t *testing.T) {
	node := &diskNode{Node: newNode(t, gatewaytest.Options{})}
	node.store = must.Get(mvcc.Open(node, mvcc.Options{}))(t)
	s, ctx := startInside(t, node, gateway.Options{}), testContext(t)
	c := s.client(t)
	do := func(op clientv3.Op) func() error {
		return func() error { _, err := c.Do(ctx, op); return err }
	}
	get, put := clientv3.OpGet("k", clientv3.WithPrefix()), clientv3.OpPut("other", "")
	isV := []clientv3.Cmp{clientv3.Compare(clientv3.Value("k"), "=", "v")}
	for name, call := range map[string]func() error{
		"get":              do(clientv3.OpGet("k")),
		"prefix":           do(get),
		"read-only txn":    do(clientv3.OpTxn(nil, []clientv3.Op{get}, nil)),
		"range of a write": do(clientv3.OpTxn(nil, []clientv3.Op{put, get}, nil)),
		"put":              do(clientv3.OpPut("k", "v", clientv3.WithPrevKV())),
		"delete":           do(clientv3.OpDelete("k", clientv3.WithPrevKV())),
		"hash": func() error {
			_, err := pb.NewMaintenanceClient(c.ActiveConnection()).HashKV(ctx, &pb.HashKVRequest{})
			return err
		},
	} {
		must.Get(c.Put(ctx, "k", "v"))(t)
		node.limited.Store(0)
		node.unlimited.Store(0)
		require.NoError(t, call(), name)
		assert.NotZero(t, node.limited.Load(), "%s: reads within the limit", name)
		assert.Zero(t, node.unlimited.Load(), "%s: other reads", name)
	}
	node.limited.Store(0)
	require.NoError(t, do(clientv3.OpTxn(isV, nil, nil))())
	assert.Zero(t, node.limited.Load(), "a compare waits for a slot under the state lock")
}
