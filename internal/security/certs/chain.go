package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	"zebu/internal/security/revocation"
)

// ChainResult says whether a certificate chain leads to a trust store.
type ChainResult struct {
	Key     string // the configuration key of the trust store
	Text    string // names the certificate and its issuer, or the defect
	Trusted bool
	// OtherAuthority means that the trust store lacks the issuer. If it and Trusted are false, the
	// chain has a defect, such as an unsafe signature.
	OtherAuthority bool
	// NoList means that a revocation list is not available at present. Text says why. The chain
	// is trusted otherwise.
	NoList bool
	// NoSource means that nothing says where the revocation list of a certificate is.
	NoSource bool
}

// CheckChain verifies the chains that sender shows with the trust store and the revocation lists of
// receiver. It returns false if one of the stores is not set or cannot be read. It ignores dates
// and the extended key usage, which [Check] reports.
func CheckChain(sender, receiver Options) (ChainResult, bool) {
	pairs, _, _ := sender.readKeys()
	t, _, _ := receiver.readTrust()
	if pairs == nil || t == nil || t.pool == nil {
		return ChainResult{}, false
	}
	seesNoPeer := receiver.Role == Server && receiver.ClientAuth == None
	if !seesNoPeer && receiver.checkRevocation() == nil { // Check reports the error
		t.revocation = receiver.newChecker()
	}
	var r ChainResult
	server, client := pairs.usual(&sender, t)
	if server != nil {
		r = t.checkPair(server, x509.ExtKeyUsageServerAuth)
	}
	isAsked := client != nil && receiver.ClientAuth != None
	if server == nil || (r.Trusted && !r.NoList && isAsked) {
		r = t.checkPair(client, x509.ExtKeyUsageClientAuth)
	}
	r.Key = receiver.key("trustStore.location")
	return r, true
}

func (t *trust) checkPair(pair *tls.Certificate, purpose x509.ExtKeyUsage) (r ChainResult) {
	var chain []*x509.Certificate
	for _, cert := range parsedChain(pair) {
		cert.ExtKeyUsage, cert.UnknownExtKeyUsage = nil, nil
		chain = append(chain, withoutDates(cert))
	}
	_, err := t.verify(chain, purpose, false, time.Now())
	var refused *PeerError
	if !errors.As(err, &refused) {
		r.Trusted = true
		r.Text = fmt.Sprintf("the chain of the certificate %s, signed by %s, leads to %s",
			subject(pair.Leaf), name(pair.Leaf.RawIssuer), t.file)
		return r
	}
	r.Text = fmt.Sprintf("the certificate %s %s", subject(pair.Leaf), refused.Text)
	unknownAuthority := errors.As(err, new(x509.UnknownAuthorityError))
	r.OtherAuthority = unknownAuthority && t.findDefect(chain) == ""
	var list *revocation.Error
	if errors.As(err, &list) {
		r.NoList = list.Status == revocation.Unavailable
		r.NoSource = list.Status == revocation.NoSource
	}
	r.Trusted = r.NoList
	return r
}
