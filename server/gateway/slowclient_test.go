package gateway_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"zebu/mvcc"
	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/level"
	"zebu/test/harness/must"
	"zebu/test/harness/wait"
)

// stoppableConn is a connection on which the client can stop reading.
type stoppableConn struct {
	net.Conn
	stopped <-chan struct{} // closed when the client stops reading
	end     <-chan struct{}
}

func (c *stoppableConn) Read(b []byte) (int, error) {
	select {
	case <-c.stopped:
		<-c.end
	default:
	}
	return c.Conn.Read(b)
}

// dialStoppable opens a connection. After a call of stop, the client reads nothing more from it.
func (s *server) dialStoppable(t *testing.T) (conn *grpc.ClientConn, stop func()) {
	t.Helper()
	stopped := make(chan struct{})
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := s.connect(ctx, addr)
		return &stoppableConn{c, stopped, t.Context().Done()}, err
	}
	conn = must.Get(grpc.NewClient("passthrough:///"+s.addr, grpc.WithContextDialer(dial), grpc.WithTransportCredentials(insecure.NewCredentials()),
		// Small windows keep the answers out of the client's memory, which belongs to the same
		// process.
		grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(64<<10)))(t)
	t.Cleanup(func() { conn.Close() })
	return conn, sync.OnceFunc(func() { close(stopped) })
}

