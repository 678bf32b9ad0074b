package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"zebu/internal/security/certs/ca"
	"zebu/test/harness/certstest"
	"zebu/test/harness/wait"
)

// newSource returns a source and its log.
func newSource(t *testing.T, o Options) (*Source, *observer.ObservedLogs) {
	t.Helper()
	core, logs := observer.New(zap.DebugLevel)
	s, err := New(o, zap.New(core))
	require.NoError(t, err)
	return s, logs
}

// handshake connects a client to a server over loopback. It returns the certificate that the client
// saw, and the errors of both sides.
func handshake(
	t *testing.T, server, client *tls.Config,
) (seen *x509.Certificate, serverErr, clientErr error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	done := make(chan error, 1)
	go func() {
		c, err := l.Accept()
		if err != nil {
			done <- err
			return
		}
		defer c.Close()
		secure := tls.Server(c, server)
		if err := secure.HandshakeContext(t.Context()); err != nil {
			done <- err
			return
		}
		_, err = secure.Write([]byte("x"))
		done <- err
	}()
	c, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	defer c.Close()
	secure := tls.Client(c, client)
	clientErr = secure.HandshakeContext(t.Context())
	if clientErr == nil {
		seen = secure.ConnectionState().PeerCertificates[0]
		_, clientErr = secure.Read(make([]byte, 1)) // returns the server's refusal with TLS 1.3
	}
	return seen, <-done, clientErr
}

func dirOptions(link, dir string) Options {
	store := Store{Location: dir}
	return Options{Link: link, KeyPrefix: "ssl.", KeyStore: store, TrustStore: store}
}

// TestHandshake connects sources that read directories as cert-manager makes them.
func TestHandshake(t *testing.T) {
	root := certstest.Authority(t, "root")
	middle := certstest.Issue(t, root, ca.Request{Name: "middle", Authority: true})
	serverDir := certstest.Dir(t, certstest.Server(t, middle, "zk1", "127.0.0.1"), root)
	clientDir := certstest.Dir(t, certstest.Client(t, middle, "app"), root)
	server, _ := newSource(t, dirOptions("client port", serverDir))
	client, _ := newSource(t, dirOptions("client", clientDir))
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		config := client.ClientConfig("127.0.0.1", "unknown")
		config.MaxVersion = version
		_, serverErr, clientErr := handshake(t, server.ServerConfig(), config)
		assert.NoError(t, serverErr, tls.VersionName(version))
		assert.NoError(t, clientErr, tls.VersionName(version))
	}
}

// TestReload replaces certificates as Kubernetes does: a symbolic link leads to another directory.
func TestReload(t *testing.T) {
	root := certstest.Authority(t, "root")
	first, second := certstest.Member(t, root, "zk1"), certstest.Member(t, root, "zk1")
	mount := t.TempDir()
	for _, name := range []string{ca.CertFile, ca.KeyFile, ca.TrustFile} {
		target := filepath.Join("..data", name)
		require.NoError(t, os.Symlink(target, filepath.Join(mount, name)))
	}
	swap := func(dir string) {
		t.Helper()
		next := filepath.Join(mount, "..data_tmp")
		require.NoError(t, os.Symlink(dir, next))
		require.NoError(t, os.Rename(next, filepath.Join(mount, "..data")))
	}
	swap(certstest.Dir(t, first, root))
	s, logs := newSource(t, dirOptions("quorum", mount))
	expect := func(want *ca.Pair) {
		t.Helper()
		seen, serverErr, clientErr := handshake(t, s.ServerConfig(), s.ClientConfig("zk1"))
		if serverErr != nil || clientErr != nil || !seen.Equal(want.Cert) {
			t.Fatalf("server: %v, client: %v, certificate: %v; want that of %s",
				serverErr, clientErr, seen, want.Cert.Subject)
		}
	}
	expect(first)
	mixed := certstest.Dir(t, second, root)
	key, err := first.KeyPEM()
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(mixed, ca.KeyFile), key, 0o600))
	swap(mixed)
	expect(first)
	assert.EqualValues(t, 1, s.Counters().ReloadFailures, "failures to reload")
	want := "quorum: cannot use the changed certificates, the previous ones stay in use: " +
		"ssl.keyStore.location: " + filepath.Join(mount, ca.KeyFile) +
		" does not belong to " + filepath.Join(mount, ca.CertFile)
	if logs.FilterMessage(want).Len() != 1 {
		t.Errorf("log: %v, want %s", logs.All(), want)
	}
	swap(certstest.Dir(t, second, root))
	expect(second)
}

// TestReloadInPlace overwrites files immediately after they were read. Their time and size may then
// stay the same.
func TestReloadInPlace(t *testing.T) {
	root := certstest.Authority(t, "root")
	dir := certstest.Dir(t, certstest.Member(t, root, "zk1"), root)
	s, _ := newSource(t, dirOptions("quorum", dir))
	for range 20 {
		next := certstest.Member(t, root, "zk1")
		require.NoError(t, next.Write(dir, root))
		wait.Until(t, "the source to use the new certificate", func() bool {
			c, _, _ := s.current()
			return c.Certificates[0].Leaf.Equal(next.Cert)
		})
	}
}

// TestClientNames compares the certificates of clients with their addresses.
func TestClientNames(t *testing.T) {
	root := certstest.Authority(t, "root")
	o := dirOptions("client port", certstest.Dir(t, certstest.Server(t, root, "zk1"), root))
	o.ClientNames = true
	o.Lookup = func(_ context.Context, host string) ([]netip.Addr, error) {
		list := []netip.Addr{netip.MustParseAddr("10.9.9.9")}
		if host == "here" {
			list = append(list, netip.MustParseAddr("127.0.0.1"))
		}
		return list, nil
	}
	server, _ := newSource(t, o)
	for _, c := range []struct {
		host string
		ok   bool
	}{
		{"127.0.0.1", true}, {"here", true}, {"elsewhere", false}, {"10.9.9.9", false}, {"*", false},
	} {
		pair := certstest.Issue(t, root, ca.Request{Name: "app", Hosts: []string{c.host}})
		client, _ := newSource(t, dirOptions("client", certstest.Dir(t, pair, root)))
		_, err, _ := handshake(t, server.ServerConfig(), client.ClientConfig("zk1"))
		if (err == nil) != c.ok {
			t.Errorf("%s: %v, want accepted: %t", c.host, err, c.ok)
		}
	}
}
