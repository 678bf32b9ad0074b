// Package certstest makes certificates for tests. Each function fails the test if it cannot.
package certstest

import (
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"

	"zebu/internal/security/certs/ca"
)

// Authority makes a certificate authority.
func Authority(tb testing.TB, name string) *ca.Pair {
	tb.Helper()
	p, err := ca.SelfSigned(ca.Request{Name: name, Authority: true})
	if err != nil {
		tb.Fatal(err)
	}
	return p
}

// Issue makes a certificate that authority signs. If authority is nil, it is self-signed.
func Issue(tb testing.TB, authority *ca.Pair, r ca.Request) *ca.Pair {
	tb.Helper()
	issue := ca.SelfSigned
	if authority != nil {
		issue = authority.Issue
	}
	p, err := issue(r)
	if err != nil {
		tb.Fatal(err)
	}
	return p
}

// Server makes a certificate for servers with these DNS names and IP addresses. The first is also
// the common name.
func Server(tb testing.TB, authority *ca.Pair, hosts ...string) *ca.Pair {
	tb.Helper()
	r := ca.Request{Hosts: hosts, Purposes: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	if len(hosts) > 0 {
		r.Name = hosts[0]
	}
	return Issue(tb, authority, r)
}

// Member makes a certificate for a server of an ensemble, which is also a client of the others.
func Member(tb testing.TB, authority *ca.Pair, hosts ...string) *ca.Pair {
	tb.Helper()
	return Issue(tb, authority, ca.Request{Name: "member", Hosts: hosts})
}

// Client makes a certificate for clients with this common name.
func Client(tb testing.TB, authority *ca.Pair, name string) *ca.Pair {
	tb.Helper()
	r := ca.Request{Name: name, Purposes: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	return Issue(tb, authority, r)
}

// Expired makes a certificate for clients and servers that expired yesterday.
func Expired(tb testing.TB, authority *ca.Pair, name string, hosts ...string) *ca.Pair {
	tb.Helper()
	now := time.Now()
	return Issue(tb, authority, ca.Request{
		Name:      name,
		Hosts:     hosts,
		NotBefore: now.AddDate(0, 0, -90),
		NotAfter:  now.AddDate(0, 0, -1),
	})
}

// Dir writes a pair and the authorities that it trusts to a new directory, as cert-manager does:
// the files are tls.crt, tls.key and ca.crt.
func Dir(tb testing.TB, p *ca.Pair, trusted ...*ca.Pair) string {
	tb.Helper()
	dir := tb.TempDir()
	if err := p.Write(dir, trusted...); err != nil {
		tb.Fatal(err)
	}
	return dir
}

// Combined writes the certificate and the key of a pair to one PEM file, which ZooKeeper reads too.
// It returns the name of the file.
func Combined(tb testing.TB, p *ca.Pair) string {
	tb.Helper()
	key, err := p.KeyPEM()
	if err != nil {
		tb.Fatal(err)
	}
	name := filepath.Join(tb.TempDir(), "combined.pem")
	if err := os.WriteFile(name, append(p.CertPEM(), key...), 0o600); err != nil {
		tb.Fatal(err)
	}
	return name
}

// Changed makes a certificate for clients and servers, after a function has changed its fields.
func Changed(tb testing.TB, authority *ca.Pair, change func(*x509.Certificate)) *ca.Pair {
	tb.Helper()
	p := Member(tb, authority)
	p.Cert.RawSubject = nil
	change(p.Cert)
	der, err := x509.CreateCertificate(rand.Reader, p.Cert, authority.Cert, p.Key.Public(),
		authority.Key)
	if err == nil {
		p.Cert, err = x509.ParseCertificate(der)
	}
	if err != nil {
		tb.Fatal(err)
	}
	return p
}

// List makes a revocation list in DER. Its dates, unless template has them, are now and in a day.
func List(
	tb testing.TB, authority *ca.Pair, template x509.RevocationList, revoked ...*ca.Pair,
) []byte {
	tb.Helper()
	template.Number = big.NewInt(1)
	if template.ThisUpdate.IsZero() {
		template.ThisUpdate = time.Now()
	}
	if template.NextUpdate.IsZero() {
		template.NextUpdate = time.Now().AddDate(0, 0, 1)
	}
	for _, p := range revoked {
		entry := x509.RevocationListEntry{
			SerialNumber:   p.Cert.SerialNumber,
			RevocationTime: template.ThisUpdate,
		}
		template.RevokedCertificateEntries = append(template.RevokedCertificateEntries, entry)
	}
	der, err := x509.CreateRevocationList(rand.Reader, &template, authority.Cert, authority.Key)
	if err != nil {
		tb.Fatal(err)
	}
	return der
}

// ListFile writes a current revocation list to a new file, and returns its name.
func ListFile(tb testing.TB, authority *ca.Pair, revoked ...*ca.Pair) string {
	tb.Helper()
	name := filepath.Join(tb.TempDir(), "list.crl")
	der := List(tb, authority, x509.RevocationList{}, revoked...)
	if err := os.WriteFile(name, der, 0o600); err != nil {
		tb.Fatal(err)
	}
	return name
}
