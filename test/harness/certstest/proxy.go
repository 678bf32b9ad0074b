package certstest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"testing"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/tcpproxy"
)

// Proxy accepts connections with TLS on a free port of 127.0.0.1 and forwards them in plain text to
// addr. It returns its address. It stops when the test ends.
func Proxy(tb testing.TB, addr string, config *tls.Config) string {
	tb.Helper()
	return tcpproxy.Start(tb, func(ctx context.Context, plain net.Conn) {
		client := tls.Server(plain, config)
		defer client.Close()
		if client.Handshake() == nil {
			_ = tcpproxy.Forward(ctx, client, addr) // the client sees the end of its connection
		}
	}).Addr()
}

// ServerConfig returns the configuration of a server that requires certificates of authority.
func ServerConfig(tb testing.TB, authority, server *ca.Pair) *tls.Config {
	tb.Helper()
	pool := x509.NewCertPool()
	pool.AddCert(authority.Cert)
	return &tls.Config{
		Certificates: []tls.Certificate{server.TLS()},
		MinVersion:   tls.VersionTLS12,
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    pool,
	}
}
