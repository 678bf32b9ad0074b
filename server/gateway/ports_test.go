package gateway_test

import (
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

func listen(t *testing.T) net.Listener {
	l := must.Get(net.Listen("tcp", "127.0.0.1:0"))(t)
	t.Cleanup(func() { l.Close() })
	return l
}

// isServed reports whether a request succeeds, with TLS unless config is nil. A path below /v3/
// gets a POST.
func isServed(t *testing.T, l net.Listener, config *tls.Config, path string) bool {
	url, method := "https://"+l.Addr().String()+path, http.MethodGet
	if config == nil {
		url = "http://" + l.Addr().String() + path
	}
	if strings.HasPrefix(path, "/v3/") {
		method = http.MethodPost
	}
	r := must.Get(http.NewRequestWithContext(testContext(t), method, url, nil))(t)
	transport := &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(r)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

func TestEachPortAdmitsOnlyItsClients(t *testing.T) {
	ca := newTestCA(t)
	clients := map[string]*tls.Config{
		"allowed":   ca.client("app"),
		"unlisted":  ca.client("other"),
		"anonymous": ca.client(""),
		"foreign":   ca.client(""),
		"TLS1.2":    ca.client("app"),
		"plain":     nil,
	}
	clients["foreign"].Certificates = newTestCA(t).client("app").Certificates
	clients["TLS1.2"].MaxVersion = tls.VersionTLS12
	o := gateway.Options{TLS: ca.server()}
	o.TLS.TrustedCAFile = ca.File
	o.TLSPolicy.AllowedCNs, o.TLSPolicy.MinVersion = []string{"app"}, "TLS1.3"
	open := startInside(t, newNode(t, gatewaytest.Options{}), o).Server
	o.Restrictions.MetricsClientCerts = true
	strict := startInside(t, newNode(t, gatewaytest.Options{}), o).Server
	metricsOf := func(s *gateway.Server) func(net.Listener) error {
		return func(l net.Listener) error { return s.ServeMetrics(l, true) }
	}
	for _, c := range []struct {
		name     string
		serve    func(net.Listener) error
		admitted []string
	}{
		// The port for metrics comes first, because its use must not affect the others.
		{"metrics", metricsOf(open), []string{"allowed", "unlisted", "anonymous", "foreign"}},
		{"metrics with certificates", metricsOf(strict), []string{"allowed"}},
		{"TLS", open.Serve, []string{"allowed"}},
		{"TLS or plain text", open.ServeBoth, []string{"allowed", "plain"}},
		{"plain text", open.ServePlain, []string{"plain"}},
	} {
		l := listen(t)
		go func() { _ = c.serve(l) }() // returns when the server stops
		for client, config := range clients {
			assert.Equal(t, slices.Contains(c.admitted, client), isServed(t, l, config, "/livez"),
				"%s: client %s", c.name, client)
		}
		assert.Equal(t, !strings.HasPrefix(c.name, "metrics"),
			isServed(t, l, clients[c.admitted[0]], "/v3/lease/leases"), "%s: the API", c.name)
	}
}

func TestUnusableCertificateDoesNotFallBackToPlainText(t *testing.T) {
	o := gatewaytest.Complete(newNode(t, gatewaytest.Options{}), gateway.Options{})
	o.TLS = newTestCA(t).server()
	o.TLS.KeyFile += ".missing"
	var fault *gateway.TLSError
	assert.ErrorAs(t, errorOf(gateway.New(o)), &fault)
}

// Without a file of authorities, the clients need a certificate that the system trusts.
func TestClientCertAuthAloneRequiresCertificates(t *testing.T) {
	ca := newTestCA(t)
	for _, required := range []bool{false, true} {
		o := gateway.Options{TLS: ca.server()}
		o.TLS.ClientCertAuth = required
		s, l := startInside(t, newNode(t, gatewaytest.Options{}), o), listen(t)
		go func() { _ = s.Serve(l) }() // returns when the server stops
		assert.Equal(t, !required, isServed(t, l, ca.client(""), "/livez"))
	}
}

// An operator may open the port for HTTP to a network that must not reach the keys.
func TestPortsServeOnlyTheirProtocols(t *testing.T) {
	ca := newTestCA(t)
	for _, config := range []*tls.Config{nil, ca.client("", "http/1.1")} {
		forGRPC, forHTTP := listen(t), listen(t)
		o := gateway.Options{}
		o.Restrictions.HTTPOnly, o.Restrictions.NoJSON = []net.Addr{forHTTP.Addr()}, true
		if config != nil {
			o.TLS = ca.server()
		}
		s := startInside(t, newNode(t, gatewaytest.Options{}), o)
		for _, l := range []net.Listener{forGRPC, forHTTP} {
			go func() { _ = s.Serve(l) }() // returns when the server stops
			port := &server{addr: l.Addr().String()}
			conn := port.dial(t)
			if config != nil {
				conn = port.dialTLS(t, config)
			}
			_, err := pb.NewKVClient(conn).Range(testContext(t), prefixOf("k"))
			assert.Equal(t, l == forGRPC, err == nil, "gRPC: %v", err)
			assert.Equal(t, l == forHTTP, isServed(t, l, config, "/livez"), "a probe")
			assert.False(t, isServed(t, l, config, "/v3/lease/leases"), "JSON")
		}
	}
}
