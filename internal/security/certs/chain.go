package certs

import (
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// ChainResult says whether a certificate chain leads to a trust store.
type ChainResult struct {
	Key     string // the configuration key of the trust store
	Text    string // names the certificate and its issuer, or the defect
	Trusted bool
	// OtherAuthority means that the trust store lacks the issuer. If it and Trusted are false, the
	// chain has a defect, such as an unsafe signature.
	OtherAuthority bool
}

// CheckChain verifies the chain in the key store of sender with the trust store of receiver. It
// returns false if one of them is not set or cannot be read. It ignores dates and purposes, which
// [Check] reports.
func CheckChain(sender, receiver Options) (ChainResult, bool) {
	pair, _, _ := sender.readKeys()
	t, _, _ := receiver.readTrust()
	if pair == nil || t == nil || t.pool == nil {
		return ChainResult{}, false
	}
	var chain []*x509.Certificate
	for _, der := range pair.Certificate {
		if cert, err := x509.ParseCertificate(der); err == nil {
			cert.ExtKeyUsage, cert.UnknownExtKeyUsage = nil, nil
			chain = append(chain, withoutDates(cert))
		}
	}
	r := ChainResult{Key: receiver.key("trustStore.location")}
	_, err := t.verify(chain, x509.ExtKeyUsageAny, false, time.Now())
	var refused *PeerError
	if !errors.As(err, &refused) {
		r.Trusted = true
		r.Text = fmt.Sprintf("the chain of the certificate %s, signed by %s, leads to %s",
			subject(pair.Leaf), name(pair.Leaf.RawIssuer), t.file)
		return r, true
	}
	r.Text = fmt.Sprintf("the certificate %s %s", subject(pair.Leaf), refused.Text)
	unknownAuthority := errors.As(err, new(x509.UnknownAuthorityError))
	r.OtherAuthority = unknownAuthority && findInsecureSignature(chain) == nil
	return r, true
}
