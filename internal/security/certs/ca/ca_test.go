package ca_test

import (
	"crypto/tls"
	"crypto/x509"
	"path/filepath"
	"testing"

	"zebu/internal/security/certs/ca"
)

func TestIssue(t *testing.T) {
	root, err := ca.SelfSigned(ca.Request{Name: "root", Authority: true})
	if err != nil {
		t.Fatal(err)
	}
	middle, err := root.Issue(ca.Request{Name: "middle", Authority: true})
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := middle.Issue(ca.Request{Name: "leaf", Hosts: []string{"zk1", "127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := leaf.Write(dir, root); err != nil {
		t.Fatal(err)
	}
	certFile, keyFile := filepath.Join(dir, ca.CertFile), filepath.Join(dir, ca.KeyFile)
	pair, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		t.Fatal(err)
	}
	if len(pair.Certificate) != 2 {
		t.Fatalf("%s has %d certificates, want 2", ca.CertFile, len(pair.Certificate))
	}
	roots, intermediates := x509.NewCertPool(), x509.NewCertPool()
	roots.AddCert(root.Cert)
	intermediates.AddCert(leaf.Intermediates[0])
	for _, host := range []string{"zk1", "127.0.0.1"} {
		options := x509.VerifyOptions{Roots: roots, Intermediates: intermediates, DNSName: host}
		if _, err := pair.Leaf.Verify(options); err != nil {
			t.Errorf("%s: %v", host, err)
		}
	}
}
