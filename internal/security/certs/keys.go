package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"time"
)

// keyPairs are the usable keys of a key store with their certificates, in the order of the store.
type keyPairs []*tls.Certificate

// pairs returns at least one key. The notes are about those that cannot be used.
func (c *contents) pairs(certFile, keyFile string) (pairs keyPairs, notes []string, err error) {
	var first error
	for i, k := range c.keys {
		pair, err := c.pair(k, certFile, keyFile)
		if err != nil {
			first = cmp.Or(first, err)
			label := cmp.Or(k.alias, fmt.Sprint(i+1))
			notes = append(notes, fmt.Sprintf("skipped the key %s: %v", label, err))
			continue
		}
		pairs = append(pairs, pair)
	}
	switch {
	case pairs != nil:
		return pairs, append(notes, c.skipNotes(certFile)...), nil
	case first != nil:
		return nil, nil, first
	case len(c.certs) == 0 && len(c.skipped) > 0:
		return nil, nil, fmt.Errorf("%s: %w", certFile, c.skipped[0])
	}
	return nil, nil, fmt.Errorf("there is no private key in %s", keyFile)
}

// pair returns a key with its certificate and the certificates that signed it.
func (c *contents) pair(k privateKey, certFile, keyFile string) (*tls.Certificate, error) {
	if k.err != nil {
		return nil, fmt.Errorf("%s: private key: %w", keyFile, k.err)
	}
	chain := k.chain(c.certs)
	switch {
	case chain != nil:
	case len(c.skipped) > 0:
		return nil, fmt.Errorf("%s: %w", certFile, c.skipped[0])
	case len(c.certs) == 0:
		return nil, fmt.Errorf("there is no certificate in %s", certFile)
	case certFile == keyFile:
		const text = "the private key in %s does not belong to a certificate in it"
		return nil, fmt.Errorf(text, certFile)
	default:
		return nil, fmt.Errorf("%s does not belong to %s", keyFile, certFile)
	}
	p := &tls.Certificate{PrivateKey: k.key, Leaf: chain[0]}
	for i, cert := range chain {
		if i == 0 || !isSelfSigned(cert) { // the peer has the authority
			p.Certificate = append(p.Certificate, cert.Raw)
		}
	}
	return p, nil
}

func (k *privateKey) name() string { return cmp.Or(k.alias, "it") }

// chain returns the certificate of the key and those that lead to its authority, or nil. It prefers
// the key's own certificates to the others.
func (k *privateKey) chain(others []*x509.Certificate) (chain []*x509.Certificate) {
	certs := slices.Concat(k.certs, others)
	own := slices.IndexFunc(certs, func(cert *x509.Certificate) bool {
		if k.key == nil {
			return len(k.certs) > 0
		}
		public, ok := k.key.Public().(interface{ Equal(crypto.PublicKey) bool })
		return ok && public.Equal(cert.PublicKey)
	})
	for _, i := range chainOf(own, certs) {
		chain = append(chain, certs[i])
	}
	return chain
}

// chainOf returns the indexes of the certificate own and of those that lead to its authority. Where
// Go cannot check a signature, the names decide: the peer may be able to check it.
func chainOf(own int, certs []*x509.Certificate) []int {
	if own < 0 {
		return nil
	}
	chain := []int{own}
	for last := certs[own]; !isSelfSigned(last); last = certs[chain[len(chain)-1]] {
		next := slices.IndexFunc(certs, func(cert *x509.Certificate) bool {
			if !bytes.Equal(cert.RawSubject, last.RawIssuer) {
				return false
			}
			uncheckable := signatureDefect(last) != "" || keyDefect(cert) != ""
			return uncheckable || last.CheckSignatureFrom(cert) == nil
		})
		if next < 0 || slices.Contains(chain, next) {
			break
		}
		chain = append(chain, next)
	}
	return chain
}

func isSelfSigned(cert *x509.Certificate) bool {
	return bytes.Equal(cert.RawIssuer, cert.RawSubject)
}

// parsedChain returns the certificates of a pair.
func parsedChain(pair *tls.Certificate) (chain []*x509.Certificate) {
	for _, der := range pair.Certificate {
		if cert, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, cert)
		}
	}
	return chain
}

// forServer returns the key to show to a client.
func (p keyPairs) forServer(hello *tls.ClientHelloInfo) *tls.Certificate {
	anyName := *hello
	anyName.ServerName = ""
	return p.choose(x509.ExtKeyUsageServerAuth, hello.ServerName, anyName.SupportsCertificate)
}

// forClient returns the key to show to a server, or nil if there are no keys.
func (p keyPairs) forClient(request *tls.CertificateRequestInfo) *tls.Certificate {
	return p.choose(x509.ExtKeyUsageClientAuth, "", request.SupportsCertificate)
}

// keyOrder is the order in which Java and OpenSSL ask for the kinds of keys.
var keyOrder = []x509.PublicKeyAlgorithm{x509.ECDSA, x509.Ed25519, x509.RSA}

// choose returns the best key by the criteria of Java's key manager PKIX, which ZooKeeper uses. In
// order of importance: the peer accepts the kind of key and its authority; the certificate is for
// this purpose; it is valid now; it is for the host. Then the kind of key and the order decide.
func (p keyPairs) choose(
	purpose x509.ExtKeyUsage, host string, accepts func(*tls.Certificate) error,
) *tls.Certificate {
	switch len(p) {
	case 0:
		return nil
	case 1:
		return p[0]
	}
	now := time.Now()
	rank := func(pair *tls.Certificate) (rank []int) {
		for _, good := range []bool{
			accepts(pair) == nil,
			hasUsage(pair.Leaf, purpose) && allowsSignatures(pair.Leaf),
			isCurrent(pair.Leaf, now),
			host == "" || MatchesHost(pair.Leaf, []string{host}),
		} {
			if good {
				rank = append(rank, 0)
			} else {
				rank = append(rank, 1)
			}
		}
		return append(rank, slices.Index(keyOrder, pair.Leaf.PublicKeyAlgorithm))
	}
	return slices.MinFunc(p, func(a, b *tls.Certificate) int {
		return slices.Compare(rank(a), rank(b))
	})
}

// has reports whether a certificate is that of one of the keys.
func (p keyPairs) has(cert *x509.Certificate) bool {
	return slices.ContainsFunc(p, func(pair *tls.Certificate) bool { return pair.Leaf.Equal(cert) })
}

// usual returns the keys that a peer without special wishes sees on a link: as a server, and as a
// client of a server that has the trust store t. One is nil if the role does not use it.
func (p keyPairs) usual(o *Options, t *trust) (server, client *tls.Certificate) {
	if o.Role != Client {
		host := ""
		if len(o.Hosts) > 0 {
			host = o.Hosts[0]
		}
		server = p.choose(x509.ExtKeyUsageServerAuth, host, func(*tls.Certificate) error {
			return nil
		})
	}
	if o.Role != Server {
		request := &tls.CertificateRequestInfo{
			Version: tls.VersionTLS13,
			SignatureSchemes: []tls.SignatureScheme{
				tls.ECDSAWithP256AndSHA256, tls.ECDSAWithP384AndSHA384, tls.ECDSAWithP521AndSHA512,
				tls.Ed25519, tls.PSSWithSHA256,
			},
		}
		for _, cert := range t.certs {
			request.AcceptableCAs = append(request.AcceptableCAs, cert.RawSubject)
		}
		client = p.forClient(request)
	}
	return server, client
}
