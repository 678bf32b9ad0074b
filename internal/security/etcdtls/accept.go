package etcdtls

import "crypto/x509"

// Accepts reports whether the policy allows a verified certificate chain.
func (p *Policy) Accepts(chain []*x509.Certificate) bool {
	return p.checkNames(chain) == nil && p.CheckRevocation(chain) == nil
}
