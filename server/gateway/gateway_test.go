package gateway_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// testTimeout is the timeout of the tests. It is much longer than they normally take.
const testTimeout = 30 * time.Second

// server is a gateway with a node in memory.
type server struct {
	*gateway.Server
	node   *gatewaytest.Node
	addr   string
	inside func(context.Context) (net.Conn, error) // connects, if there is no socket
}

// start runs a gateway until the test ends.
func start(t testing.TB, nodes gatewaytest.Options, o gateway.Options) *server {
	t.Helper()
	s := &server{}
	s.checkBudgetsAtEnd(t)
	s.Server, s.node, s.addr = gatewaytest.Serve(t, nodes, o)
	return s
}

// checkBudgetsAtEnd fails the test if a budget or slot is still in use after the server's stop.
func (s *server) checkBudgetsAtEnd(t testing.TB) {
	t.Cleanup(func() {
		if s.Server != nil {
			wait.NoError(t, "the release of all budgets", s.CheckBudgets)
		}
	})
}

// startInside is start without a socket, for the clock of package synctest.
func startInside(t testing.TB, node gatewaytest.NodeWithUsers, o gateway.Options) *server {
	t.Helper()
	o = gatewaytest.Complete(node, o)
	s := &server{Server: must.Get(gateway.New(o))(t), addr: "inside:1"}
	s.node, _ = node.(*gatewaytest.Node)
	s.checkBudgetsAtEnd(t)
	var l net.Listener
	l, s.inside = gateway.ListenInside()
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { s.Stop(t.Context()) })
	return s
}

var propose = gatewaytest.Propose

// newNode returns a node that runs until the test ends.
func newNode(t testing.TB, o gatewaytest.Options) *gatewaytest.Node {
	t.Helper()
	node := must.Get(gatewaytest.New(o))(t)
	t.Cleanup(node.Close)
	return node
}

func (s *server) connect(ctx context.Context, _ string) (net.Conn, error) {
	if s.inside != nil {
		return s.inside(ctx)
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", s.addr)
}

func (s *server) client(t testing.TB) *clientv3.Client {
	t.Helper()
	c := must.Get(clientv3.New(clientv3.Config{
		Endpoints:   []string{s.addr},
		DialTimeout: testTimeout,
		DialOptions: []grpc.DialOption{grpc.WithContextDialer(s.connect)},
		Logger:      zap.NewNop(),
	}))(t)
	t.Cleanup(func() { c.Close() })
	return c
}

func (s *server) dial(t testing.TB) *grpc.ClientConn {
	t.Helper()
	conn := must.Get(grpc.NewClient("passthrough:///"+s.addr,
		grpc.WithContextDialer(s.connect),
		grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
	t.Cleanup(func() { conn.Close() })
	return conn
}

// web returns a client for HTTP without TLS.
func (s *server) web(t testing.TB) *http.Client {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		return s.connect(ctx, addr)
	}
	c := &http.Client{Transport: &http.Transport{DialContext: dial}}
	t.Cleanup(c.CloseIdleConnections)
	return c
}

// testContext returns a context that ends after testTimeout.
func testContext(t testing.TB) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	t.Cleanup(cancel)
	return ctx
}

func readAll(r io.ReadCloser) (string, error) {
	defer r.Close()
	b, err := io.ReadAll(r)
	return string(b), err
}
