package certstest

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"sync"
	"testing"

	"zebu/internal/security/certs/ca"
)

// Proxy accepts connections with TLS on a free port of 127.0.0.1 and forwards them in plain text to
// addr. It returns its address. It stops when the test ends.
func Proxy(tb testing.TB, addr string, config *tls.Config) string {
	tb.Helper()
	listener, err := tls.Listen("tcp", "127.0.0.1:0", config)
	if err != nil {
		tb.Fatal(err)
	}
	var tasks sync.WaitGroup
	tb.Cleanup(func() {
		listener.Close()
		tasks.Wait()
	})
	tasks.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			tasks.Go(func() { forward(conn.(*tls.Conn), addr) })
		}
	})
	return listener.Addr().String()
}

// forward copies both directions until one side closes its connection.
func forward(client *tls.Conn, addr string) {
	defer client.Close()
	if client.Handshake() != nil {
		return
	}
	server, err := net.Dial("tcp", addr)
	if err != nil {
		return
	}
	var back sync.WaitGroup
	back.Go(func() {
		_, _ = io.Copy(client, server) // an error means that one side has closed its connection
		client.Close()
	})
	_, _ = io.Copy(server, client)
	server.Close()
	back.Wait()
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
