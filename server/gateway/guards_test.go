package gateway_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"zebu/mvcc"
	"zebu/server/admission"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

const (
	guardLimit = 2 << 20 // the memory for responses
	slowRate   = 64_000  // bytes per second
	guardTTL   = 10      // seconds
)

// slowConn is a connection without a buffer, from which the client reads at a low rate.
type slowConn struct {
	net.Conn
	rate     int
	isPaused *atomic.Bool
	ended    <-chan struct{}
}

func (c *slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b[:min(len(b), 4096)])
	for pause := time.Duration(n) * time.Second / time.Duration(c.rate); ; pause = time.Second {
		select {
		case <-c.ended:
			return n, net.ErrClosed
		case <-time.After(pause):
		}
		if !c.isPaused.Load() {
			return n, err
		}
	}
}

// slowClient is a client on a slow link.
type slowClient struct {
	*grpc.ClientConn
	web      *http.Client
	isPaused atomic.Bool
	dials    atomic.Int32
}

func (s *server) dialSlow(t *testing.T, rate int) *slowClient {
	c := &slowClient{}
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		c.dials.Add(1)
		conn, err := s.connect(ctx, addr)
		return &slowConn{conn, rate, &c.isPaused, t.Context().Done()}, err
	}
	c.ClientConn = must.Get(grpc.NewClient("passthrough:///"+s.addr, grpc.WithContextDialer(dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(64<<10)))(t)
	c.web = &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return dial(ctx, addr)
		},
		DisableKeepAlives: true,
	}}
	t.Cleanup(func() { c.Close() })
	return c
}

// open starts any call.
func open(ctx context.Context, c grpc.ClientConnInterface, method string, r mvcc.Message) (grpc.ClientStream, error) {
	both := &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}
	stream, err := c.NewStream(ctx, both, "/etcdserverpb."+method, grpc.ForceCodecV2(raw{}))
	if err != nil {
		return nil, err
	}
	b := make([]byte, r.Size())
	_, _ = r.MarshalToSizedBuffer(b)
	_ = stream.SendMsg(&b) // RecvMsg returns the error
	return stream, stream.CloseSend()
}

// receive reads the responses of a call until they have at least size bytes.
func receive(stream grpc.ClientStream, size int) error {
	for b := []byte(nil); size > 0; size -= len(b) {
		if err := stream.RecvMsg(&b); err != nil {
			return err
		}
	}
	return nil
}

func prefixOf(key string) *pb.RangeRequest {
	return &pb.RangeRequest{Key: []byte(key), RangeEnd: []byte{key[0] + 1}}
}

func txnOf(r *pb.RangeRequest, n int) *pb.TxnRequest {
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: r}}
	return &pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{get}, n)}
}

// guardRig is a server with a memory limit, and a healthy client on a slow link.
type guardRig struct {
	*server
	t     *testing.T
	turns *admission.Scheduler
	slow  *slowClient
	calls sync.WaitGroup
}

// expect starts a call that must receive size bytes.
func (g *guardRig) expect(c *slowClient, method string, r mvcc.Message, size int) {
	g.calls.Go(func() {
		ctx, cancel := context.WithTimeout(g.t.Context(), time.Hour)
		defer cancel()
		stream, err := open(ctx, c, method, r)
		if assert.NoError(g.t, err, method) {
			assert.NoError(g.t, receive(stream, size), method)
		}
	})
	synctest.Wait()
}

// freeze starts n calls on a new connection, whose client then reads nothing.
func (g *guardRig) freeze(n int, method string, r mvcc.Message) {
	c := g.dialSlow(g.t, slowRate)
	must.Get(pb.NewKVClient(c.ClientConn).Range(g.t.Context(), &pb.RangeRequest{Key: []byte("none")}))(g.t)
	c.isPaused.Store(true)
	for range n {
		must.Get(open(g.t.Context(), c, method, r))(g.t)
	}
	synctest.Wait()
}

func (g *guardRig) other() *slowClient { return g.dialSlow(g.t, slowRate) }

// bystander holds a lease and a watch. Its function checks that they and small calls work.
func (g *guardRig) bystander(conn *grpc.ClientConn, key string) func() {
	t, ctx, kv := g.t, g.t.Context(), pb.NewKVClient(conn)
	leases := pb.NewLeaseClient(conn)
	id := must.Get(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: guardTTL}))(t).ID
	keepalives := must.Get(leases.LeaseKeepAlive(ctx))(t)
	watch := must.Get(open(ctx, conn, "Watch/Watch", watchRequest(&pb.WatchCreateRequest{Key: []byte(key)})))(t)
	require.NoError(t, receive(watch, 1))
	return func() {
		began := time.Now()
		require.NoError(t, keepalives.Send(&pb.LeaseKeepAliveRequest{ID: id}))
		require.EqualValues(t, guardTTL, must.Get(keepalives.Recv())(t).TTL)
		must.Get(kv.Put(ctx, &pb.PutRequest{Key: []byte(key), Lease: id}))(t)
		require.NoError(t, receive(watch, 1))
		must.Get(kv.Txn(ctx, txnOf(&pb.RangeRequest{Key: []byte(key)}, 1)))(t)
		require.Less(t, time.Since(began), guardTTL*time.Second*4/5, "small calls of %s", key)
	}
}

