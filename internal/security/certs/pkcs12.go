package certs

import (
	"crypto"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
	"unicode/utf16"

	"software.sslmate.com/src/go-pkcs12"

	"zebu/internal/security/certs/ca"
)

// The library go-pkcs12 reads a store with exactly one private key, or one with nothing but
// certificates that have Java's mark for trusted ones. For other stores, and for encrypted private
// keys in PEM files, this file puts the encrypted parts into a store that the library reads.

// pfx is the outer structure of a PKCS#12 store.
type pfx struct {
	Version int
	Safe    contentInfo
	MAC     mac `asn1:"optional"`
}

type contentInfo struct {
	Type    asn1.ObjectIdentifier
	Content asn1.RawValue `asn1:"tag:0,explicit,optional"`
}

type mac struct {
	Digest struct {
		Algorithm pkix.AlgorithmIdentifier
		Digest    []byte
	}
	Salt       []byte
	Iterations int `asn1:"optional,default:1"`
}

// bag is an entry of a store.
type bag struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue `asn1:"tag:0,explicit"`
	Attributes []attribute   `asn1:"set,optional"`
}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue `asn1:"set"`
}

var (
	oidData         = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidKey          = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 1}
	oidEncryptedKey = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2}
	oidFriendlyName = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 20}
	oidPBMAC1       = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 14}
	oidPBKDF2       = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
	oidHMACSHA256   = asn1.ObjectIdentifier{1, 2, 840, 113549, 2, 9}
)

// maxIterations is more than any program uses to derive a key from a password.
const maxIterations = 5_000_000

// decodePKCS12 reads a PKCS#12 store.
func decodePKCS12(text []byte, password string) (*contents, error) {
	outer, parts, err := openPFX(text)
	if err != nil {
		return nil, err
	}
	if outer.MAC.Iterations > maxIterations {
		const text = "it has %d iterations, expected at most %d"
		return nil, fmt.Errorf(text, outer.MAC.Iterations, maxIterations)
	}
	trusted, err := pkcs12.DecodeTrustStore(text, password)
	if err == nil {
		return &contents{certs: trusted, trusted: trusted}, nil
	}
	if errors.Is(err, pkcs12.ErrIncorrectPassword) || errors.Is(err, pkcs12.ErrDecryption) {
		return nil, errPassword
	}
	switch keys := keysOf(parts); len(keys) {
	case 0:
		return decodeCerts(parts, password)
	case 1:
		return decodeOneKey(text, keys[0], password)
	default:
		return &contents{keys: keys}, nil
	}
}

// openPFX returns the structure of a store and its parts, which may be encrypted.
func openPFX(text []byte) (*pfx, []contentInfo, error) {
	var first struct{ Version asn1.RawValue }
	if _, err := asn1.Unmarshal(text, &first); err == nil && first.Version.Tag == asn1.TagSequence {
		return nil, nil, errIsBCFKS
	}
	outer := &pfx{}
	if _, err := asn1.Unmarshal(text, outer); err != nil {
		return nil, nil, fmt.Errorf("expected a store in PKCS#12 format: %w", err)
	}
	var inner []byte
	if _, err := asn1.Unmarshal(outer.Safe.Content.Bytes, &inner); err != nil {
		return nil, nil, fmt.Errorf("content of the PKCS#12 store: %w", err)
	}
	var parts []contentInfo
	if _, err := asn1.Unmarshal(inner, &parts); err != nil {
		return nil, nil, fmt.Errorf("content of the PKCS#12 store: %w", err)
	}
	return outer, parts, nil
}

// keysOf returns the names of the private keys in a store. The keys themselves are encrypted, but
// the list of them is not.
func keysOf(parts []contentInfo) []privateKey {
	var keys []privateKey
	for _, part := range parts {
		var inner []byte
		var bags []bag
		if !part.Type.Equal(oidData) {
			continue
		}
		if _, err := asn1.Unmarshal(part.Content.Bytes, &inner); err != nil {
			continue
		}
		if _, err := asn1.Unmarshal(inner, &bags); err != nil {
			continue
		}
		for _, b := range bags {
			if b.Type.Equal(oidKey) || b.Type.Equal(oidEncryptedKey) {
				keys = append(keys, privateKey{alias: b.name()})
			}
		}
	}
	return keys
}

// name returns the alias of an entry.
func (b *bag) name() string {
	for _, a := range b.Attributes {
		var text asn1.RawValue
		if !a.Type.Equal(oidFriendlyName) {
			continue
		}
		if _, err := asn1.Unmarshal(a.Value.Bytes, &text); err == nil {
			units := make([]uint16, 0, len(text.Bytes)/2)
			for i := 1; i < len(text.Bytes); i += 2 {
				units = append(units, uint16(text.Bytes[i-1])<<8|uint16(text.Bytes[i]))
			}
			return string(utf16.Decode(units))
		}
	}
	return ""
}

