package gateway_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/gorilla/websocket"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

const page = "https://ui.example.com"

// fromPage sends a request like a browser that shows a page of the given origin. If origin is "",
// it sends no Origin header.
func fromPage(t *testing.T, c *http.Client, method, url, origin, body string) (status int, allowed string) {
	t.Helper()
	r := must.Get(http.NewRequestWithContext(testContext(t), method, url, strings.NewReader(body)))(t)
	// a page can send this type without a preflight request
	r.Header.Set("Content-Type", "text/plain")
	r.Host = "rebound.example"
	if origin != "" {
		r.Header.Set("Origin", origin)
	}
	resp := must.Get(c.Do(r))(t)
	defer resp.Body.Close()
	must.Get(io.Copy(io.Discard, resp.Body))(t)
	assert.Contains(t, strings.Join(resp.Header.Values("Vary"), ","), "Origin",
		"%s %s from %q: a browser may give the answer to other pages", method, url, origin)
	return resp.StatusCode, resp.Header.Get("Access-Control-Allow-Origin")
}

// TestOrigins sends requests from web pages and from other programs to servers that allow no
// origin, one origin or all.
func TestOrigins(t *testing.T) {
	requests := map[string]string{
		"/v3/kv/put":       http.MethodPost,
		"/v3beta/kv/range": http.MethodPost,
		"/v3/watch":        http.MethodOptions,
		"/health":          http.MethodGet,
		"/metrics":         http.MethodGet,
		"/version":         http.MethodGet,
	}
	for _, tt := range []struct {
		cors   []string
		origin string
		status int
		header string
	}{
		{nil, "", http.StatusOK, "*"},
		{nil, page, http.StatusForbidden, ""},
		{nil, "null", http.StatusForbidden, ""},
		{[]string{page}, "", http.StatusOK, ""},
		{[]string{page}, page, http.StatusOK, page},
		{[]string{page}, "https://other.example.com", http.StatusForbidden, ""},
		{[]string{"*"}, "", http.StatusOK, "*"},
		{[]string{"*"}, page, http.StatusOK, "*"},
	} {
		s := start(t, gatewaytest.Options{}, gateway.Options{CORS: tt.cors})
		for path, method := range requests {
			status, header := fromPage(t, http.DefaultClient, method, "http://"+s.addr+path, tt.origin, `{"key": "aw=="}`)
			if status != tt.status || header != tt.header {
				t.Errorf("origins %q, %s %s from %q: %d, %q; want %d, %q",
					tt.cors, method, path, tt.origin, status, header, tt.status, tt.header)
			}
		}
		if got := must.Get(s.client(t).Get(testContext(t), "k"))(t); (got.Count == 1) != (tt.status == http.StatusOK) {
			t.Errorf("origins %q: %d keys were written from %q", tt.cors, got.Count, tt.origin)
		}
		header := http.Header{}
		if tt.origin != "" {
			header.Set("Origin", tt.origin)
		}
		conn, resp, err := websocket.DefaultDialer.DialContext(testContext(t), "ws://"+s.addr+"/v3/watch", header)
		assert.Equal(t, tt.status == http.StatusOK, err == nil,
			"origins %q, WebSocket from %q: %v", tt.cors, tt.origin, err)
		if resp != nil {
			resp.Body.Close()
		}
		if err == nil {
			conn.Close()
		}
	}
}

// TestOriginsTLS does the same over HTTP/2, where one handler gets both gRPC and JSON.
func TestOriginsTLS(t *testing.T) {
	a := must.Get(gatewaytest.NewAuthority(t.TempDir(), "ca"))(t)
	certFile, keyFile, err := a.Issue("server", "server")
	require.NoError(t, err)
	s := start(t, gatewaytest.Options{}, gateway.Options{TLS: &gateway.TLSOptions{CertFile: certFile, KeyFile: keyFile}})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must.Get(os.ReadFile(a.File))(t))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	for origin, want := range map[string]int{"": http.StatusOK, page: http.StatusForbidden} {
		status, _ := fromPage(t, &http.Client{Transport: transport}, http.MethodPost, "https://"+s.addr+"/v3/kv/put", origin, `{"key": "aw=="}`)
		assert.Equal(t, want, status, "from %q", origin)
	}
}

// TestOriginsGRPC sends requests like a gRPC-Web proxy that forwards those of a page.
func TestOriginsGRPC(t *testing.T) {
	s := start(t, gatewaytest.Options{}, gateway.Options{CORS: []string{page}})
	c := s.client(t)
	for origin, want := range map[string]codes.Code{page: codes.OK, "https://other.example.com": codes.PermissionDenied} {
		ctx := metadata.AppendToOutgoingContext(testContext(t), "origin", origin)
		_, err := c.Get(ctx, "k")
		assert.Equal(t, want, status.Code(err), "range from %q: %v", origin, err)
		watch := must.Get(pb.NewWatchClient(c.ActiveConnection()).Watch(ctx))(t)
		create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}
		if err := watch.Send(&pb.WatchRequest{RequestUnion: create}); err != nil && err != io.EOF {
			t.Fatalf("got %v, want nil or io.EOF", err)
		}
		_, err = watch.Recv()
		assert.Equal(t, want, status.Code(err), "watch from %q: %v", origin, err)
	}
}

// Python's websocket-client sends the address that it connects to as its origin. So does a page
// whose own name has been pointed at the server.
func TestOwnOrigin(t *testing.T) {
	o := gateway.Options{HostNames: []string{"etcd.example"}}
	s := startInside(t, newNode(t, gatewaytest.Options{}), o)
	dialer := websocket.Dialer{NetDialContext: s.web(t).Transport.(*http.Transport).DialContext}
	for _, tt := range []struct {
		host, origin string
		accepted     bool
	}{
		{"127.0.0.1:2379", "http://127.0.0.1:2379", true},
		{"[::1]:2379", "http://[::1]:2379", true},
		{"localhost:2379", "http://localhost:2379", true},
		{"etcd.example:2379", "http://etcd.example:2379", true},
		{"127.0.0.1:2379", "http://127.0.0.1:8080", false},
		{"127.0.0.1:2379", "http://192.0.2.1:2379", false},
		{"etcd.example:2379", "http://etcd.example", false},
		{"rebound.example:2379", "http://rebound.example:2379", false},
	} {
		header := http.Header{"Origin": {tt.origin}}
		conn, resp, err := dialer.DialContext(testContext(t), "ws://"+tt.host+"/v3/watch", header)
		require.NotNil(t, resp, "%+v: %v", tt, err)
		resp.Body.Close()
		if err == nil {
			conn.Close()
		}
		want := map[bool]int{true: http.StatusSwitchingProtocols, false: http.StatusForbidden}
		assert.Equal(t, want[tt.accepted], resp.StatusCode, "%+v", tt)
	}
}
