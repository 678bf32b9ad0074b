package gateway_test

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"golang.org/x/net/http2"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// dialFrames opens an HTTP/2 connection, with TLS unless config is nil.
func dialFrames(t *testing.T, addr string, config *tls.Config) *http2.Framer {
	conn := must.Get(net.Dial("tcp", addr))(t)
	if config != nil {
		config.ServerName = "127.0.0.1"
		conn = tls.Client(conn, config)
	}
	t.Cleanup(func() { conn.Close() })
	require.NoError(t, conn.SetDeadline(time.Now().Add(testTimeout)))
	must.Get(io.WriteString(conn, http2.ClientPreface))(t)
	frames := http2.NewFramer(conn, conn)
	require.NoError(t, frames.WriteSettings())
	return frames
}

// limitsPings reports whether the server sends GOAWAY after a few pings in a row.
func limitsPings(t *testing.T, frames *http2.Framer) bool {
	for range 20 {
		require.NoError(t, frames.WritePing(false, [8]byte{}))
		for isAcked := false; !isAcked; {
			switch f := must.Get(frames.ReadFrame())(t).(type) {
			case *http2.GoAwayFrame:
				assert.Equal(t, "too_many_pings", string(f.DebugData()))
				return true
			case *http2.PingFrame:
				isAcked = f.IsAck()
			}
		}
	}
	return false
}

// The expected results are those of etcd 3.5 to 3.7.
func TestPingsAreLimitedOnlyWhereEtcdLimitsThem(t *testing.T) {
	ca := newTestCA(t)
	for _, separatesHTTP := range []bool{false, true} {
		o := gateway.Options{TLS: ca.server()}
		if separatesHTTP {
			o.Restrictions.HTTPOnly = []net.Addr{&net.TCPAddr{}}
		}
		s, both := start(t, gatewaytest.Options{}, o), must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
		go s.ServeBoth(both)
		assert.True(t, limitsPings(t, dialFrames(t, both.Addr().String(), nil)), "without TLS")
		for _, addr := range []string{s.addr, both.Addr().String()} {
			for _, protocols := range [][]string{{"h2"}, {"h2", "http/1.1"}} {
				frames := dialFrames(t, addr, ca.client("", protocols...))
				assert.Equal(t, separatesHTTP, limitsPings(t, frames), "%v", protocols)
			}
		}
	}
}

func TestOtherClientsAreServedDuringAPingFlood(t *testing.T) {
	ca := newTestCA(t)
	s := start(t, gatewaytest.Options{}, gateway.Options{TLS: ca.server()})
	frames, flooding := dialFrames(t, s.addr, ca.client("", "h2")), make(chan struct{})
	go func() {
		for i := 0; frames.WritePing(false, [8]byte{}) == nil; i++ {
			if i == 1000 {
				close(flooding)
			}
		}
	}()
	ctx, kv := testContext(t), pb.NewKVClient(s.dialTLS(t, ca.client("")))
	select {
	case <-flooding:
	case <-ctx.Done():
		t.Fatal("the server has closed the connection")
	}
	for range 100 {
		must.Get(kv.Put(ctx, &pb.PutRequest{Key: []byte("k")}))(t)
	}
}
