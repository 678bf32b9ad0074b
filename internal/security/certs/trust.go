package certs

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"zebu/internal/security/revocation"
)

// trust is the content of a trust store.
type trust struct {
	file  string // for messages
	certs []*x509.Certificate
	// pool contains copies of certs that never expire, because [x509.Certificate.Verify] would
	// refuse authorities that have expired. It is nil if the authorities of the system are trusted.
	pool *x509.CertPool
	// originals are the certificates by their DER encoding.
	originals map[string]*x509.Certificate
	// missing says why no peer is trusted. It is empty if there is a trust store.
	missing string
	// revocation is nil if it is not checked. crlFileKey is for messages.
	revocation *revocation.Checker
	crlFileKey string
}

// readTrust reads the trust store.
func (o *Options) readTrust() (*trust, []string, error) {
	store := &o.TrustStore
	if store.Location == "" {
		t := &trust{file: "the system trust store", crlFileKey: o.key("crlFile")}
		if !o.SystemTrust {
			t.missing = o.key("trustStore.location") + " is not set"
		}
		return t, nil, nil
	}
	c, file, _, err := o.readStore("trustStore", store, true)
	if err != nil {
		return nil, nil, err
	}
	certs, notes := slices.Concat(c.trusted, c.unmarked), c.skipNotes(file)
	if c.openSSL != nil {
		notes = append(notes, fmt.Sprintf("%s: it has certificates with OpenSSL's label TRUSTED "+
			"CERTIFICATE: %s. zebu trusts them for clients and servers", file, subjects(c.openSSL)))
	}
	switch {
	case len(c.unmarked) > 0:
		notes = append(notes, fmt.Sprintf("%s: it has certificates without Java's trust "+
			"attribute, which ZooKeeper ignores: %s. zebu trusts them",
			file, subjects(c.unmarked)))
	case len(certs) > 0:
	case len(c.skipped) > 0:
		return nil, nil, o.errorf("trustStore.location", "%s: %w", file, c.skipped[0])
	case len(c.certs) > 0:
		certs = c.certs
		notes = append(notes, fmt.Sprintf("%s: none of its certificates is marked as trusted, so "+
			"ZooKeeper trusts none: %s. zebu trusts them", file, subjects(certs)))
	default:
		err := o.errorf("trustStore.location", "there is no trusted certificate in %s", file)
		return nil, nil, err
	}
	t := newTrust(file, certs)
	t.crlFileKey = o.key("crlFile")
	return t, notes, nil
}

func newTrust(file string, certs []*x509.Certificate) *trust {
	t := &trust{file: file, certs: certs, pool: x509.NewCertPool()}
	t.originals = map[string]*x509.Certificate{}
	for _, cert := range certs {
		t.pool.AddCert(withoutDates(cert))
		t.originals[string(cert.Raw)] = cert
	}
	return t
}

// withoutDates returns a copy of a certificate that is valid at all times.
func withoutDates(cert *x509.Certificate) *x509.Certificate {
	c := *cert
	c.NotBefore, c.NotAfter = time.Time{}, time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)
	return &c
}

// verify checks the certificate of a peer and returns nil if it is trusted for this purpose. It
// logs a warning if something has expired and Java accepts it nevertheless.
func (s *Source) verify(t *trust, chain []*x509.Certificate, purpose x509.ExtKeyUsage) error {
	if len(chain) == 0 {
		return nil // the field ClientAuth of the configuration decides
	}
	now := time.Now()
	expired, err := t.verify(chain, purpose, s.options.Strict, now)
	if err == nil && expired != nil {
		if _, ok := s.expired.Allow(string(expired.Raw), now); ok {
			s.warnf("accepted %s, although %s, as ZooKeeper does. Renew it",
				describeCert(chain[0]), describeValidity(chain[0], expired, now))
		}
	}
	return err
}

func describeValidity(leaf, expired *x509.Certificate, now time.Time) string {
	what := "it"
	if leaf != expired {
		what = "its authority " + subject(expired)
	}
	if now.Before(expired.NotBefore) {
		return fmt.Sprintf("%s is valid only from %s", what, formatTime(expired.NotBefore))
	}
	return fmt.Sprintf("%s expired on %s", what, formatTime(expired.NotAfter))
}

