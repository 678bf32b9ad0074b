package treecopy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/server/gateway"
	"zebu/server/gateway/gatewaytest"
	"zebu/test/harness/freeport"
)

// TestNewCertificate replaces a client's certificate while a copy runs. The next connection must
// use the new one.
func TestNewCertificate(t *testing.T) {
	dir := t.TempDir()
	authority, err := gatewaytest.NewAuthority(dir, "ca")
	require.NoError(t, err)
	other, err := gatewaytest.NewAuthority(dir, "other")
	require.NoError(t, err)
	o := &gateway.TLSOptions{TrustedCAFile: authority.File}
	o.CertFile, o.KeyFile, err = authority.Issue("server", "server")
	require.NoError(t, err)
	_, _, addr := gatewaytest.Serve(t, gatewaytest.Options{}, gateway.Options{TLS: o})
	clientTLS := &TLS{CACert: authority.File}
	clientTLS.Cert, clientTLS.Key, err = authority.Issue("client", "client")
	require.NoError(t, err)
	dialer, err := clientTLS.load()
	require.NoError(t, err)
	c := dialer.StandardConfig()
	reached, err := probe(t.Context(), []string{addr}, c)
	assert.True(t, reached)
	assert.NoError(t, err)
	_, _, err = other.Issue("client", "client")
	require.NoError(t, err)
	reached, err = probe(t.Context(), []string{addr}, c)
	assert.True(t, reached)
	assert.ErrorIs(t, err, ErrRefused)
}

// TestProbe checks the errors for servers that are not etcd.
func TestProbe(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	serve := func(reply string) string {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.Cleanup(func() { l.Close() })
		go func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				if _, err = io.ReadFull(conn, make([]byte, len(http2Preface))); err == nil && reply == "" {
					cancel()
				} else if err == nil {
					_, _ = io.WriteString(conn, reply) // the client may have chosen another server
				}
				_, _ = io.Copy(io.Discard, conn)
				conn.Close()
			}
		}()
		return l.Addr().String()
	}
	port, err := freeport.Next()
	require.NoError(t, err)
	closed := fmt.Sprint("127.0.0.1:", port)
	http1, http2 := serve("HTTP/1.1 400 Bad Request\r\n"), serve("\x00\x00\x00\x04\x00\x00\x00\x00\x00")
	for _, c := range []struct {
		ctx     context.Context
		servers []string
		reached bool
		want    string
	}{
		{t.Context(), []string{http1}, true, "not an etcd server"},
		{t.Context(), []string{closed}, false, "refused"},
		{t.Context(), []string{closed, http1}, true, "not an etcd server"},
		{t.Context(), []string{closed, http1, http2}, true, ""},
		{ctx, []string{serve("")}, true, "check that this is an etcd server"},
	} {
		reached, err := probe(c.ctx, c.servers, nil)
		var connectErr *ConnectError
		if reached != c.reached || errors.As(err, &connectErr) != (c.want != "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%v: reached %v, %v; want %v, %s", c.servers, reached, err, c.reached, c.want)
		}
	}
}
