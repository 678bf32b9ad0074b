package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"zebu/internal/security/keystore"
	"zebu/internal/security/pemfile"
	"zebu/internal/text/terminal"
)

// contents is what a store contains.
type contents struct {
	certs   []*x509.Certificate
	trusted []*x509.Certificate // the certificates that Java would trust if this is a trust store
	keys    []privateKey
	// unmarked are the certificates of a PKCS#12 store that belong to no key and lack Java's mark.
	unmarked []*x509.Certificate
	// openSSL are those of the trusted ones that have OpenSSL's label TRUSTED CERTIFICATE.
	openSSL []*x509.Certificate
	// skipped has an error for each certificate that cannot be used.
	skipped []error
}

type privateKey struct {
	alias string
	key   crypto.Signer
	err   error               // why the key cannot be used. That does not matter in a trust store
	certs []*x509.Certificate // those that the store assigns to it, if any
}

var (
	errIsJCEKS    = errors.New("a JCEKS store")
	errNoPassword = errors.New("it is encrypted, and no password is set")
)

// decode reads a store with the first password that opens all of it, or else a part of it.
func decode(data []byte, passwords ...string) (*contents, error) {
	var partial *contents
	for _, password := range passwords {
		c, err := decodeWith(data, password)
		if !needsOtherPassword(c, err) {
			return c, err
		}
		partial = cmp.Or(partial, c)
	}
	if partial == nil {
		return nil, explainPassword(keystore.ErrPassword, passwords[0])
	}
	for i, k := range partial.keys {
		partial.keys[i].err = explainPassword(k.err, passwords[0])
	}
	return partial, nil
}

// explainPassword adds the probable cause if err says that a password beyond ASCII is wrong.
func explainPassword(err error, password string) error {
	isBeyondASCII := func(r rune) bool { return r > unicode.MaxASCII }
	if !strings.ContainsFunc(password, isBeyondASCII) || !errors.Is(err, keystore.ErrPassword) {
		return err
	}
	return fmt.Errorf(`%w; the password has characters that are not ASCII: write them as \u `+
		"escapes in zoo.cfg and other properties files, which are ISO-8859-1 as in ZooKeeper, and "+
		"in UTF-8 in a password file or a Java option", err)
}

// needsOtherPassword reports whether a store, or a key in it, could not be decrypted.
func needsOtherPassword(c *contents, err error) bool {
	if err != nil {
		return errors.Is(err, keystore.ErrPassword)
	}
	return slices.ContainsFunc(c.keys, func(k privateKey) bool {
		return errors.Is(k.err, keystore.ErrPassword) || errors.Is(k.err, errNoPassword)
	})
}

// decodeWith recognises the format of a store by its content.
func decodeWith(data []byte, password string) (*contents, error) {
	switch {
	case len(data) == 0:
		return nil, errors.New("the file is empty")
	case bytes.HasPrefix(data, []byte{0xfe, 0xed, 0xfe, 0xed}):
		return contentsOf(keystore.DecodeJKS(data, password))
	case bytes.HasPrefix(data, []byte{0xce, 0xce, 0xce, 0xce}):
		return nil, errIsJCEKS
	case pemfile.IsDER(data):
		if cert, err := x509.ParseCertificate(data); err == nil {
			certs := []*x509.Certificate{cert}
			return &contents{certs: certs, trusted: certs}, nil
		}
		return contentsOf(keystore.DecodePKCS12(data, password))
	}
	return decodePEM(data, password)
}