// verify applies Java's rules. A certificate that is itself in the trust store is accepted. Others
// must lead to an authority in it, have the right purpose, and not be revoked. The dates of
// authorities count only if strict is set. If verify accepts a certificate that has expired or is
// not yet valid, it returns that certificate.
func (t *trust) verify(
	chain []*x509.Certificate, purpose x509.ExtKeyUsage, strict bool, now time.Time,
) (expired *x509.Certificate, err error) {
	leaf := chain[0]
	if t.missing != "" {
		return nil, reject(leaf, ReasonAuthority, "cannot be checked, because %s", t.missing)
	}
	if known := t.originals[string(leaf.Raw)]; known != nil && !strict {
		if !isCurrent(leaf, now) {
			return leaf, nil
		}
		return nil, nil
	}
	options := x509.VerifyOptions{
		Roots:         t.pool,
		Intermediates: x509.NewCertPool(),
		CurrentTime:   now,
		KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageAny}, // hasUsage checks it, as Java does
	}
	for _, cert := range chain[1:] {
		options.Intermediates.AddCert(cert)
	}
	if !isCurrent(leaf, now) {
		text := strings.TrimPrefix(describeValidity(leaf, leaf, now), "it ")
		return nil, reject(leaf, ReasonExpired, "%s", text)
	}
	paths, err := leaf.Verify(options)
	if err != nil {
		return nil, t.verifyError(chain, err, now)
	}
	if !hasUsage(leaf, purpose) {
		return nil, reject(leaf, ReasonPurpose, "%s", missingUsage(purpose))
	}
	if purpose == x509.ExtKeyUsageClientAuth && !strict && !allowsSignatures(leaf) {
		return nil, reject(leaf, ReasonPurpose, noSignatures) // etcd does not check this
	}
	paths, err = t.unrevoked(paths, now)
	if err != nil || t.pool == nil {
		return nil, err
	}
	for _, path := range paths {
		root := t.originals[string(path[len(path)-1].Raw)]
		if root == nil || isCurrent(root, now) {
			return nil, nil
		}
		expired = root
	}
	if strict {
		validity := describeValidity(leaf, expired, now)
		return nil, reject(leaf, ReasonExpired, "cannot be used: %s", validity)
	}
	return expired, nil
}

func isCurrent(cert *x509.Certificate, now time.Time) bool {
	return !now.Before(cert.NotBefore) && !now.After(cert.NotAfter)
}

// verifyError turns an error of [x509.Certificate.Verify] into one that names both sides.
func (t *trust) verifyError(chain []*x509.Certificate, err error, now time.Time) error {
	leaf := chain[0]
	e := &PeerError{Cert: leaf, Reason: ReasonAuthority, Err: err}
	if defect := t.findDefect(chain); defect != "" {
		e.Text = "cannot be used: " + defect
		return e
	}
	var unknown x509.UnknownAuthorityError
	var invalid x509.CertificateInvalidError
	switch {
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		e.Reason = ReasonExpired
		e.Text = "cannot be used: " + describeValidity(leaf, invalid.Cert, now)
	case !errors.As(err, &unknown):
		e.Text = "cannot be used: " + strings.TrimPrefix(err.Error(), "x509: ")
	case isSelfSigned(leaf):
		e.Text = fmt.Sprintf("is self-signed and not in %s%s", t.file, t.describeContents())
	default:
		top := lastIssuer(chain)
		text, has := "is signed by %s, which is not in %s%s", t.describeContents()
		if slices.ContainsFunc(t.certs, func(cert *x509.Certificate) bool {
			return bytes.Equal(cert.RawSubject, top.RawIssuer)
		}) {
			text = "is signed by another %s than the one in %s%s"
			has = ": the names match, but the keys differ"
		}
		e.Text = fmt.Sprintf(text, name(top.RawIssuer), t.file, has)
	}
	return e
}

