// Package ca makes certificate authorities and certificates, for tests, 'zebu config init',
// 'zebu ensemble --tls' and etcd's --auto-tls.
package ca

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"zebu/internal/sys/vfs"
)

// The names of the files in a directory that cert-manager mounts.
const (
	CertFile  = "tls.crt"
	KeyFile   = "tls.key"
	TrustFile = "ca.crt"
)

// Request describes a certificate.
type Request struct {
	Name       string // the common name, if Subject and RawSubject are not set
	Subject    pkix.Name
	RawSubject []byte   // the subject as DER. It takes precedence over Subject
	Hosts      []string // DNS names and IP addresses
	// Purposes is the extended key usage. The default is both client and server, and none for an
	// authority. An empty slice that is not nil leaves the extension out.
	Purposes  []x509.ExtKeyUsage
	NotBefore time.Time     // the default is one hour ago
	NotAfter  time.Time     // the default is one year from now, and ten years for an authority
	Authority bool          // the certificate may sign others
	Key       crypto.Signer // the default is a new ECDSA key
}

// Pair is a certificate with its private key.
type Pair struct {
	Cert *x509.Certificate
	Key  crypto.Signer
	// Intermediates are the certificates between Cert and the self-signed authority.
	Intermediates []*x509.Certificate
}

// SelfSigned makes a certificate that is signed with its own key, such as that of an authority.
func SelfSigned(r Request) (*Pair, error) { return issue(nil, r) }

// Issue makes a certificate that p signs.
func (p *Pair) Issue(r Request) (*Pair, error) { return issue(p, r) }

func issue(parent *Pair, r Request) (*Pair, error) {
	key := r.Key
	if key == nil {
		var err error
		if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
			return nil, fmt.Errorf("make key: %w", err)
		}
	}
	template := r.template(time.Now())
	if parent == nil {
		parent = &Pair{Cert: template, Key: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent.Cert, key.Public(), parent.Key)
	if err != nil {
		return nil, fmt.Errorf("make certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("make certificate: %w", err)
	}
	p := &Pair{Cert: cert, Key: key}
	if parent.Cert != template && string(parent.Cert.RawIssuer) != string(parent.Cert.RawSubject) {
		p.Intermediates = append([]*x509.Certificate{parent.Cert}, parent.Intermediates...)
	}
	return p, nil
}

func (r *Request) template(now time.Time) *x509.Certificate {
	t := &x509.Certificate{
		Subject:               r.Subject,
		RawSubject:            r.RawSubject,
		NotBefore:             r.NotBefore,
		NotAfter:              r.NotAfter,
		KeyUsage:              x509.KeyUsageDigitalSignature,
		ExtKeyUsage:           r.Purposes,
		BasicConstraintsValid: true,
		IsCA:                  r.Authority,
	}
	if r.Name != "" && len(r.RawSubject) == 0 && t.Subject.CommonName == "" {
		t.Subject.CommonName = r.Name
	}
	for _, host := range r.Hosts {
		if ip := net.ParseIP(host); ip != nil {
			t.IPAddresses = append(t.IPAddresses, ip)
		} else {
			t.DNSNames = append(t.DNSNames, host)
		}
	}
	years := 1
	if r.Authority {
		t.KeyUsage |= x509.KeyUsageCertSign | x509.KeyUsageCRLSign
		years = 10
	} else if r.Purposes == nil {
		t.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}
	}
	if t.NotBefore.IsZero() {
		t.NotBefore = now.Add(-time.Hour)
	}
	if t.NotAfter.IsZero() {
		t.NotAfter = now.AddDate(years, 0, 0)
	}
	return t
}

// Chain returns the certificate and the intermediate ones.
func (p *Pair) Chain() []*x509.Certificate {
	return append([]*x509.Certificate{p.Cert}, p.Intermediates...)
}

// TLS returns the pair in the form of crypto/tls.
func (p *Pair) TLS() tls.Certificate {
	c := tls.Certificate{PrivateKey: p.Key, Leaf: p.Cert}
	for _, cert := range p.Chain() {
		c.Certificate = append(c.Certificate, cert.Raw)
	}
	return c
}

// CertPEM returns the chain in PEM format.
func (p *Pair) CertPEM() []byte { return EncodeCerts(p.Chain()...) }

// KeyPEM returns the private key as PKCS#8 in PEM format.
func (p *Pair) KeyPEM() ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(p.Key)
	if err != nil {
		return nil, fmt.Errorf("encode key: %w", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

// EncodeCerts returns certificates in PEM format.
func EncodeCerts(certs ...*x509.Certificate) []byte {
	var text []byte
	for _, c := range certs {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return text
}

// Write writes the pair and the authorities that it trusts to a directory, in the files tls.crt,
// tls.key and ca.crt. Only the owner can read the key.
func (p *Pair) Write(dir string, trusted ...*Pair) error {
	key, err := p.KeyPEM()
	if err != nil {
		return err
	}
	var authorities []byte
	for _, a := range trusted {
		authorities = append(authorities, EncodeCerts(a.Cert)...)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("write certificates: %w", err)
	}
	for _, f := range []struct {
		name string
		text []byte
		mode os.FileMode
	}{{CertFile, p.CertPEM(), 0o644}, {KeyFile, key, 0o600}, {TrustFile, authorities, 0o644}} {
		err := vfs.Replace(vfs.OS, vfs.Replacement{
			Path:   filepath.Join(dir, f.name),
			Perm:   f.mode,
			NoSync: true,
			Write:  vfs.Content(f.text),
		})
		if err != nil {
			return fmt.Errorf("write certificates: %w", err)
		}
	}
	return nil
}
