package gateway_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"zebu/mvcc"
	"zebu/server/etcdmetrics"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

var errTryElsewhere = status.Error(codes.Unavailable, "there is no connection available")

// cutOffNode refuses some calls that need the leader, and reports some stalls.
type cutOffNode struct {
	*gatewaytest.Node
	refusals, stalls atomic.Int64 // how many are left
	proposals        atomic.Int64 // without repeats
}

func (n *cutOffNode) Stalled() bool    { return n.stalls.Add(-1) >= 0 }
func (n *cutOffNode) Responsive() bool { return true }

func (n *cutOffNode) ReadIndex(context.Context) error {
	if n.refusals.Add(-1) >= 0 {
		return errTryElsewhere
	}
	return nil
}

func (n *cutOffNode) Renew(ctx context.Context, _ mvcc.LeaseID) (int64, error) {
	return 30, n.ReadIndex(ctx)
}

func (n *cutOffNode) Propose(
	ctx context.Context, r mvcc.Record,
) (mvcc.Result, *mvcc.Values, error) {
	if !etcdmetrics.IsRepeat(ctx) {
		n.proposals.Add(1)
	}
	if err := n.ReadIndex(ctx); err != nil {
		return mvcc.Result{}, nil, err
	}
	return n.Node.Propose(ctx, r)
}

func startCutOff(t *testing.T, requestTimeout time.Duration) (*server, *cutOffNode) {
	t.Parallel()
	node := &cutOffNode{Node: must.Get(gatewaytest.New(gatewaytest.Options{}))(t)}
	node.refusals.Store(1 << 40)
	o := gatewaytest.Complete(node, gateway.Options{RequestTimeout: requestTimeout})
	g := must.Get(gateway.New(o))(t)
	t.Cleanup(func() {
		g.Stop(context.Background())
		node.Close()
	})
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	go func() { _ = g.Serve(l) }()
	return &server{Server: g, node: node.Node, addr: l.Addr().String()}, node
}

func TestJSONCallsOutlastRefusals(t *testing.T) {
	s, node := startCutOff(t, testTimeout)
	for path, body := range map[string]string{
		"kv/put":              `{"key":"YQ=="}`,
		"kv/range":            `{"key":"YQ=="}`,
		"kv/txn":              `{}`,
		"lease/grant":         `{"TTL":30}`,
		"lease/keepalive":     `{"ID":1}`,
		"lease/timetolive":    `{"ID":1}`,
		"cluster/member/list": `{"linearizable":true}`,
	} {
		node.refusals.Store(1)
		node.stalls.Store(1)
		resp, err := http.Post("http://"+s.addr+"/v3/"+path, "application/json", strings.NewReader(body))
		text, _ := readAll(must.Get(resp, err)(t).Body)
		if !strings.Contains(text, `"header"`) {
			t.Errorf("%s: got %s, want a result", path, text)
		}
	}
}

func TestRefusedCallTimesOut(t *testing.T) {
	const timeout = 200 * time.Millisecond
	s, node := startCutOff(t, timeout)
	began := time.Now()
	_, err := pb.NewKVClient(s.dial(t)).Put(testContext(t), &pb.PutRequest{Key: []byte("k")})
	if took := time.Since(began); !errors.Is(err, rpctypes.ErrGRPCTimeout) || took < timeout {
		t.Errorf("got %v after %v, want etcd's timeout after %v", err, took, timeout)
	}
	assert.EqualValues(t, 1, node.proposals.Load(), "failed proposals for the metrics")
}

func TestGoClientIsSentElsewhere(t *testing.T) {
	s, node := startCutOff(t, time.Hour)
	kv, key := pb.NewKVClient(s.dial(t)), []byte("k")
	ctx := metadata.AppendToOutgoingContext(t.Context(), rpctypes.MetadataClientAPIVersionKey, "3.6")
	bounded, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	_, err := kv.Put(bounded, &pb.PutRequest{Key: key})
	assert.ErrorIs(t, err, errTryElsewhere, "put with a deadline")
	_, err = kv.Range(bounded, &pb.RangeRequest{Key: key})
	assert.ErrorIs(t, err, errTryElsewhere, "read with a deadline")
	// Early refusals would use up the client's attempts.
	node.refusals.Store(6)
	if _, err := kv.Range(ctx, &pb.RangeRequest{Key: key}); err != nil {
		t.Errorf("read without a deadline: got %v, want a result", err)
	}
	node.refusals.Store(6)
	if _, err := kv.Put(ctx, &pb.PutRequest{Key: key}); err != nil {
		t.Errorf("put without a deadline: got %v, want a result", err)
	}
}

// The Go client never repeats a RangeStream, so an early refusal would fail its list.
func TestRangeStreamOfTheGoClientOutlastsRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := &cutOffNode{Node: newNode(t, gatewaytest.Options{})}
		conn := startInside(t, node, gateway.Options{}).dial(t)
		ctx := metadata.AppendToOutgoingContext(testContext(t),
			rpctypes.MetadataClientAPIVersionKey, "3.7")
		list := func() error {
			return receive(must.Get(open(ctx, conn, "KV/RangeStream", prefixOf("k")))(t), 1)
		}
		node.refusals.Store(100) // 5 s
		assert.NoError(t, list())
		node.refusals.Store(1 << 40)
		began := time.Now()
		assert.ErrorIs(t, list(), rpctypes.ErrGRPCTimeout)
		assert.Equal(t, gateway.DefaultRequestTimeout, time.Since(began))
	})
}

func TestHealthChecksDoNotOutlastRefusals(t *testing.T) {
	s, node := startCutOff(t, testTimeout)
	node.refusals.Store(1)
	resp := must.Get(http.Get("http://" + s.addr + "/readyz"))(t)
	if text, _ := readAll(resp.Body); resp.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("got %s %s, want status 503", resp.Status, text)
	}
}

// TestLongAbsenceOfLeader checks that calls which require a leader wait only during an election.
func TestLongAbsenceOfLeader(t *testing.T) {
	s, _ := startWithoutLeader(t, gateway.Options{ElectionTimeout: 20 * time.Millisecond})
	kv, ctx := pb.NewKVClient(s.dial(t)), clientv3.WithRequireLeader(testContext(t))
	wait.Until(t, "a refusal without a wait", func() bool {
		before := s.node.ReadIndexCalls()
		_, err := kv.Range(ctx, &pb.RangeRequest{Key: []byte("k")})
		return errors.Is(err, rpctypes.ErrGRPCNoLeader) && s.node.ReadIndexCalls() == before
	})
}