// findDefect describes the first signature on the way to the trust store that Go does not check, or
// returns "". Go reports such a signature as one of an unknown authority.
func (t *trust) findDefect(chain []*x509.Certificate) string {
	all := slices.Concat(chain[:1], t.certs, chain[1:])
	for n, i := range chainOf(0, all) {
		cert := all[i]
		if defect := keyDefect(cert); defect != "" {
			return subject(cert) + " " + defect
		}
		isAuthority := n > 0 && i <= len(t.certs)
		if isAuthority || isSelfSigned(cert) {
			break
		}
		if defect := signatureDefect(cert); defect != "" {
			return subject(cert) + " " + defect
		}
	}
	return ""
}

// signatureDefect says why Go does not check the signature of a certificate, or returns "".
func signatureDefect(cert *x509.Certificate) string {
	const oidPSS = "1.2.840.113549.1.1.10"
	switch cert.SignatureAlgorithm {
	case x509.SHA1WithRSA, x509.ECDSAWithSHA1, x509.MD5WithRSA,
		x509.DSAWithSHA1, x509.DSAWithSHA256:
		const text = "is signed with %s, which is insecure: issue a new one"
		return fmt.Sprintf(text, cert.SignatureAlgorithm)
	case x509.UnknownSignatureAlgorithm:
		var signed struct {
			Content   asn1.RawValue
			Algorithm pkix.AlgorithmIdentifier
		}
		_, _ = asn1.Unmarshal(cert.Raw, &signed) // Go has parsed it before
		if signed.Algorithm.Algorithm.String() == oidPSS {
			return "is signed with a form of RSA-PSS that Go cannot check: sign it with SHA-256, " +
				"SHA-384 or SHA-512 and a salt as long as the hash (rsa_pss_saltlen:digest)"
		}
		return fmt.Sprintf("is signed with the algorithm %v, which Go cannot check: sign it with "+
			"RSA or ECDSA and SHA-256", signed.Algorithm.Algorithm)
	}
	return ""
}

// keyDefect says why Go does not check signatures with the key of a certificate, or returns "".
func keyDefect(cert *x509.Certificate) string {
	if slices.Contains(keyOrder, cert.PublicKeyAlgorithm) {
		return ""
	}
	return "has a key type that Go cannot use, such as DSA, Ed448 or one restricted to RSA-PSS"
}

// lastIssuer returns the last certificate on the way from the first one to its authority.
func lastIssuer(chain []*x509.Certificate) *x509.Certificate {
	path := chainOf(0, chain)
	last := chain[path[len(path)-1]]
	if len(path) > 1 && isSelfSigned(last) {
		last = chain[path[len(path)-2]]
	}
	return last
}

// describeContents says which certificates the trust store contains.
func (t *trust) describeContents() string {
	if len(t.certs) == 0 {
		return ""
	}
	return " (it has " + subjects(t.certs) + ")"
}

func hasUsage(cert *x509.Certificate, purpose x509.ExtKeyUsage) bool {
	return len(cert.ExtKeyUsage)+len(cert.UnknownExtKeyUsage) == 0 ||
		slices.Contains(cert.ExtKeyUsage, purpose) ||
		slices.Contains(cert.ExtKeyUsage, x509.ExtKeyUsageAny)
}

const noSignatures = "is not for clients: its key usage lacks digitalSignature"

// allowsSignatures reports whether the key usage of a certificate, if it has one, allows them.
func allowsSignatures(cert *x509.Certificate) bool {
	isKeyUsage := func(e pkix.Extension) bool { return e.Id.String() == "2.5.29.15" }
	return cert.KeyUsage&x509.KeyUsageDigitalSignature != 0 ||
		!slices.ContainsFunc(cert.Extensions, isKeyUsage)
}

// missingUsage says that a certificate does not have a purpose.
func missingUsage(purpose x509.ExtKeyUsage) string {
	if purpose == x509.ExtKeyUsageClientAuth {
		return "is not for clients: its extended key usage lacks clientAuth"
	}
	return "is not for servers: its extended key usage lacks serverAuth"
}
