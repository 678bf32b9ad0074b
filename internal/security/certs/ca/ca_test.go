package ca_test

import (
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"zebu/internal/security/certs/ca"
)

func TestIssue(t *testing.T) {
	root, err := ca.SelfSigned(ca.Request{Name: "root", Authority: true})
	require.NoError(t, err)
	middle, err := root.Issue(ca.Request{Name: "middle", Authority: true})
	require.NoError(t, err)
	leaf, err := middle.Issue(ca.Request{Name: "leaf", Hosts: []string{"zk1", "127.0.0.1"}})
	require.NoError(t, err)
	dir := t.TempDir()
	require.NoError(t, leaf.Write(dir, root))
	certFile, keyFile := filepath.Join(dir, ca.CertFile), filepath.Join(dir, ca.KeyFile)
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	require.NoError(t, err)
	if len(pair.Certificate) != 2 {
		t.Fatalf("%s has %d certificates, want 2", ca.CertFile, len(pair.Certificate))
	}
	roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
	roots.AddCert(root.Cert)
	intermediates.AddCert(leaf.Intermediates[0])
	for _, host := range []string{"zk1", "127.0.0.1"} {
		options := x509.VerifyOptions{Roots: roots, Intermediates: intermediates, DNSName: host}
		_, err := pair.Leaf.Verify(options)
		assert.NoError(t, err, host)
	}
}
