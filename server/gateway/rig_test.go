package gateway_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/crypto/bcrypt"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/protoadapt"

	"zebu/conf"
	"zebu/internal/monitor/metrics"
	"zebu/internal/security/etcdauth"
	"zebu/mvcc"
	"zebu/proto"
	"zebu/quorum"
	"zebu/server/clientlimit"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

const (
	longTTL    = 1_000_000              // seconds; no lease of a rig expires
	rigTimeout = 200 * time.Millisecond // of the requests of a rig
)

// fault is what a node does with its next changes.
type fault struct {
	err      error
	executes bool // before it returns err
	times    int64
}

// faultyNode is a node whose answers a test decides.
type faultyNode struct {
	*gatewaytest.Node
	fault           atomic.Pointer[fault]
	sent, executed  atomic.Int64 // changes
	cutOff, stalled atomic.Bool
	lags, isFull    atomic.Bool // read indexes time out; its disk is nearly full
}

func (n *faultyNode) RefusesPuts() bool { return n.isFull.Load() }

func (n *faultyNode) Stalled() bool    { return n.stalled.Load() }
func (n *faultyNode) Responsive() bool { return !n.stalled.Load() }

// ask makes a call that needs a quorum.
func ask[T any](n *faultyNode, call func() (T, error)) (none T, err error) {
	if n.cutOff.Load() {
		return none, errTryElsewhere
	}
	return call()
}

func change[T any](n *faultyNode, execute func() (T, error)) (result T, err error) {
	f, sent := n.fault.Load(), n.sent.Add(1)
	fails := f != nil && sent <= f.times
	if !fails || f.executes {
		result, err = ask(n, execute)
		if err == nil {
			n.executed.Add(1)
		}
	}
	if fails {
		return *new(T), f.err
	}
	return result, err
}

func (n *faultyNode) Propose(
	ctx context.Context, r mvcc.Record,
) (_ mvcc.Result, values *mvcc.Values, _ error) {
	result, err := change(n, func() (result mvcc.Result, err error) {
		result, values, err = n.Node.Propose(ctx, r)
		return result, err
	})
	return result, values, err
}

func (n *faultyNode) Reconfigure(ctx context.Context, joining, leaving string) (string, error) {
	return change(n, func() (string, error) { return n.Node.Reconfigure(ctx, joining, leaving) })
}

// MoveLeader keeps the leader, so that it can be called again.
func (n *faultyNode) MoveLeader(context.Context, proto.ServerID) error {
	_, err := change(n, func() (any, error) { return nil, nil })
	return err
}

func (n *faultyNode) ReadIndex(ctx context.Context) error {
	if n.lags.Load() {
		return rpctypes.ErrGRPCTimeout
	}
	_, err := ask(n, func() (any, error) { return nil, n.Node.ReadIndex(ctx) })
	return err
}

func (n *faultyNode) Renew(ctx context.Context, id mvcc.LeaseID) (int64, error) {
	return ask(n, func() (int64, error) { return n.Node.Renew(ctx, id) })
}

func (n *faultyNode) Remaining(ctx context.Context, id mvcc.LeaseID) (int64, error) {
	return ask(n, func() (int64, error) { return n.Node.Remaining(ctx, id) })
}

// rig is a gateway without sockets, on the clock of package synctest. It has the users root and
// guest, the lease 1, and the leader of the election "e".
type rig struct {
	t           *testing.T
	node        *faultyNode
	gateway     *gateway.Server
	users       gateway.Authenticator
	root, guest string // tokens

	token    string // for the next call
	metadata []string
	response []byte // the last one of callGRPC

	conn     *grpc.ClientConn
	goClient *clientv3.Client
	web      *http.Client
}

func withRig(t *testing.T, test func(*rig)) { withTokenTTL(t, longTTL*time.Second, test) }

// withTokenTTL is withRig with tokens that expire.
func withTokenTTL(t *testing.T, ttl time.Duration, test func(*rig)) {
	synctest.Test(t, func(t *testing.T) {
		config := must.Get(quorum.ParseConfig("server.1=192.0.2.1:2888:3888\n" +
			"server.2=192.0.2.2:2888:3888\nserver.3=192.0.2.3:2888:3888\nversion=0"))(t)
		node := &faultyNode{Node: newNode(t, gatewaytest.Options{
			Config: config,
			Users:  etcdauth.Options{Cost: bcrypt.MinCost, TokenTTL: ttl},
		})}
		g := &rig{t: t, node: node, users: node.Keeper().Authenticator(node)}
		g.fill()
		g.serve()
		test(g)
	})
}

