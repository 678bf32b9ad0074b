package gateway_test

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/metadata"

	"zebu/mvcc"
	"zebu/quorum"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

const (
	oneMember  = "server.1=192.0.2.1:2888:3888\n"
	twoMembers = oneMember + "server.2=192.0.2.2:2888:3888\n"
)

// hangingNode refuses keepalives while it is stalled, as a server does.
type hangingNode struct {
	*gatewaytest.Node
	stalled atomic.Bool
}

func (n *hangingNode) Stalled() bool    { return n.stalled.Load() }
func (n *hangingNode) Responsive() bool { return !n.stalled.Load() }

func (n *hangingNode) Renew(ctx context.Context, id mvcc.LeaseID) (int64, error) {
	if n.Stalled() {
		return 0, errStalled
	}
	return n.Node.Renew(ctx, id)
}

// stallRig is a gateway with the default timeouts, on the clock of package synctest.
type stallRig struct {
	*server
	t    *testing.T
	node *hangingNode
}

// withStallRig runs a test with a standalone server if members is "".
func withStallRig(t *testing.T, members string, test func(*testing.T, *stallRig)) {
	synctest.Test(t, func(t *testing.T) {
		var o gatewaytest.Options
		if members != "" {
			o.Config = must.Get(quorum.ParseConfig(members + "version=0"))(t)
		}
		node := &hangingNode{Node: newNode(t, o)}
		s := startInside(t, node, gateway.Options{})
		test(t, &stallRig{s, t, node})
	})
}

// stall stalls the node for some time, and then puts the key "k".
func (g *stallRig) stall(d time.Duration) {
	g.node.stalled.Store(true)
	time.Sleep(d)
	g.node.stalled.Store(false)
	put := mvcc.NewRecord(&pb.PutRequest{Key: []byte("k")})
	must.Get(propose(g.t.Context(), g.node, put))(g.t)
}

var watchK = &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{
	CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")},
}}

func (g *stallRig) watchGRPC(md ...string) pb.Watch_WatchClient {
	ctx := metadata.AppendToOutgoingContext(g.t.Context(), md...)
	stream := must.Get(pb.NewWatchClient(g.dial(g.t)).Watch(ctx))(g.t)
	require.NoError(g.t, stream.Send(watchK))
	must.Get(stream.Recv())(g.t)
	return stream
}

// watchByEachProtocol returns functions that return the next message or error of a watch.
func (g *stallRig) watchByEachProtocol() map[string]func() string {
	const create = `{"create_request": {"key": "aw=="}}`
	t, web, stream := g.t, g.web(g.t), g.watchGRPC()
	resp := must.Get(web.Post("http://inside/v3/watch", "", strings.NewReader(create)))(t)
	t.Cleanup(func() { resp.Body.Close() })
	lines := bufio.NewReader(resp.Body)
	must.Get(lines.ReadString('\n'))(t)

	dialer := websocket.Dialer{NetDialContext: web.Transport.(*http.Transport).DialContext}
	socket, upgrade, err := dialer.Dial("ws://inside/v3/watch", nil)
	require.NoError(t, err)
	upgrade.Body.Close()
	t.Cleanup(func() { socket.Close() })
	require.NoError(t, socket.WriteMessage(websocket.TextMessage, []byte(create)))
	fromSocket := func() string {
		_, message, _ := socket.ReadMessage()
		return string(message)
	}
	fromSocket()
	return map[string]func() string{
		"WebSocket": fromSocket,
		"JSON":      func() string { return must.Get(lines.ReadString('\n'))(t) },
		"gRPC": func() string {
			r, err := stream.Recv()
			if err != nil {
				return err.Error()
			}
			return r.String()
		},
	}
}

func TestOnlyALongHangOfAMemberEndsOrdinaryWatches(t *testing.T) {
	for _, members := range []string{"", oneMember, twoMembers} {
		withStallRig(t, members, func(t *testing.T, g *stallRig) {
			watches := g.watchByEachProtocol()
			for _, d := range []time.Duration{50 * time.Second, 50 * time.Second, 63 * time.Second} {
				g.stall(d)
				want := "events"
				if members == twoMembers && d > time.Minute {
					want = "server makes no progress"
				}
				for name, next := range watches {
					assert.Contains(t, next(), want, "%s after %v, members %q", name, d, members)
				}
				time.Sleep(2 * time.Second)
			}
		})
	}
}

func TestEachStallEndsStreamsThatClientsRestore(t *testing.T) {
	withStallRig(t, "", func(t *testing.T, g *stallRig) {
		for _, md := range [][]string{
			{rpctypes.MetadataRequireLeaderKey, rpctypes.MetadataHasLeader},
			{rpctypes.MetadataClientAPIVersionKey, "3.6"},
		} {
			watch, keepalives := g.watchGRPC(md...), g.keepAlive(md...)
			must.Get(keepalives.Recv())(t)
			g.stall(2 * time.Second)
			_, err := watch.Recv()
			assert.ErrorIs(t, err, errStalled, "watch with %q", md)
			_, err = keepalives.Recv()
			assert.ErrorIs(t, err, errStalled, "keepalives with %q", md)
		}
	})
}

func (g *stallRig) keepAlive(md ...string) pb.Lease_LeaseKeepAliveClient {
	ctx := metadata.AppendToOutgoingContext(g.t.Context(), md...)
	stream := must.Get(pb.NewLeaseClient(g.dial(g.t)).LeaseKeepAlive(ctx))(g.t)
	require.NoError(g.t, stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}))
	return stream
}

// A request that times out ends its stream. That is of use only for moving to another member.
func TestRequestsOnStreamsDuringAStall(t *testing.T) {
	for members, want := range map[string]error{"": nil, twoMembers: rpctypes.ErrGRPCTimeout} {
		withStallRig(t, members, func(t *testing.T, g *stallRig) {
			old := g.watchGRPC()
			g.node.stalled.Store(true)
			keepalives := g.keepAlive()
			fresh := must.Get(pb.NewWatchClient(g.dial(t)).Watch(t.Context()))(t)
			require.NoError(t, fresh.Send(watchK))
			require.NoError(t, old.Send(watchK))
			g.stall(20 * time.Second)

			_, err := keepalives.Recv()
			assert.ErrorIs(t, err, want, "a keepalive, members %q", members)
			_, err = fresh.Recv()
			assert.ErrorIs(t, err, want, "the first watch of a stream, members %q", members)
			for range 2 { // the event, and the second watch
				must.Get(old.Recv())(t)
			}
		})
	}
}

func TestClientLeavesDuringAStall(t *testing.T) {
	withStallRig(t, "", func(t *testing.T, g *stallRig) {
		g.node.stalled.Store(true)
		conn := g.dial(t)
		require.NoError(t, must.Get(pb.NewWatchClient(conn).Watch(t.Context()))(t).Send(watchK))
		synctest.Wait()
		conn.Close()
		synctest.Wait() // it hangs if the server keeps repeating the request
	})
}

// The Go client does not restore a download.
func TestStallDoesNotEndASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &hangingNode{Node: newNode(t, gatewaytest.Options{})}
		slowly := func(_ mvcc.View, send func(io.Reader, int64) error) error {
			node.stalled.Store(true)
			time.Sleep(5 * time.Second)
			return send(strings.NewReader("file"), 4)
		}
		s := startInside(t, node, gateway.Options{SnapshotFile: slowly})
		file := must.Get(s.client(t).Snapshot(t.Context()))(t)
		assert.Contains(t, must.Get(readAll(file))(t), "file")
	})
}