// contentsOf parses the entries of a store, unless err is set.
func contentsOf(store *keystore.Store, err error) (*contents, error) {
	if err != nil {
		return nil, err
	}
	c := &contents{}
	parsed := make([]*x509.Certificate, len(store.Certs))
	var unreadable []string // their subjects
	for i, entry := range store.Certs {
		parsed[i] = c.addCert(entry.Alias, entry.DER, nil)
		switch {
		case parsed[i] == nil:
			unreadable = append(unreadable, subjectOfDER(entry.DER))
		case entry.Trusted:
			c.trusted = append(c.trusted, parsed[i])
		}
	}
	for _, entry := range store.Keys {
		k := privateKey{alias: terminal.Line(entry.Alias), err: entry.Err}
		if entry.Err == nil {
			k.key, k.err = parseKey(entry.PKCS8)
		} else if errors.Is(entry.Err, keystore.ErrPassword) {
			k.err = fmt.Errorf("%s must have the password of the store: %w", k.name(), entry.Err)
		}
		for _, i := range entry.Chain {
			if parsed[i] != nil {
				k.certs = append(k.certs, parsed[i])
			}
		}
		c.keys = append(c.keys, k)
	}
	c.unmarked = c.findUnmarked(unreadable)
	return c, nil
}

// findUnmarked returns the certificates that are neither marked nor in the chain of a key. A chain
// takes one copy of each, so a second copy of its authority remains. If a chain cannot be followed,
// any certificate may be the rest of it, and none is returned.
func (c *contents) findUnmarked(unreadable []string) []*x509.Certificate {
	rest := slices.DeleteFunc(slices.Clone(c.certs), func(cert *x509.Certificate) bool {
		return slices.ContainsFunc(c.trusted, cert.Equal)
	})
	for _, k := range c.keys {
		chain := k.chain(c.certs)
		if chain == nil && (k.key == nil || unreadable != nil) {
			return nil
		}
		lacksRoot := chain != nil && !isSelfSigned(chain[len(chain)-1])
		if lacksRoot && slices.Contains(unreadable, name(chain[len(chain)-1].RawIssuer)) {
			return nil
		}
		own := slices.Clone(k.certs)
		for _, cert := range chain {
			if !slices.Contains(own, cert) {
				own = append(own, cert)
			}
		}
		for _, cert := range own {
			if i := slices.IndexFunc(rest, cert.Equal); i >= 0 {
				rest = slices.Delete(rest, i, i+1)
			}
		}
	}
	return rest
}

// addCert adds a certificate and returns it. If err is set, or if Go cannot parse the certificate,
// it records why and returns nil.
func (c *contents) addCert(alias string, der []byte, err error) (cert *x509.Certificate) {
	if err == nil {
		cert, err = x509.ParseCertificate(der)
	}
	if err == nil {
		c.certs = append(c.certs, cert)
		return cert
	}
	label := fmt.Sprintf("certificate %d", len(c.certs)+len(c.skipped)+1)
	if known := cmp.Or(subjectOfDER(der), terminal.Line(alias)); known != "" {
		label += " (" + known + ")"
	}
	c.skipped = append(c.skipped, fmt.Errorf("%s: %w", label, err))
	return nil
}

// subjectOfDER returns the subject of a certificate that Go cannot parse, or "".
func subjectOfDER(der []byte) string {
	var cert struct {
		Content struct {
			Version                                      int `asn1:"optional,explicit,tag:0"`
			Serial, Algorithm, Issuer, Validity, Subject asn1.RawValue
		}
	}
	if _, err := asn1.Unmarshal(der, &cert); err != nil {
		return ""
	}
	return name(cert.Content.Subject.FullBytes)
}

// decodePEM reads the certificates and private keys of a PEM file.
func decodePEM(data []byte, password string) (*contents, error) {
	const expected = "expected a store in PEM, PKCS#12 or JKS format"
	blocks, err := pemfile.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", expected, err)
	}
	if blocks == nil {
		return nil, errors.New(expected)
	}
	c, secret := &contents{}, &keystore.Password{Text: password}
	for _, block := range blocks {
		switch {
		case strings.HasSuffix(block.Type, "CERTIFICATE"):
			der, err := cutTrustSettings(block.Bytes)
			cert := c.addCert("", der, cmp.Or(block.Err, err))
			if cert != nil && block.Type == "TRUSTED CERTIFICATE" {
				c.openSSL = append(c.openSSL, cert)
			}
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			key, err := decodeKey(block, secret)
			c.keys = append(c.keys, privateKey{key: key, err: err})
		}
	}
	if len(c.certs)+len(c.keys)+len(c.skipped) == 0 {
		return nil, errors.New("there is no certificate and no private key in it")
	}
	c.trusted = c.certs
	return c, nil
}

