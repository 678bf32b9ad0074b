package gateway_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/gateway"
	"zebu/gateway/gatewaytest"
	"zebu/internal/dev/must"
	"zebu/internal/optional"
	"zebu/mvcc"
)

// budgetNode has watch streams that reserve 1,000 bytes, report their budget, and then wait.
type budgetNode struct {
	*gatewaytest.Node
	budgets chan optional.WatchBudget
}

type budgetWatches struct {
	gateway.Watches
	node *budgetNode
}

func (n *budgetNode) OpenWatches() gateway.Watches { return budgetWatches{n.Node.OpenWatches(), n} }

func (w budgetWatches) Next(ctx context.Context) ([]mvcc.WatchResponse, error) {
	budget := optional.WatchBudgetOf(ctx)
	_ = budget.Reserve(ctx, 1000)
	w.node.budgets <- budget
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestWatchStreamsGetTheirBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &budgetNode{newNode(t, gatewaytest.Options{}), make(chan optional.WatchBudget)}
		s := startInside(t, node, gateway.Options{MaxUnread: 4 << 20})
		must.Get(pb.NewWatchClient(s.dial(t)).Watch(t.Context()))(t)
		assert.Zero(t, (<-node.budgets).MaxJSON, "gRPC")
		assert.Greater(t, s.Unread(), int64(1000))
		web := s.web(t)
		go func() {
			if r, err := web.Post("http://inside/v3/watch", "", strings.NewReader("{}")); err == nil {
				r.Body.Close()
			}
		}()
		assert.Equal(t, 1<<20, (<-node.budgets).MaxJSON, "JSON")
		assert.Greater(t, s.Unread(), int64(5000))
	})
}
