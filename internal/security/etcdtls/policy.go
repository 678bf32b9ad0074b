// Package etcdtls adds the restrictions of etcd's TLS flags to the configurations of package certs.
package etcdtls

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/etcd/client/pkg/v3/tlsutil"

	"zebu/internal/security/revocation"
)

// Protocol restricts the versions and cipher suites of TLS.
type Protocol struct {
	MinVersion, MaxVersion string   // "TLS1.2", "TLS1.3" or empty
	CipherSuites           []string // IANA names; they apply to TLS 1.2
}

// Policy restricts connections. The zero value allows all.
type Policy struct {
	Protocol
	// CRLFile has revocation lists, in DER or PEM. Changes apply to new handshakes. While it cannot
	// be read, all certificates are refused.
	CRLFile string
	// The certificate of the other side must fit one name of each list that is not empty.
	AllowedCNs, AllowedHosts []string
}

// HasAllowedNames reports whether only certificates with certain names are accepted.
func (p *Policy) HasAllowedNames() bool { return len(p.AllowedCNs)+len(p.AllowedHosts) > 0 }

// Restrict returns a copy of c with the versions and cipher suites of p.
func (p *Protocol) Restrict(c *tls.Config) (*tls.Config, error) {
	least, errMin := tlsutil.GetTLSVersion(p.MinVersion)
	most, errMax := tlsutil.GetTLSVersion(p.MaxVersion)
	suites, errSuites := tlsutil.GetCipherSuites(p.CipherSuites)
	if err := errors.Join(errMin, errMax, errSuites); err != nil {
		return nil, err
	}
	c = c.Clone()
	c.MinVersion, c.MaxVersion = max(least, tls.VersionTLS12), most
	if len(suites) > 0 {
		c.CipherSuites = suites
	}
	return c, nil
}

// Apply returns a copy of c that enforces the whole policy, after the checks of c.
func (p *Policy) Apply(c *tls.Config) (*tls.Config, error) {
	c, err := p.Restrict(c)
	if err == nil {
		AddCheck(c, p.checkNames)
		AddCheck(c, p.CheckRevocation)
	}
	return c, err
}

// AddCheck makes c also check the certificates of the other side with a function.
func AddCheck(c *tls.Config, check func(chain []*x509.Certificate) error) {
	earlier := c.VerifyConnection
	c.VerifyConnection = func(state tls.ConnectionState) error {
		if earlier != nil {
			if err := earlier(state); err != nil {
				return err
			}
		}
		return check(state.PeerCertificates)
	}
}

func (p *Policy) checkNames(chain []*x509.Certificate) error {
	if !p.HasAllowedNames() {
		return nil
	}
	if len(chain) == 0 {
		return errors.New("there is no certificate, and only some names are allowed")
	}
	const failed = "client certificate authentication failed" // etcd's words
	name := chain[0].Subject.CommonName
	if len(p.AllowedCNs) > 0 && !slices.Contains(p.AllowedCNs, name) {
		return fmt.Errorf("%s: the common name %q is not in %q", failed, name, p.AllowedCNs)
	}
	if len(p.AllowedHosts) > 0 && !MatchesAny(chain[0], p.AllowedHosts) {
		return fmt.Errorf("%s: %q matches none of the hosts %q", failed, name, p.AllowedHosts)
	}
	return nil
}

// MatchesAny reports whether a certificate is valid for one of the hosts.
func MatchesAny(cert *x509.Certificate, hosts []string) bool {
	return slices.ContainsFunc(hosts, func(host string) bool {
		return cert.VerifyHostname(host) == nil
	})
}

// CheckRevocation returns an error if a certificate is revoked or CRLFile cannot be read. Like
// etcd, it compares only serial numbers.
func (p *Policy) CheckRevocation(chain []*x509.Certificate) error {
	if p.CRLFile == "" {
		return nil
	}
	lists, err := revocation.ReadFile(p.CRLFile)
	if err != nil {
		return fmt.Errorf("read the revocation list %s: %w", p.CRLFile, err)
	}
	for _, list := range lists {
		for _, cert := range chain {
			if list.Has(cert) {
				return fmt.Errorf("the certificate %q is revoked in %s", cert.Subject, p.CRLFile)
			}
		}
	}
	return nil
}