func (g *rig) fill() {
	for _, r := range []mvcc.Message{
		&pb.LeaseGrantRequest{ID: 1, TTL: longTTL},
		&pb.PutRequest{Key: []byte("e/1"), Lease: 1},
		&pb.AuthUserAddRequest{Name: "guest", Password: "secret"},
		&pb.AuthUserAddRequest{Name: "root", Password: "secret"},
		&pb.AuthUserGrantRoleRequest{User: "root", Role: "root"},
		&pb.AuthEnableRequest{},
	} {
		g.apply(r)
	}
	login := func(name string) string {
		r := &pb.AuthenticateRequest{Name: name, Password: "secret"}
		return must.Get(g.users.Authenticate(g.t.Context(), r))(g.t).Token
	}
	g.root, g.guest = login("root"), login("guest")
	g.token = g.root
}

// apply executes a request without the gateway.
func (g *rig) apply(r mvcc.Message) {
	g.t.Helper()
	require.NoError(g.t, g.users.Prepare(r))
	result := must.Get(propose(g.t.Context(), g.node.Node, mvcc.NewRecord(r)))(g.t)
	require.NoError(g.t, result.Err)
}

func (g *rig) serve() {
	t := g.t
	s := startInside(t, g.node, gateway.Options{
		Authenticator:   g.users,
		Limits:          clientlimit.New(conf.ClientLimits{}, new(metrics.Registry), nil),
		RequestTimeout:  rigTimeout,
		ElectionTimeout: rigTimeout,
		SnapshotFile: func(_ mvcc.View, send func(io.Reader, int64) error) error {
			return send(strings.NewReader("file"), 4)
		},
	})
	g.gateway = s.Server
	g.conn, g.goClient, g.web = s.dial(t), s.client(t), s.web(t)
}

// context returns the context for a call, which lasts longer than the server's timeout.
func (g *rig) context() (context.Context, context.CancelFunc) {
	ctx := metadata.AppendToOutgoingContext(g.t.Context(), g.metadata...)
	if g.token != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, rpctypes.TokenFieldNameGRPC, g.token)
	}
	return context.WithTimeout(ctx, 10*rigTimeout)
}

func (g *rig) encode(k *callKind) []byte {
	return must.Get(protobuf.Marshal(protoadapt.MessageV2Of(k.request)))(g.t)
}

// callGRPC makes a call as a client that repeats nothing. It waits for the first response.
func (g *rig) callGRPC(k *callKind) error {
	ctx, cancel := g.context()
	defer synctest.Wait()
	defer cancel()
	both := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream := must.Get(
		g.conn.NewStream(ctx, both, k.method, grpc.ForceCodecV2(raw{})))(g.t)
	message := g.encode(k)
	_ = stream.SendMsg(&message) // RecvMsg returns the error
	_ = stream.CloseSend()
	if err := stream.RecvMsg(&g.response); err != nil || k.method != watchMethod {
		return err
	}
	var created pb.WatchResponse
	if err := created.Unmarshal(g.response); err != nil || !created.Canceled {
		return err
	}
	return errors.New(created.CancelReason)
}

// callGo makes a unary call through etcd's Go client, with its rules for repeating a put.
func (g *rig) callGo(k *callKind) error {
	ctx, cancel := g.context()
	defer cancel()
	request, response := g.encode(k), []byte(nil)
	return g.goClient.ActiveConnection().Invoke(ctx, k.method, &request, &response,
		grpc.ForceCodecV2(raw{}))
}

// callJSON makes a unary call through the JSON gateway.
func (g *rig) callJSON(k *callKind) error {
	body := must.Get(protojson.Marshal(protoadapt.MessageV2Of(k.request)))(g.t)
	r := must.Get(
		http.NewRequest(http.MethodPost, "http://inside/v3/"+k.path, bytes.NewReader(body)))(g.t)
	r.Header.Set("Authorization", g.token)
	text := must.Get(readAll(must.Get(g.web.Do(r))(g.t).Body))(g.t)
	var failure struct {
		Code    codes.Code
		Message string
	}
	require.NoError(g.t, json.Unmarshal([]byte(text), &failure))
	return status.Error(failure.Code, failure.Message)
}