// decodeOneKey reads a store with a private key.
func decodeOneKey(text []byte, key privateKey, password string) (*contents, error) {
	k, own, others, err := pkcs12.DecodeChain(text, password)
	if err != nil {
		return nil, err
	}
	signer, ok := k.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a key of type %T cannot sign", k)
	}
	key.key = signer
	c := &contents{certs: append([]*x509.Certificate{own}, others...), keys: []privateKey{key}}
	c.trusted = c.outsideChain()
	return c, nil
}

// outsideChain returns the certificates that are not part of the private key's chain. If a
// certificate of that chain is also trusted, Java stores a second copy of it.
func (c *contents) outsideChain() []*x509.Certificate {
	chain := chainOf(c.leafIndex(), c.certs)
	var rest []*x509.Certificate
	for i, cert := range c.certs {
		if !slices.Contains(chain, i) {
			rest = append(rest, cert)
		}
	}
	return rest
}

// decodeCerts reads a store without private keys whose certificates lack Java's mark.
func decodeCerts(parts []contentInfo, password string) (*contents, error) {
	template, err := newTemplateStore()
	if err != nil {
		return nil, err
	}
	text, err := encodePFX(append(slices.Clone(parts), template[1]), password)
	if err != nil {
		return nil, err
	}
	_, first, others, err := pkcs12.DecodeChain(text, password)
	if err != nil {
		return nil, err
	}
	certs := append([]*x509.Certificate{first}, others...)
	note := "it has certificates without Java's mark for trusted ones, which ZooKeeper ignores: "
	return &contents{certs: certs, trusted: certs, note: note + subjects(certs)}, nil
}

// decryptKey decrypts a private key in the form of PKCS#8.
func decryptKey(der []byte, password string) (crypto.Signer, error) {
	template, err := newTemplateStore()
	if err != nil {
		return nil, err
	}
	inner, err := asn1.Marshal([]bag{{Type: oidEncryptedKey, Value: explicit(der)}})
	if err != nil {
		return nil, err
	}
	if inner, err = asn1.Marshal(inner); err != nil {
		return nil, err
	}
	parts := []contentInfo{template[0], {Type: oidData, Content: explicit(inner)}}
	text, err := encodePFX(parts, password)
	if err != nil {
		return nil, err
	}
	key, _, _, err := pkcs12.DecodeChain(text, password)
	if err != nil {
		return nil, fmt.Errorf("the password is wrong, or the encryption is not supported: %w", err)
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a key of type %T cannot sign", key)
	}
	return signer, nil
}

func explicit(der []byte) asn1.RawValue {
	return asn1.RawValue{Class: asn1.ClassContextSpecific, Tag: 0, IsCompound: true, Bytes: der}
}

// newTemplateStore returns the parts of a new store without encryption: one with a certificate, and
// one with its private key.
func newTemplateStore() ([]contentInfo, error) {
	pair, err := ca.SelfSigned(ca.Request{Name: "filler"})
	if err != nil {
		return nil, err
	}
	text, err := pkcs12.Passwordless.Encode(pair.Key, pair.Cert, nil, "")
	if err != nil {
		return nil, err
	}
	_, parts, err := openPFX(text)
	return parts, err
}

func algorithm(oid asn1.ObjectIdentifier, parameters any) (pkix.AlgorithmIdentifier, error) {
	der, err := asn1.Marshal(parameters)
	return pkix.AlgorithmIdentifier{Algorithm: oid, Parameters: asn1.RawValue{FullBytes: der}}, err
}

// encodePFX makes a store from parts.
func encodePFX(parts []contentInfo, password string) ([]byte, error) {
	inner, err := asn1.Marshal(parts)
	if err != nil {
		return nil, err
	}
	content, err := asn1.Marshal(inner)
	if err != nil {
		return nil, err
	}
	outer := pfx{Version: 3, Safe: contentInfo{Type: oidData, Content: explicit(content)}}
	salt := make([]byte, 16)
	if _, err := rand.Read(salt); err != nil {
		return nil, err
	}
	// This is PBMAC1 of RFC 9579. One iteration is enough, because the store stays in the process.
	type kdf struct {
		Salt                  []byte
		Iterations, KeyLength int
		PRF                   pkix.AlgorithmIdentifier
	}
	prf := pkix.AlgorithmIdentifier{Algorithm: oidHMACSHA256}
	derivation, err := algorithm(oidPBKDF2, kdf{salt, 1, sha256.Size, prf})
	if err != nil {
		return nil, err
	}
	parameters := []pkix.AlgorithmIdentifier{derivation, prf}
	outer.MAC.Digest.Algorithm, err = algorithm(oidPBMAC1, parameters)
	if err != nil {
		return nil, err
	}
	key, err := pbkdf2.Key(sha256.New, password, salt, 1, sha256.Size)
	if err != nil {
		return nil, err
	}
	h := hmac.New(sha256.New, key)
	h.Write(inner)
	outer.MAC.Digest.Digest = h.Sum(nil)
	outer.MAC.Salt, outer.MAC.Iterations = salt, 1
	return asn1.Marshal(outer)
}
