package admin

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"

	"zebu/internal/monitor/status/statustest"
	"zebu/internal/security/certs"
	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
)

// TestTLSMetrics checks the metrics of a link, also if its trust store has two authorities with the
// same name.
func TestTLSMetrics(t *testing.T) {
	root := certstest.Authority(t, "root")
	pair := certstest.Member(t, root, "zk1")
	dir := certstest.Dir(t, pair, root, certstest.Authority(t, "root"))
	source, err := certs.New(certs.Options{
		Link:       "quorum",
		KeyStore:   certs.Store{Location: dir},
		TrustStore: certs.Store{Location: dir},
	}, zap.NewNop())
	require.NoError(t, err)
	source.HandshakeFailed("127.0.0.1:1", io.EOF)
	report := statustest.New().Report()
	report.TLS.Add(source)
	code, _, body := ask(t, MetricsHandler(MetricsOptions{Report: report}), http.MethodGet, "/metrics", "", "")
	gauge := `tls_certificate_expiry_seconds{file="` + dir + "/"
	for text, want := range map[string]int{
		gauge + ca.TrustFile + `",link="quorum",serial="`:                2,
		gauge + ca.CertFile + `",link="quorum",serial="`:                 1,
		`subject="CN=member"} 3.1`:                                       2,
		"\ntls_certificate_lifetime_seconds{":                            3,
		"tls_expires_in_days 36":                                         1,
		`tls_handshake_failures{link="quorum",reason="closed"} 1` + "\n": 1,
		`tls_reload_failures{link="quorum"} 0` + "\n":                    1,
	} {
		if n := strings.Count(body, text); n != want {
			t.Errorf("%d times %q, want %d", n, text, want)
		}
	}
	assert.Equal(t, http.StatusOK, code, "body: %s", body)
}
