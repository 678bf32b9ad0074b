package gatewaytest

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"

	"zebu/conf"
	"zebu/internal/monitor/metrics"
	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/server/admission"
	"zebu/server/clientlimit"
	"zebu/server/gateway"
)

// NodeWithUsers is a [Node], or a fake that embeds one.
type NodeWithUsers interface {
	gateway.Node
	Keeper() *etcdauth.Keeper
}

// Complete is [WithDefaults] for the node n. The users are the node's, unless o has others.
func Complete(n NodeWithUsers, o gateway.Options) gateway.Options {
	o.Node = n
	if o.Authenticator == nil {
		o.Authenticator = n.Keeper().Authenticator(n)
	}
	return WithDefaults(o)
}

// WithDefaults sets the required options that o lacks, except Node and Authenticator. Snapshots are
// then empty, and clients have no rate limits.
func WithDefaults(o gateway.Options) gateway.Options {
	o.Log = cmp.Or(o.Log, zap.NewNop())
	o.Admission = cmp.Or(o.Admission, admission.New(2))
	o.Limits = cmp.Or(o.Limits, clientlimit.New(conf.ClientLimits{}, &metrics.New().Registry, nil))
	if o.Routes == nil {
		o.Routes = http.NotFoundHandler()
	}
	if o.SnapshotFile == nil {
		o.SnapshotFile = func(_ mvcc.View, send func(io.Reader, int64) error) error {
			return send(strings.NewReader(""), 0)
		}
	}
	if o.ClientURLs == nil {
		o.ClientURLs = func(context.Context) (map[proto.ServerID]string, error) { return nil, nil }
	}
	return o
}

// Serve runs a gateway with its own node on a free port of 127.0.0.1 until the test ends. It passes
// the options through [Complete].
func Serve(
	t testing.TB, nodes Options, o gateway.Options,
) (g *gateway.Server, n *Node, addr string) {
	t.Helper()
	n, err := New(nodes)
	if err != nil {
		t.Fatal(err)
	}
	if g, err = gateway.New(Complete(n, o)); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- g.Serve(l) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		g.Stop(ctx)
		n.Close()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return g, n, l.Addr().String()
}
