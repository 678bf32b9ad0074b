package gateway_test

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// TestServeMetrics requests metrics and health without a client certificate. All other requests
// need one.
func TestServeMetrics(t *testing.T) {
	a := must.Get(gatewaytest.NewAuthority(t.TempDir(), "ca"))(t)
	certFile, keyFile, err := a.Issue("server", "server")
	require.NoError(t, err)
	s := start(t, gatewaytest.Options{}, gateway.Options{TLS: &gateway.TLSOptions{CertFile: certFile, KeyFile: keyFile, TrustedCAFile: a.File, ClientCertAuth: true}})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must.Get(os.ReadFile(a.File))(t))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, Timeout: testTimeout}
	_, err = client.Get("https://" + s.addr + "/health")
	assert.Error(t, err, "the clients' port answers without a client certificate")
	for scheme, secure := range map[string]bool{"http": false, "https": true} {
		l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
		served := make(chan error, 1)
		go func() { served <- s.ServeMetrics(l, secure) }()
		t.Cleanup(func() {
			s.Stop(t.Context())
			assert.NoError(t, <-served)
		})
		addr := l.Addr().String()
		for path, want := range map[string]string{
			"/metrics":                "etcd_server_has_leader 1\n",
			"/health":                 `{"health":"true","reason":""}`,
			"/livez":                  "ok\n",
			"/readyz":                 "ok\n",
			"/readyz/data_corruption": "ok\n",
			"/version":                "404",
			"/v3/kv/range":            "404",
			"/":                       "404",
		} {
			resp := must.Get(client.Get(scheme + "://" + addr + path))(t)
			assert.Contains(t, resp.Status+"\n"+must.Get(readAll(resp.Body))(t), want,
				"%s %s", scheme, path)
		}
		status, _ := fromPage(t, client, http.MethodGet, scheme+"://"+addr+"/metrics", page, "")
		assert.Equal(t, http.StatusForbidden, status, "a web page reads the metrics")
		if !secure {
			continue
		}
		conn := must.Get(net.Dial("tcp", addr))(t)
		defer conn.Close()
		require.NoError(t, conn.SetDeadline(time.Now().Add(testTimeout)))
		must.Get(io.WriteString(conn, "GET /health HTTP/1.0\r\n\r\n"))(t)
		answer, _ := io.ReadAll(conn)
		assert.NotContains(t, string(answer), "HTTP", "an answer in plain text")
	}
}

// TestHealthyServerRaisesNoAlert covers the values for which etcd's usual alerts would fire.
func TestHealthyServerRaisesNoAlert(t *testing.T) {
	var nodes gatewaytest.Options
	nodes.Mvcc.Quota = -1
	s, ctx := start(t, nodes, gateway.Options{}), testContext(t)
	conn, lease := s.dial(t), int64(must.Get(s.client(t).Grant(ctx, 60))(t).ID)
	must.Get(v3lockpb.NewLockClient(conn).Lock(ctx,
		&v3lockpb.LockRequest{Name: []byte("lock"), Lease: lease}))(t)
	must.Get(v3electionpb.NewElectionClient(conn).Campaign(ctx,
		&v3electionpb.CampaignRequest{Name: []byte("election"), Lease: lease}))(t)
	resp := must.Get(http.Get("http://" + s.addr + "/metrics"))(t)
	text := must.Get(readAll(resp.Body))(t)
	for part, want := range map[string]bool{
		"etcd_server_quota_backend_bytes +Inf\n":                      true,
		`grpc_server_handling_seconds_count{grpc_method="LeaseGrant"`: true,
		`grpc_server_handling_seconds_count{grpc_method="Lock"`:       false,
		`grpc_server_handling_seconds_count{grpc_method="Campaign"`:   false,
	} {
		if strings.Contains(text, part) != want {
			t.Errorf("%q is in the metrics: %t", part, !want)
		}
	}
}
