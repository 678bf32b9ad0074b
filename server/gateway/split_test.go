package gateway_test

import (
	"bufio"
	"crypto/tls"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/must"
)

// Some clients connect at startup, and send their first request or TLS handshake much later.
func TestEarlyConnection(t *testing.T) {
	a := must.Get(gatewaytest.NewAuthority(t.TempDir(), "ca"))(t)
	certFile, keyFile, err := a.Issue("server", "server")
	require.NoError(t, err)
	for _, secure := range []*gateway.TLSOptions{nil, {CertFile: certFile, KeyFile: keyFile}} {
		synctest.Test(t, func(t *testing.T) {
			s := startInside(t, newNode(t, gatewaytest.Options{}), gateway.Options{TLS: secure})
			early, silent := must.Get(s.inside(t.Context()))(t), must.Get(s.inside(t.Context()))(t)
			defer early.Close()
			defer silent.Close()
			opened := time.Now()
			time.Sleep(4 * time.Minute)
			if secure != nil {
				early = tls.Client(early, &tls.Config{InsecureSkipVerify: true})
			}
			must.Get(io.WriteString(early, "GET /version HTTP/1.0\r\n\r\n"))(t)
			resp := must.Get(http.ReadResponse(bufio.NewReader(early), nil))(t)
			assert.Contains(t, must.Get(readAll(resp.Body))(t), "etcdserver")

			must.Get(io.ReadAll(silent))(t)
			assert.Equal(t, 5*time.Minute, time.Since(opened), "when a silent connection is closed")
		})
	}
}
