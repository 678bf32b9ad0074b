package gateway_test

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// stallingNode fails the test if its state is read during a stall, because that could hang.
type stallingNode struct {
	*gatewaytest.Node
	t       *testing.T
	stalled atomic.Bool
}

func (n *stallingNode) Stalled() bool    { return n.stalled.Load() }
func (n *stallingNode) Responsive() bool { return !n.stalled.Load() }

func (n *stallingNode) Read(f func(*mvcc.Store)) bool {
	assert.False(n.t, n.Stalled(), "the state of a stalled node is read")
	return n.Node.Read(f)
}

func TestHealthOfStalledNode(t *testing.T) {
	inner := must.Get(gatewaytest.New(gatewaytest.Options{}))(t)
	node := &stallingNode{Node: inner, t: t}
	defer node.Close()
	o := gatewaytest.Complete(node, gateway.Options{ElectionTimeout: 10 * time.Millisecond})
	o.RequestTimeout = time.Millisecond
	g := must.Get(gateway.New(o))(t)
	defer g.Stop(context.Background())
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	go func() { _ = g.Serve(l) }()
	ctx, conn := testContext(t), (&server{addr: l.Addr().String()}).dial(t)
	health, ask := healthpb.NewHealthClient(conn), &healthpb.HealthCheckRequest{}
	changes := must.Get(health.Watch(ctx, ask))(t)

	for _, stalled := range []bool{false, true, false} {
		node.stalled.Store(stalled)
		serving, httpCode, code := healthpb.HealthCheckResponse_SERVING, http.StatusOK, codes.OK
		if stalled {
			serving = healthpb.HealthCheckResponse_NOT_SERVING
			httpCode, code = http.StatusServiceUnavailable, codes.Unavailable
		}
		got, err := changes.Recv()
		assert.Equal(t, serving, got.GetStatus(), "stalled %t: Watch, err: %v", stalled, err)
		got, err = health.Check(ctx, ask)
		assert.Equal(t, serving, got.GetStatus(), "stalled %t: Check, err: %v", stalled, err)
		for _, path := range []string{
			"/livez", "/readyz", "/readyz/data_corruption", "/health", "/health?serializable=true",
		} {
			resp := must.Get(http.Get("http://" + l.Addr().String() + path))(t)
			if text, _ := readAll(resp.Body); resp.StatusCode != httpCode {
				t.Errorf("stalled %t: %s: %s %s, want %d",
					stalled, path, resp.Status, text, httpCode)
			}
		}
		read := &pb.RangeRequest{Key: []byte("k"), Serializable: true}
		_, err = pb.NewKVClient(conn).Range(ctx, read)
		assert.Equal(t, code, status.Code(err), "stalled %t: serializable read: %v", stalled, err)
	}
}
