package certs

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"zebu/internal/security/certs/ca"
)

// maxStore is the size of the largest file that is read as a store. The authorities of an operating
// system take about 200 KiB.
const maxStore = 16 << 20

// contents is what a store contains.
type contents struct {
	certs   []*x509.Certificate
	trusted []*x509.Certificate // the certificates that Java would trust if this is a trust store
	keys    []privateKey
	// note says in what way ZooKeeper reads the store differently.
	note string
}

type privateKey struct {
	alias string
	key   crypto.Signer
	err   error // why the key cannot be read. That does not matter in a trust store
}

// files returns the files of a store. second is the file that contains the private key if it is
// another one.
func (s *Store) files(trust bool) (first, second string) {
	first, second = s.Location, s.KeyLocation
	if info, err := os.Stat(s.Location); err == nil && info.IsDir() {
		if trust {
			return filepath.Join(s.Location, ca.TrustFile), ""
		}
		first = filepath.Join(s.Location, ca.CertFile)
		if second == "" {
			second = filepath.Join(s.Location, ca.KeyFile)
		}
	}
	return first, second
}

// password returns the password of a store. A file's last newline does not belong to it.
func (s *Store) password() (string, error) {
	if s.PasswordPath == "" {
		return s.Password, nil
	}
	text, err := readFile(s.PasswordPath)
	return strings.TrimSuffix(string(text), "\n"), err
}

// checkType returns an error if the type is unknown or cannot be read.
func (s *Store) checkType() error {
	switch strings.ToUpper(s.Type) {
	case "", "JKS", "PEM", "PKCS12":
		return nil
	case "BCFKS":
		return errBCFKS(s.Location)
	}
	return fmt.Errorf("expected JKS, PEM or PKCS12, got %q", s.Type)
}

func errBCFKS(file string) error {
	const text = "%s is a BCFKS store, which only Bouncy Castle reads: convert it with %s"
	return fmt.Errorf(text, file, convertCommand(file, "BCFKS"))
}

// convertCommand returns the command that converts a store to PKCS#12.
func convertCommand(file, from string) string {
	command := fmt.Sprintf("keytool -importkeystore -srckeystore %s -srcstoretype %s "+
		"-destkeystore %s.p12 -deststoretype PKCS12",
		file, from, strings.TrimSuffix(file, filepath.Ext(file)))
	if from == "BCFKS" {
		command += " -providerpath bc-fips.jar" +
			" -providerclass org.bouncycastle.jcajce.provider.BouncyCastleFipsProvider"
	}
	return command
}

// readFile reads a file that must not be larger than maxStore.
func readFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxStore+1))
	if err != nil {
		return nil, err
	}
	if len(text) > maxStore {
		return nil, fmt.Errorf("%s is larger than %d MiB", name, maxStore>>20)
	}
	return text, nil
}