// guards has a row for each guard that a client can trigger. The prefix "b" has 90 % of the memory
// for responses, "m" 30 %, and "s" has 300 keys without values.
var guards = map[string]func(*guardRig){
	"a range takes nearly all memory": func(g *guardRig) {
		g.expect(g.slow, "KV/Range", prefixOf("b"), 1_900_000)
	},
	"another client takes all memory": func(g *guardRig) {
		release := g.OccupyMemory(guardLimit)
		time.AfterFunc(time.Minute, release)
		g.expect(g.slow, "KV/Range", prefixOf("m"), 600_000)
		g.expect(g.slow, "KV/RangeStream", prefixOf("m"), 600_000)
		g.expect(g.other(), "KV/Put", &pb.PutRequest{Key: []byte("m00000"), Value: make([]byte, 100_000), PrevKv: true}, 100_000)
	},
	"ranges wait for minutes": func(g *guardRig) {
		for range 6 {
			g.expect(g.other(), "KV/Txn", txnOf(prefixOf("m"), 2), 1_200_000)
		}
		g.expect(g.slow, "KV/Range", prefixOf("b"), 1_900_000)
	},
	"many calls of a connection wait": func(g *guardRig) {
		time.AfterFunc(10*time.Second, g.OccupyMemory(guardLimit))
		c := g.dialSlow(g.t, 100*slowRate)
		for range 1100 {
			g.expect(c, "KV/Range", &pb.RangeRequest{Key: []byte("s"), RangeEnd: []byte("s00010")}, 100)
		}
		g.expect(g.slow, "KV/Range", prefixOf("m"), 600_000)
	},
	"interleaved responses take long to complete": func(g *guardRig) {
		c := g.other()
		for range 20 {
			g.expect(c, "KV/Range", &pb.RangeRequest{Key: []byte("b00000")}, 100_000)
		}
		g.expect(g.slow, "KV/Range", prefixOf("b"), 1_900_000)
	},
	"a client that never reads floods": func(g *guardRig) {
		g.freeze(40, "KV/Range", &pb.RangeRequest{Key: []byte("b00000")})
		g.expect(g.slow, "KV/Range", prefixOf("b"), 1_900_000)
	},
	"a client pauses while only its own request waits": func(g *guardRig) {
		c := g.other()
		for range 2 {
			g.expect(c, "KV/Range", prefixOf("b"), 1_900_000)
			time.Sleep(time.Second)
		}
		c.isPaused.Store(true)
		time.AfterFunc(time.Minute, func() { c.isPaused.Store(false) })
	},
	"one stream is not read while memory is full": func(g *guardRig) {
		create := &pb.WatchCreateRequest{Key: []byte("w")}
		must.Get(open(g.t.Context(), g.slow, "Watch/Watch", watchRequest(create)))(g.t)
		time.Sleep(time.Second)
		for range 100 {
			put := &pb.PutRequest{Key: create.Key, Value: make([]byte, 1000)}
			must.Get(propose(g.t.Context(), g.node, mvcc.NewRecord(put)))(g.t)
		}
		time.Sleep(5 * time.Second)
		time.AfterFunc(time.Minute, g.OccupyMemory(guardLimit))
		g.expect(g.slow, "KV/Range", prefixOf("m"), 600_000)
	},
	"JSON readers wait for each other": func(g *guardRig) {
		for range 3 {
			web := g.other().web
			g.calls.Go(func() {
				body := strings.NewReader(`{"key": "bQ==", "range_end": "bg==", "limit": 4}`)
				resp, err := web.Post("http://inside/v3/kv/range", "application/json", body)
				if assert.NoError(g.t, err) {
					text, err := readAll(resp.Body)
					assert.NoError(g.t, err)
					assert.Greater(g.t, len(text), 500_000)
				}
			})
		}
		g.expect(g.slow, "KV/Range", prefixOf("m"), 600_000)
	},
	"a response is too large": func(g *guardRig) {
		_, err := pb.NewKVClient(g.slow.ClientConn).Txn(g.t.Context(), txnOf(prefixOf("b"), 2))
		require.ErrorContains(g.t, err, "the response is larger than 2 MiB")
		g.expect(g.slow, "KV/RangeStream", &pb.RangeRequest{Key: []byte("b"), RangeEnd: []byte("n")}, 2_500_000)
	},
	"selections wait": func(g *guardRig) {
		time.AfterFunc(time.Minute, g.OccupyMemory(guardLimit))
		for range 4 {
			g.expect(g.other(), "KV/Txn", txnOf(prefixOf("s"), 80), 300_000)
		}
		g.expect(g.slow, "KV/Txn", txnOf(prefixOf("s"), 20), 80_000)
	},
	"watches lag, and some freeze": func(g *guardRig) {
		lagging := watchRequest(&pb.WatchCreateRequest{Key: []byte("m"), RangeEnd: []byte("n"), StartRevision: 1})
		for range 4 {
			g.freeze(1, "Watch/Watch", lagging)
		}
		g.expect(g.slow, "Watch/Watch", lagging, 600_000)
	},
	"snapshots wait, and one freezes": func(g *guardRig) {
		g.freeze(1, "Maintenance/Snapshot", &pb.SnapshotRequest{})
		for range 4 {
			g.expect(g.other(), "Maintenance/Snapshot", &pb.SnapshotRequest{}, 400_000)
		}
		g.expect(g.slow, "Maintenance/Snapshot", &pb.SnapshotRequest{}, 400_000)
	},
	"a connection is not read while its writes wait": func(g *guardRig) {
		c, node := g.other(), g.Node.(*turnsNode)
		for len(node.writers) > 0 {
			<-node.writers
		}
		must.Get(pb.NewKVClient(c.ClientConn).Put(g.t.Context(), &pb.PutRequest{Key: []byte("w")}))(g.t)
		writer := <-node.writers
		g.expect(c, "KV/Range", prefixOf("b"), 1_900_000)
		time.Sleep(time.Second)
		filler, _ := g.turns.TryWrite(new(admission.Client), 16<<20) // fills the window
		g.t.Cleanup(func() { g.turns.EndWrite(filler, false) })
		g.calls.Go(func() {
			ctx, cancel := context.WithTimeout(g.t.Context(), 7*time.Second)
			defer cancel()
			_, _ = g.turns.AwaitWrite(ctx, writer, 17<<20)
		})
		g.expect(g.slow, "KV/Range", prefixOf("m"), 600_000)
	},
}