// cutTrustSettings returns a certificate without the settings that OpenSSL can put after it, and
// an error if they exclude TLS.
func cutTrustSettings(data []byte) (der []byte, err error) {
	var cert asn1.RawValue
	rest, _ := asn1.Unmarshal(data, &cert)
	if len(rest) == 0 || cert.Tag != asn1.TagSequence {
		return data, nil // the parser of certificates reports what is malformed
	}
	var settings struct {
		Trust  []asn1.ObjectIdentifier `asn1:"optional"`
		Reject []asn1.ObjectIdentifier `asn1:"optional,tag:0"`
	}
	_, err = asn1.Unmarshal(rest, &settings)
	excluded := settings.Trust != nil && !slices.ContainsFunc(settings.Trust, isForTLS)
	switch {
	case err != nil:
		err = errors.New("its trust settings are malformed")
	case excluded || slices.ContainsFunc(settings.Reject, isForTLS):
		err = errors.New("its trust settings reject it for TLS")
	}
	return cert.FullBytes, err
}

func isForTLS(purpose asn1.ObjectIdentifier) bool {
	const serverAuth, clientAuth, anyUsage = "1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2", "2.5.29.37.0"
	return slices.Contains([]string{serverAuth, clientAuth, anyUsage}, purpose.String())
}

func decodeKey(block pemfile.Block, password *keystore.Password) (crypto.Signer, error) {
	switch {
	case block.Err != nil:
		return nil, block.Err
	case block.Encrypted || block.Type == "OPENSSH PRIVATE KEY":
		return nil, errors.New("its format is not supported: convert it with openssl pkcs8 -topk8")
	case block.Type != "ENCRYPTED PRIVATE KEY":
		return parseKey(block.Bytes)
	}
	der, err := keystore.DecryptKey(block.Bytes, password)
	if errors.Is(err, keystore.ErrPassword) && password.Text == "" {
		return nil, errNoPassword
	}
	if err != nil {
		return nil, err
	}
	return parseKey(der)
}

// unusableKeys names the kinds of keys that Java's TLS can use and Go's cannot.
var unusableKeys = map[string]string{
	"1.2.840.10040.4.1":     "a DSA key",
	"1.2.840.113549.1.1.10": "a key that is restricted to RSA-PSS",
	"1.3.101.113":           "an Ed448 key",
}

func errUnusableKey(kind string) error {
	return fmt.Errorf("the TLS library cannot use %s: generate an RSA key of 2048 bits, or an "+
		"EC key on the curve P-256", kind)
}

// parseKey reads a private key in the form of PKCS#8, PKCS#1 or SEC1.
func parseKey(der []byte) (crypto.Signer, error) {
	var info struct {
		Version   int
		Algorithm pkix.AlgorithmIdentifier
	}
	if _, err := asn1.Unmarshal(der, &info); err == nil {
		if kind := unusableKeys[info.Algorithm.Algorithm.String()]; kind != "" {
			return nil, errUnusableKey(kind)
		}
	}
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err == nil {
		return signerOf(key)
	}
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return signerOf(key)
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return signerOf(key)
	}
	return nil, err
}

// signerOf returns an error for a key with which every handshake would fail.
func signerOf(key any) (crypto.Signer, error) {
	const minRSABits = 1024
	if k, ok := key.(*rsa.PrivateKey); ok && k.N.BitLen() < minRSABits {
		return nil, errUnusableKey(fmt.Sprintf("an RSA key of %d bits", k.N.BitLen()))
	}
	if k, ok := key.(*ecdsa.PrivateKey); ok && k.Curve == elliptic.P224() {
		return nil, errUnusableKey("the curve P-224")
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a key of type %T cannot sign", key)
	}
	return signer, nil
}

// skipNotes returns a warning for each certificate that cannot be used.
func (c *contents) skipNotes(file string) (notes []string) {
	for _, err := range c.skipped {
		notes = append(notes, fmt.Sprintf("%s: skipped, because it cannot be used: %v", file, err))
	}
	return notes
}
