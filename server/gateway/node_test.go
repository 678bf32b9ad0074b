package gateway_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// A Node needs only the methods of its interface, and not StartPropose.
func TestNodeWithoutOptionalMethods(t *testing.T) {
	node := struct{ gateway.Node }{newNode(t, gatewaytest.Options{})}
	c, ctx := startInside(t, node, gateway.Options{}).client(t), testContext(t)
	must.Get(c.Put(ctx, "k", "old"))(t)
	put := must.Get(c.Put(ctx, "k", "new", clientv3.WithPrevKV()))(t)
	assert.Equal(t, "old", string(put.PrevKv.Value))
	txn := must.Get(c.Txn(ctx).Then(clientv3.OpPut("other", ""), clientv3.OpGet("k")).Commit())(t)
	require.Len(t, txn.Responses[1].GetResponseRange().Kvs, 1)
	assert.Equal(t, "new", string(txn.Responses[1].GetResponseRange().Kvs[0].Value))
}