// TestGuardsSpareHealthyClients fills each budget. The calls of the clients that read must succeed,
// and the leases and watches of a bystander and of the slow client must work meanwhile.
func TestGuardsSpareHealthyClients(t *testing.T) {
	for name, trigger := range guards {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testGuard(t, trigger) })
		})
	}
}

func testGuard(t *testing.T, trigger func(*guardRig)) {
	node := &turnsNode{newNode(t, gatewaytest.Options{}), admission.New(1), make(chan *admission.Client, 1000)}
	g := &guardRig{t: t, turns: node.turns}
	g.server = startInside(t, node, gateway.Options{
		MaxUnread: guardLimit,
		Admission: node.turns,
		SnapshotFile: func(_ mvcc.View, send func(io.Reader, int64) error) error {
			return send(strings.NewReader(strings.Repeat("s", 400_000)), 400_000)
		},
	})
	g.node = node.Node
	g.fill(t, "b", 19, 100_000)
	g.fill(t, "m", 6, 100_000)
	g.fill(t, "s", 300, 0)
	g.slow = g.other()
	checks := []func(){g.bystander(g.slow.ClientConn, "x-slow"), g.bystander(g.dial(t), "x-other")}
	trigger(g)
	ended := make(chan struct{})
	go func() { g.calls.Wait(); close(ended) }()
	for isOver := false; !isOver; {
		select {
		case <-ended:
			isOver = true
		case <-time.After(time.Second):
		}
		for _, check := range checks {
			check()
		}
	}
	require.EqualValues(t, 1, g.slow.dials.Load(), "connections of the slow client")
}

// lockedNode is a stalled node, whose state must not be read.
type lockedNode struct {
	*gatewaytest.Node
	t *testing.T
}

func (n lockedNode) Stalled() bool    { return true }
func (n lockedNode) Responsive() bool { return false }
func (n lockedNode) Read(func(*mvcc.Store)) bool {
	n.t.Error("the state is read")
	return false
}

func TestSelectionIsNotCountedOnAStalledNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startInside(t, lockedNode{newNode(t, gatewaytest.Options{}), t}, gateway.Options{})
		_, err := pb.NewKVClient(s.dial(t)).Range(t.Context(), prefixOf("k"))
		require.ErrorContains(t, err, "Unavailable")
	})
}

// A limit helps only if the selection can stop there.
func TestMemoryIsReservedForAllSelectedKeys(t *testing.T) {
	node := newNode(t, gatewaytest.Options{})
	s := startInside(t, node, gateway.Options{})
	for _, key := range []string{"k1", "k2", "k3"} {
		must.Get(propose(t.Context(), node, mvcc.NewRecord(putKey(key))))(t)
	}
	for _, c := range []struct {
		r    pb.RangeRequest
		keys int64
	}{
		{pb.RangeRequest{}, 3},
		{pb.RangeRequest{Limit: 1}, 1},
		{pb.RangeRequest{Limit: 1, SortTarget: pb.RangeRequest_MOD}, 3},
		{pb.RangeRequest{CountOnly: true}, 0},
	} {
		c.r.Key, c.r.RangeEnd = []byte("k"), []byte("l")
		size := must.Get(gateway.SelectionSize(s.Server, t.Context(), &c.r))(t)
		assert.Equal(t, c.keys*mvcc.SelectedKeyBytes(&c.r), size, "%v", &c.r)
	}
}
