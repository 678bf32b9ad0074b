package clients

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
	"zebu/test/harness/need"
	"zebu/test/harness/peers"
	"zebu/test/harness/peertest"
	"zebu/test/harness/wait"
)

// metricsServer is a zebu with a secure port and metrics for Prometheus.
type metricsServer struct {
	*tlsServer
	metrics string // URL
}

func startMetricsServer(t *testing.T, lines ...string) *metricsServer {
	t.Helper()
	port := nextPort(t)
	s := startTLSServer(t, peertest.Zebu(t), nil, append(lines,
		"metricsProvider.className=org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider",
		"metricsProvider.httpHost=127.0.0.1", fmt.Sprint("metricsProvider.httpPort=", port))...)
	return &metricsServer{s, fmt.Sprintf("http://127.0.0.1:%d/metrics", port)}
}

// awaitFailures waits until the server has counted n failed handshakes with a reason.
func (s *metricsServer) awaitFailures(t *testing.T, reason string, n int) {
	t.Helper()
	want := fmt.Sprintf(`tls_handshake_failures{link="client port",reason=%q} %d`, reason, n)
	wait.Until(t, want, func() bool {
		r, err := http.Get(s.metrics)
		if err != nil {
			return false
		}
		defer r.Body.Close()
		text, _ := io.ReadAll(r.Body)
		return strings.Contains(string(text), want+"\n")
	})
}

// expectOneLine checks that the log has one line about a client's address, and that it contains
// want.
func (s *metricsServer) expectOneLine(t *testing.T, from, want string) {
	t.Helper()
	var parts []string
	wait.Until(t, "line about "+from, func() bool {
		parts = strings.Split(s.Log(), "client port: "+from+": ")
		return len(parts) > 1 && strings.Contains(parts[1], "\n")
	})
	if line, _, _ := strings.Cut(parts[1], "\n"); len(parts) > 2 || !strings.Contains(line, want) {
		t.Errorf("%d lines about %s, want one with %q: %s", len(parts)-1, from, want, line)
	}
}

// TestTLSRejectedClients checks the log and the metrics after each kind of client that zebu
// refuses. Each client tries twice, from an address of its own.
func TestTLSRejectedClients(t *testing.T) {
	t.Parallel()
	s := startMetricsServer(t, "ssl.clientHostnameVerification=true")
	early := certstest.Issue(t, s.authority, ca.Request{Name: "a", NotBefore: time.Now().AddDate(0, 0, 2)})
	counts := map[string]int{}
	for i, tt := range []struct {
		cert         *ca.Pair
		reason, want string
	}{
		{certstest.Client(t, certstest.Authority(t, "Other"), "a"), "authority", "signed by CN=Other"},
		{certstest.Expired(t, s.authority, "a"), "expired", "expired on"},
		{early, "expired", "is valid only from"},
		{certstest.Server(t, s.authority, "127.0.0.1"), "purpose", "is not for clients"},
		{certstest.Member(t, s.authority, "127.0.0.99"), "name", "is for member, 127.0.0.99"},
		{nil, "no_certificate", "presented no certificate"},
		{nil, "plain_text", "that is port " + strings.TrimPrefix(s.Addr, "127.0.0.1:")},
	} {
		from := fmt.Sprint("127.0.0.", i+2)
		for range 2 {
			c := s.dial(t, from)
			if tt.reason != "plain_text" {
				c = tls.Client(c, s.config(tt.cert))
			}
			require.False(t, ruok(c), "%s: the client was accepted", tt.want)
			counts[tt.reason]++
		}
		s.awaitFailures(t, tt.reason, counts[tt.reason])
		s.expectOneLine(t, from, tt.want)
		if !ruok(tls.Client(s.dial(t, from), s.config(certstest.Member(t, s.authority, from)))) {
			t.Errorf("a valid certificate from %s was refused", from)
		}
	}
}

// writeOnly is a connection on which a client sends its ClientHello and then stops.
type writeOnly struct{ net.Conn }

func (writeOnly) Read([]byte) (int, error) { return 0, io.EOF }

// beginHandshakes opens n connections from 127.0.0.2 that do not finish their handshakes.
func (s *metricsServer) beginHandshakes(t *testing.T, n int) (conns []net.Conn) {
	t.Helper()
	need.Loopbacks(t)
	for range n {
		c := s.dial(t, "127.0.0.2")
		_ = tls.Client(writeOnly{c}, s.config(nil)).Handshake() // fails at its first read
		conns = append(conns, c)
	}
	return conns
}

// awaitHandshakes waits until n handshakes are under way.
func (s *metricsServer) awaitHandshakes(t *testing.T, n int) {
	t.Helper()
	want := fmt.Sprintf("zk_outstanding_tls_handshake\t%d\n", n)
	wait.Until(t, want, func() bool {
		text, _ := peers.FourLetterWord(s.Addr, "mntr")
		return strings.Contains(text, want)
	})
}

// TestUnfinishedHandshakes serves clients while twice as many handshakes as the default limit are
// unfinished.
func TestUnfinishedHandshakes(t *testing.T) {
	t.Parallel()
	const n = 1000
	need.OpenFiles(t, n)
	s := startMetricsServer(t, "nio.sessionlessCnxnTimeout=600000")
	d := steps{t, goDriver().start(t)}
	defer d.Close()
	d.expect("tls "+s.userDir(t, "alice"), "ok")
	d.connect("old", s.secure)
	conns := s.beginHandshakes(t, n)
	s.awaitHandshakes(t, n)
	d.expect("create old /a 01 31:auth: 0", "path=")
	d.connect("new", s.secure)
	d.expect("get new /a 0", "data=01 ")
	for _, c := range conns {
		c.Close()
	}
	s.awaitHandshakes(t, 0)
	s.awaitFailures(t, "closed", n)
}

func TestHandshakeTimeout(t *testing.T) {
	t.Parallel()
	s := startMetricsServer(t, "nio.sessionlessCnxnTimeout=1000")
	for _, c := range s.beginHandshakes(t, 3) {
		_, err := io.Copy(io.Discard, c)
		assert.NoError(t, err, "the server has not closed the connection")
	}
	s.expectOneLine(t, "127.0.0.2", "did not finish the TLS handshake in time")
}
