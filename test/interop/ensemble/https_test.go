package ensemble

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/go-zookeeper/zk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// httpsServer is a server that has certificates for its client port and its HTTP ports.
type httpsServer struct {
	*peers.Server
	t              *testing.T
	root           *ca.Pair
	admin, metrics string // addresses
}

func startHTTPS(t *testing.T, more ...string) *httpsServer {
	t.Helper()
	root := certstest.Authority(t, "root")
	files := certstest.Dir(t, certstest.Member(t, root, "127.0.0.1"), root)
	admin, metrics := peertest.FreePort(t), peertest.FreePort(t)
	lines := []string{
		"admin.enableServer=true", "admin.serverAddress=127.0.0.1", fmt.Sprint("admin.serverPort=", admin),
		"metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
		"metricsProvider.httpHost=127.0.0.1", fmt.Sprint("metricsProvider.httpsPort=", metrics),
		"admin.rateLimiterIntervalInMS=0", "client.portUnification=true",
	}
	for _, prefix := range []string{"ssl.", "ssl.quorum.", "metricsProvider.ssl."} {
		lines = append(lines, prefix+"keyStore.location="+files, prefix+"trustStore.location="+files)
	}
	s := peertest.StartServer(t, peertest.Zebu(t), peers.Config{Dir: t.TempDir(), Extra: append(lines, more...)})
	return &httpsServer{s, t, root, fmt.Sprint("127.0.0.1:", admin), fmt.Sprint("127.0.0.1:", metrics)}
}

// get sends a request with the certificate of user, if there is one. The code 0 means no answer.
func (s *httpsServer) get(url, user string, code int) string {
	s.t.Helper()
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(s.root.Cert)
	if user != "" {
		config.Certificates = []tls.Certificate{certstest.Client(s.t, s.root, user).TLS()}
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: config}, Timeout: time.Minute}
	defer client.CloseIdleConnections()
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, url, nil)
	require.NoError(s.t, err)
	request.Header.Set("Authorization", "x509 CN=admin") // the name must have no effect
	answer, err := client.Do(request)
	if err != nil {
		assert.Zero(s.t, code, "as %q: %v", user, err)
		return ""
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	strict := answer.Header.Get("Strict-Transport-Security") != ""
	if err != nil || answer.StatusCode != code || strict != (answer.TLS != nil) {
		s.t.Errorf("%s as %q: %s, %v, %v; want %d", url, user, answer.Status, answer.Header, err, code)
	}
	return string(body)
}

func TestOnlyHTTPS(t *testing.T) {
	t.Parallel()
	s := startHTTPS(t, "admin.forceHttps=true", "admin.portUnification=true", "admin.needClientAuth=true",
		"X509AuthenticationProvider.superUser=CN=super", "zebu.admin.superOnly=false")
	for _, target := range []string{s.admin + "/commands/ruok", s.metrics + "/metrics"} {
		s.get("http://"+target, "", 0)
		s.get("https://"+target, "", 0)
		s.get("https://"+target, "joe", http.StatusOK)
	}
	acl := []zk.ACL{{Perms: zk.PermAll, Scheme: "x509", ID: "CN=admin"}}
	_, err := peertest.Connect(t, 30*time.Second, s.Addr).SetACL("/", acl, -1)
	require.NoError(t, err)
	for user, code := range map[string]int{"joe": http.StatusForbidden, "admin": http.StatusOK, "super": http.StatusOK} {
		s.get("https://"+s.admin+"/commands/snapshot", user, code)
	}
	for _, want := range []string{
		`tls_handshake_failures{link="AdminServer",reason="plain_text"} 1`,
		`link="client port",serial=`, `link="metrics",serial=`,
	} {
		wait.Until(t, "metric "+want, func() bool {
			return strings.Contains(s.get("https://"+s.metrics+"/metrics", "joe", http.StatusOK), want)
		})
	}
}

func TestHTTPAndHTTPS(t *testing.T) {
	t.Parallel()
	s := startHTTPS(t, "admin.portUnification=true")
	for _, scheme := range []string{"http://", "https://"} {
		s.get(scheme+s.admin+"/commands/ruok", "", http.StatusOK)
		s.get(scheme+s.admin+"/commands/snapshot", "", http.StatusUnauthorized)
	}
	if n := peertest.WordField(s.Addr, "mntr", "zk_insecure_admin_count"); n != "2" {
		t.Errorf("insecure_admin_count is %q, want 2", n)
	}
}

func TestHTTPSWithoutKeyStore(t *testing.T) {
	t.Parallel()
	s := startHTTPS(t, "admin.forceHttps=true",
		"ssl.quorum.keyStore.location=/none", "metricsProvider.ssl.keyStore.location=/none")
	s.get("http://"+s.admin+"/commands/ruok", "", 0)
	s.get("http://"+s.metrics+"/metrics", "", 0)
	if n := strings.Count(s.Log(), "keyStore.location: open /none"); n != 2 {
		t.Errorf("the log names the file %d times, want 2", n)
	}
}