// liveHeap returns the memory in use without garbage.
func liveHeap() int64 {
	runtime.GC()
	runtime.GC() // pools release their memory only after the second run
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// TestSlowClients has ten clients that request two gigabytes and read nothing. The server must stay
// within its memory limit and must still serve other clients.
func TestSlowClients(t *testing.T) {
	o := gateway.Options{MaxUnread: 64 << 20}
	if !level.Short() {
		testSlowClients(t, start(t, gatewaytest.Options{}, o), 20)
		return
	}
	synctest.Test(t, func(t *testing.T) { // the server's patience takes no time here
		testSlowClients(t, startInside(t, newNode(t, gatewaytest.Options{}), o), 3)
	})
}

func testSlowClients(t *testing.T, s *server, reads int) {
	const value, keys, requests = 1 << 20, 8, 25
	c, ctx := s.client(t), testContext(t)
	for i := range keys {
		must.Get(c.Put(ctx, fmt.Sprint("k", i), strings.Repeat("v", value)))(t)
	}
	before := liveHeap()
	whole := &pb.RangeRequest{Key: []byte("k"), RangeEnd: []byte("l")}
	ask := func(conn *grpc.ClientConn, method string, request any) {
		stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
		if err == nil {
			_ = stream.SendMsg(request) // the server may have closed the connection
			_ = stream.CloseSend()
		}
	}
	var asking sync.WaitGroup
	t.Cleanup(asking.Wait)
	for i := range 10 {
		conn, stop := s.dialStoppable(t)
		must.Get(pb.NewKVClient(conn).Range(ctx, &pb.RangeRequest{Key: []byte("none")}))(t)
		if i%2 == 0 {
			stop() // the other clients read what gRPC reads itself, but no answers
		}
		asking.Go(func() {
			for range requests {
				ask(conn, "/etcdserverpb.KV/Range", whole)
				ask(conn, "/etcdserverpb.KV/RangeStream", whole)
			}
		})
	}
	for range reads {
		r := must.Get(c.Get(testContext(t), "k", clientv3.WithPrefix(), clientv3.WithLimit(2)))(t)
		require.Len(t, r.Kvs, 2, "keys")
		if unread := s.Unread(); unread > s.MaxUnread*9/8 { // with the reserve
			t.Fatalf("%d MiB are unread, although the limit is %d", unread>>20, s.MaxUnread>>20)
		}
		// most of this is garbage if the machine is busy
		if grown := liveHeap() - before; grown > 512<<20 {
			t.Fatalf("the server's memory has grown by %d MiB", grown>>20)
		}
	}
}

// TestSlowSnapshots has clients that use all snapshot slots and do not read. Another client must
// still get its snapshot.
func TestSlowSnapshots(t *testing.T) { synctest.Test(t, testSlowSnapshots) }

func testSlowSnapshots(t *testing.T) {
	const size = 8 << 20
	snapshot := func(_ mvcc.View, send func(io.Reader, int64) error) error {
		return send(strings.NewReader(strings.Repeat("s", size)), size)
	}
	s := startInside(t, newNode(t, gatewaytest.Options{}), gateway.Options{SnapshotFile: snapshot})
	ctx := testContext(t)
	for range 4 {
		stream := must.Get(pb.NewMaintenanceClient(s.dial(t)).Snapshot(ctx, &pb.SnapshotRequest{}))(t)
		must.Get(stream.Recv())(t)
	}
	file := must.Get(readAll(must.Get(s.client(t).Snapshot(ctx))(t)))(t)
	assert.GreaterOrEqual(t, len(file), size, "bytes")
}

// TestUnreadAnswers makes calls of all kinds. It checks that an answer counts as unread until the
// client has read it, and not longer.
func TestUnreadAnswers(t *testing.T) {
	a := must.Get(gatewaytest.NewAuthority(t.TempDir(), "ca"))(t)
	certFile, keyFile, err := a.Issue("server", "server")
	require.NoError(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must.Get(os.ReadFile(a.File))(t))
	snapshot := func(_ mvcc.View, send func(io.Reader, int64) error) error {
		return send(strings.NewReader(strings.Repeat("s", 1<<20)), 1<<20)
	}
	for name, o := range map[string]*gateway.TLSOptions{"plain": nil, "TLS": {CertFile: certFile, KeyFile: keyFile}} {
		if o != nil && level.Short() {
			continue
		}
		t.Run(name, func(t *testing.T) {
			s := start(t, gatewaytest.Options{}, gateway.Options{TLS: o, SnapshotFile: snapshot})
			config, scheme := clientv3.Config{Endpoints: []string{s.addr}, DialTimeout: testTimeout, Logger: zap.NewNop()}, "http"
			if o != nil {
				config.TLS, scheme = &tls.Config{RootCAs: roots}, "https"
			}
			c := must.Get(clientv3.New(config))(t)
			defer c.Close()
			ctx := testContext(t)
			returned := func(what string) {
				t.Helper()
				wait.Until(t, what+": no bytes are unread", func() bool { return s.Unread() == 0 })
			}
			watch := c.Watch(ctx, "k", clientv3.WithPrefix(), clientv3.WithFragment())
			must.Get(c.Put(ctx, "k", strings.Repeat("v", 1<<20)))(t)
			r := <-watch
			require.Len(t, r.Events, 1)
			returned("put and watch")
			must.Get(c.Get(ctx, "k"))(t)
			must.Get(c.Txn(ctx).Then(clientv3.OpGet("k"), clientv3.OpGet("k")).Commit())(t)
			returned("range and txn")
			_, err := c.Get(ctx, "k", clientv3.WithRev(100))
			assert.Error(t, err, "a revision that is not there")
			returned("an error")
			must.Get(readAll(must.Get(c.Snapshot(ctx))(t)))(t)
			returned("snapshot")

			transport := &http.Transport{TLSClientConfig: config.TLS, ForceAttemptHTTP2: true}
			defer transport.CloseIdleConnections()
			post := func(path, body string) *http.Response {
				t.Helper()
				return must.Get((&http.Client{Transport: transport}).Post(scheme+"://"+s.addr+path, "application/json", strings.NewReader(body)))(t)
			}
			const more = 16
			for i := range more {
				must.Get(c.Put(ctx, fmt.Sprint("l", i), strings.Repeat("v", 1<<20)))(t)
			}
			returned("more keys")
			ranges := post("/v3/kv/range", `{"key": "bA==", "range_end": "bQ=="}`)
			if s.Unread() < more<<20 {
				t.Errorf("%d bytes count while %d MiB of JSON are unread", s.Unread(), more)
			}
			must.Get(readAll(ranges.Body))(t)
			returned("range in JSON")
			stream := post("/v3/watch", `{"create_request": {"key": "aw==", "start_revision": "1"}}`)
			defer stream.Body.Close()
			lines := bufio.NewReader(stream.Body)
			for range 2 {
				must.Get(lines.ReadString('\n'))(t)
			}
			returned("watch in JSON")
		})
	}
}
