// Package revocation reads certificate revocation lists, for all ports.
//
// [ReadFile] returns the lists in a file. A [Checker] applies Java's rules to a chain of
// certificates: each needs a current list of its issuer, from a file or from an address in the
// certificate.
//
// A new connection waits until a download has run for 3 seconds (0.5 between servers, or after a
// failed download), then falls back to the previous CRL. Without one, the server tries the
// certificate's next URL, preferring those that have delivered a current CRL before. If none
// remains, the connection waits up to 15 seconds.
package revocation

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"zebu/internal/security/pemfile"
)

// maxSize is the size of the largest file or download.
const maxSize = 64 << 20

// clockSkew is how long a list counts before and after its dates, as in Java.
const clockSkew = 15 * time.Minute

// List is a revocation list.
type List struct {
	crl     *x509.RevocationList // without its entries
	serials map[string]bool
	// signers has the result of checkSignature for each certificate. Large lists make it slow.
	signers sync.Map
}

// Has reports whether the list contains the serial number of a certificate. It does not compare
// the issuers.
func (l *List) Has(cert *x509.Certificate) bool { return l.serials[cert.SerialNumber.Text(16)] }

func readAll(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxSize+1))
	if len(data) > maxSize {
		return nil, fmt.Errorf("it is larger than %d MiB", maxSize>>20)
	}
	return data, err
}

func parse(data []byte) (lists []*List, err error) {
	blocks := []pemfile.Block{{Bytes: data}}
	if !pemfile.IsDER(data) {
		blocks, err = pemfile.Decode(data)
		if err != nil {
			return nil, fmt.Errorf("expected a revocation list in DER or PEM: %w", err)
		}
	}
	for _, block := range blocks {
		if block.Type == "CERTIFICATE" {
			continue
		}
		if block.Err != nil {
			return nil, fmt.Errorf("list %d: %w", len(lists)+1, block.Err)
		}
		crl, err := parseDER(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("list %d: %w", len(lists)+1, err)
		}
		l := &List{crl: crl, serials: map[string]bool{}}
		for _, entry := range crl.RevokedCertificateEntries {
			l.serials[entry.SerialNumber.Text(16)] = true
		}
		crl.RevokedCertificateEntries, crl.RevokedCertificates = nil, nil //nolint:staticcheck
		lists = append(lists, l)
	}
	if lists == nil {
		return nil, errors.New("expected a revocation list in DER or PEM")
	}
	return lists, nil
}

// parseDER also reads version 1, which OpenSSL writes if a list has no extensions. Go refuses it.
// It differs from version 2 only by the missing number.
func parseDER(der []byte) (*x509.RevocationList, error) {
	var signed struct{ Content, Algorithm, Signature asn1.RawValue }
	_, err := asn1.Unmarshal(der, &signed)
	if err != nil || bytes.HasPrefix(signed.Content.Bytes, []byte{asn1.TagInteger}) {
		return x509.ParseRevocationList(der)
	}
	original := signed.Content.FullBytes
	signed.Content.Bytes = slices.Concat([]byte{asn1.TagInteger, 1, 1}, signed.Content.Bytes)
	signed.Content.FullBytes = nil
	der, err = asn1.Marshal(signed)
	if err != nil {
		return nil, err
	}
	crl, err := x509.ParseRevocationList(der)
	if err == nil {
		crl.RawTBSRevocationList = original // the signature is for these bytes
	}
	return crl, err
}

var errNoList = errors.New("it has no valid list")

// signedBy returns the lists that an authority has signed, or errNoList if there is none.
func signedBy(issuer *x509.Certificate, lists []*List) (signed []*List, err error) {
	err = fmt.Errorf("%w of %q", errNoList, issuer.Subject)
	for _, l := range lists {
		if l.crl.Issuer.String() != issuer.Subject.String() {
			continue
		}
		if cause := l.checkSignature(issuer); cause != nil {
			err = fmt.Errorf("%w of %q: %w", errNoList, issuer.Subject, cause)
			continue
		}
		signed = append(signed, l)
	}
	if signed == nil {
		return nil, err
	}
	return signed, nil
}

func (l *List) checkSignature(issuer *x509.Certificate) error {
	check := sync.OnceValue(func() error { return l.crl.CheckSignatureFrom(issuer) })
	first, _ := l.signers.LoadOrStore(string(issuer.Raw), check)
	return first.(func() error)()
}

// checkDates returns an error if the list is not current.
func (l *List) checkDates(now time.Time) error {
	switch from, until := l.crl.ThisUpdate, l.crl.NextUpdate; {
	case until.IsZero():
		return errors.New("the list has no date for its next update")
	case now.Before(from.Add(-clockSkew)):
		return fmt.Errorf("the list is valid only from %s", from.UTC().Format(time.RFC3339))
	case now.After(until.Add(clockSkew)):
		return fmt.Errorf("the list expired on %s", until.UTC().Format(time.RFC3339))
	}
	return nil
}

// scope is the extension that limits a list to some certificates (RFC 5280, 5.2.5).
type scope struct {
	Point struct {
		Names    []asn1.RawValue `asn1:"optional,tag:0"`
		Relative asn1.RawValue   `asn1:"optional,tag:1"`
	} `asn1:"optional,tag:0"`
	OnlyUsers       bool           `asn1:"optional,tag:1"`
	OnlyAuthorities bool           `asn1:"optional,tag:2"`
	OnlyReasons     asn1.BitString `asn1:"optional,tag:3"`
	Indirect        bool           `asn1:"optional,tag:4"`
	OnlyAttributes  bool           `asn1:"optional,tag:5"`
}

// The extensions that say which certificates a list is for.
const (
	oidDelta = "2.5.29.27"
	oidScope = "2.5.29.28"
)

// checkScope returns an error unless the list would contain the certificate if it were revoked.
func (l *List) checkScope(cert *x509.Certificate) error {
	for _, e := range l.crl.Extensions {
		var s scope
		switch id := e.Id.String(); {
		case id == oidDelta:
			return errors.New("the list is a delta CRL")
		case id == oidScope:
			if _, err := asn1.Unmarshal(e.Value, &s); err != nil || !s.includes(cert) {
				return errors.New("the list is only for other certificates, or for some reasons")
			}
		case e.Critical:
			return fmt.Errorf("the list has the unknown critical extension %s", id)
		}
	}
	return nil
}

func (s *scope) includes(cert *x509.Certificate) bool {
	otherKind := (s.OnlyUsers && cert.IsCA) || (s.OnlyAuthorities && !cert.IsCA)
	if otherKind || s.OnlyAttributes || s.OnlyReasons.BitLength > 0 {
		return false
	}
	if s.Point.Relative.FullBytes != nil {
		return false // it names an entry of a directory, and only URLs are compared
	}
	return s.Point.Names == nil || slices.ContainsFunc(s.Point.Names, func(n asn1.RawValue) bool {
		return slices.Contains(cert.CRLDistributionPoints, string(n.Bytes))
	})
}
