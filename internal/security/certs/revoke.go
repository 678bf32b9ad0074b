package certs

import (
	"crypto/x509"
	"strings"
	"time"

	"zebu/internal/security/revocation"
	"zebu/internal/text/terminal"
)

// checkRevocation returns an error if the settings for revocation cannot be used.
func (o *Options) checkRevocation() error {
	if o.OCSP {
		return o.errorf("ocsp", "zebu does not query OCSP responders: remove the key, and set "+
			"%s=true to use revocation lists", o.key("crl"))
	}
	if o.CRLFile == "" {
		return nil
	}
	if _, err := revocation.ReadFile(o.CRLFile); err != nil {
		return &Error{o.key("crlFile"), err}
	}
	return nil
}

// newChecker returns nil if revocation is not checked. Between servers, a check is urgent: a web
// server that hangs must not delay an election.
func (o *Options) newChecker() *revocation.Checker {
	if !o.CRL && o.CRLFile == "" {
		return nil
	}
	return &revocation.Checker{File: o.CRLFile, Urgent: strings.HasPrefix(o.Link, "quorum")}
}

// warnOfDownload logs a failed download of a list, at most once a minute.
func (s *Source) warnOfDownload(address string, err error) {
	if _, ok := s.failures.Allow(address, time.Now()); ok {
		s.warnf("cannot download the revocation list %s, the previous one stays in use until it "+
			"expires: %s", terminal.Line(address), terminal.Line(err.Error()))
	}
}

// unrevoked returns those of the verified paths of a certificate in which nothing is revoked. If
// there is none, it returns an error.
func (t *trust) unrevoked(
	paths [][]*x509.Certificate, now time.Time,
) (good [][]*x509.Certificate, err error) {
	if t.revocation == nil {
		return paths, nil
	}
	var cause *revocation.Error
	for _, path := range paths {
		e := t.revocation.Check(path, now)
		if e == nil {
			good = append(good, path)
		} else if cause == nil || e.Status == revocation.Revoked {
			cause = e
		}
	}
	if good != nil {
		return good, nil
	}
	leaf := paths[0][0]
	e := &PeerError{Cert: leaf, Reason: ReasonRevoked, Text: terminal.Line(cause.Text), Err: cause}
	if !cause.Cert.Equal(leaf) {
		e.Text = "cannot be used: its authority " + subject(cause.Cert) + " " + e.Text
	}
	if cause.Status != revocation.Revoked {
		e.Reason = ReasonNoList
	}
	if cause.Status == revocation.NoSource {
		e.Text += ". Put the list of " + name(cause.Cert.RawIssuer) + " into " + t.crlFileKey
	}
	return nil, e
}