// read reads and decodes one file.
func read(name, password string) (*contents, error) {
	text, err := readFile(name)
	if err != nil {
		return nil, err
	}
	c, err := decode(text, password)
	switch {
	case errors.Is(err, errIsBCFKS):
		return nil, errBCFKS(name)
	case errors.Is(err, errIsJCEKS):
		const text = "%s is a JCEKS store: convert it with %s"
		return nil, fmt.Errorf(text, name, convertCommand(name, "JCEKS"))
	case err != nil:
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return c, nil
}

var (
	errIsBCFKS  = errors.New("a BCFKS store")
	errIsJCEKS  = errors.New("a JCEKS store")
	errPassword = errors.New("the password is wrong, or the file is damaged")
)

// decode recognises the format of a store by its content.
func decode(text []byte, password string) (*contents, error) {
	switch {
	case len(text) == 0:
		return nil, errors.New("the file is empty")
	case bytes.HasPrefix(text, []byte{0xfe, 0xed, 0xfe, 0xed}):
		return decodeJKS(text, password)
	case bytes.HasPrefix(text, []byte{0xce, 0xce, 0xce, 0xce}):
		return nil, errIsJCEKS
	case text[0] == 0x30:
		if cert, err := x509.ParseCertificate(text); err == nil {
			certs := []*x509.Certificate{cert}
			return &contents{certs: certs, trusted: certs}, nil
		}
		return decodePKCS12(text, password)
	case bytes.Contains(text, []byte("-----BEGIN ")):
		return decodePEM(text, password)
	}
	return nil, errors.New("expected a store in PEM, PKCS#12 or JKS format")
}

// decodePEM reads the certificates and private keys of a PEM file.
func decodePEM(text []byte, password string) (*contents, error) {
	c := &contents{}
	for {
		var block *pem.Block
		block, text = pem.Decode(text)
		if block == nil {
			break
		}
		switch {
		case block.Type == "CERTIFICATE" || block.Type == "X509 CERTIFICATE":
			cert, err := x509.ParseCertificate(block.Bytes)
			if err != nil {
				return nil, fmt.Errorf("certificate %d: %w", len(c.certs)+1, err)
			}
			c.certs = append(c.certs, cert)
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			key, err := decodeKey(block, password)
			c.keys = append(c.keys, privateKey{key: key, err: err})
		}
	}
	if len(c.certs)+len(c.keys) == 0 {
		return nil, errors.New("there is no certificate and no private key in it")
	}
	c.trusted = c.certs
	return c, nil
}

func decodeKey(block *pem.Block, password string) (crypto.Signer, error) {
	const remedy = "convert it with openssl pkcs8 -topk8"
	if block.Headers["DEK-Info"] != "" || block.Type == "OPENSSH PRIVATE KEY" {
		return nil, errors.New("its form is not supported: " + remedy)
	}
	if block.Type == "ENCRYPTED PRIVATE KEY" {
		if password == "" {
			return nil, errors.New("it is encrypted, and no password is set")
		}
		return decryptKey(block.Bytes, password)
	}
	return parseKey(block.Bytes)
}

// parseKey reads a private key in the form of PKCS#8, PKCS#1 or SEC1.
func parseKey(der []byte) (crypto.Signer, error) {
	key, err := x509.ParsePKCS8PrivateKey(der)
	if err != nil {
		if rsa, err := x509.ParsePKCS1PrivateKey(der); err == nil {
			return rsa, nil
		}
		if ec, err := x509.ParseECPrivateKey(der); err == nil {
			return ec, nil
		}
		return nil, err
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a key of type %T cannot sign", key)
	}
	return signer, nil
}

// pair returns the certificate that belongs to the only private key, followed by the certificates
// that signed it.
func (c *contents) pair(certFile, keyFile string) (*tls.Certificate, error) {
	if len(c.keys) == 0 {
		return nil, fmt.Errorf("there is no private key in %s", keyFile)
	}
	if len(c.keys) > 1 {
		const text = "%s has %d private keys, expected one%s"
		return nil, fmt.Errorf(text, keyFile, len(c.keys), aliases(c.keys))
	}
	if err := c.keys[0].err; err != nil {
		return nil, fmt.Errorf("%s: private key: %w", keyFile, err)
	}
	if len(c.certs) == 0 {
		return nil, fmt.Errorf("there is no certificate in %s", certFile)
	}
	if own := c.leafIndex(); own >= 0 {
		p := &tls.Certificate{PrivateKey: c.keys[0].key, Leaf: c.certs[own]}
		for _, i := range chainOf(own, c.certs) {
			if i == own || !isSelfSigned(c.certs[i]) { // the peer has the authority
				p.Certificate = append(p.Certificate, c.certs[i].Raw)
			}
		}
		return p, nil
	}
	if certFile == keyFile {
		const text = "the private key in %s does not belong to a certificate in it"
		return nil, fmt.Errorf(text, certFile)
	}
	return nil, fmt.Errorf("%s does not belong to %s", keyFile, certFile)
}

func aliases(keys []privateKey) string {
	var names []string
	for _, k := range keys {
		if k.alias != "" {
			names = append(names, k.alias)
		}
	}
	if names == nil {
		return ""
	}
	return ": " + strings.Join(shorten(escapeAll(names)), ", ")
}

// leafIndex returns the index of the certificate that belongs to the first private key, or -1.
func (c *contents) leafIndex() int {
	public, ok := c.keys[0].key.Public().(interface{ Equal(crypto.PublicKey) bool })
	if !ok {
		return -1
	}
	return slices.IndexFunc(c.certs, func(cert *x509.Certificate) bool {
		return public.Equal(cert.PublicKey)
	})
}

// chainOf returns the indexes of the certificate own and of those that lead to its authority.
func chainOf(own int, certs []*x509.Certificate) []int {
	if own < 0 {
		return nil
	}
	chain := []int{own}
	for last := certs[own]; !isSelfSigned(last); last = certs[chain[len(chain)-1]] {
		next := slices.IndexFunc(certs, func(cert *x509.Certificate) bool {
			return cert != last && bytes.Equal(cert.RawSubject, last.RawIssuer) &&
				last.CheckSignatureFrom(cert) == nil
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
