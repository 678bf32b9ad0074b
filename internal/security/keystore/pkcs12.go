package keystore

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"slices"
)

// The structures of RFC 7292.
type (
	pfx struct {
		Version int
		Safe    contentInfo
		MAC     macData `asn1:"optional"`
	}
	contentInfo struct {
		Type    asn1.ObjectIdentifier
		Content asn1.RawValue `asn1:"tag:0,explicit,optional"`
	}
	encryptedData struct {
		Version int
		Info    struct {
			Type      asn1.ObjectIdentifier
			Algorithm pkix.AlgorithmIdentifier
			Content   asn1.RawValue `asn1:"tag:0,optional"`
		}
	}
	encryptedKey struct {
		Algorithm pkix.AlgorithmIdentifier
		Data      []byte
	}
	bag struct {
		Type       asn1.ObjectIdentifier
		Value      asn1.RawValue `asn1:"tag:0,explicit"`
		Attributes []attribute   `asn1:"set,optional"`
	}
	attribute struct {
		Type   asn1.ObjectIdentifier
		Values asn1.RawValue
	}
)

const (
	oidData          = "1.2.840.113549.1.7.1"
	oidEncryptedData = "1.2.840.113549.1.7.6"
	oidKeyBag        = "1.2.840.113549.1.12.10.1.1"
	oidShroudedBag   = "1.2.840.113549.1.12.10.1.2"
	oidCertBag       = "1.2.840.113549.1.12.10.1.3"
	oidFriendlyName  = "1.2.840.113549.1.9.20"
	oidLocalKeyID    = "1.2.840.113549.1.9.21"
	oidX509          = "1.2.840.113549.1.9.22.1"
	oidJavaTrust     = "2.16.840.1.113894.746875.1.1"
)

// ErrBCFKS means that a file has the format of Bouncy Castle's own stores.
var ErrBCFKS = errors.New("a BCFKS store")

// DecodePKCS12 reads a PKCS#12 store. It passes over entries that are neither private keys nor
// certificates. Like Java, it accepts a store without a checksum.
func DecodePKCS12(data []byte, password string) (*Store, error) {
	return decodePKCS12(data, &Password{Text: password})
}

func decodePKCS12(data []byte, password *Password) (*Store, error) {
	var first struct{ Version asn1.RawValue }
	if err := unmarshal(data, &first); err == nil && first.Version.Tag == asn1.TagSequence {
		return nil, ErrBCFKS
	}
	var outer pfx
	var content []byte
	var parts []contentInfo
	err := unmarshal(data, &outer)
	if err == nil {
		err = unmarshal(outer.Safe.Content.Bytes, &content)
	}
	if err == nil {
		err = unmarshal(content, &parts)
	}
	if err != nil {
		return nil, fmt.Errorf("expected a store in PKCS#12 format: %w", err)
	}
	if err := outer.MAC.verify(content, password); err != nil {
		return nil, err
	}
	var bags []bag
	for _, part := range parts {
		more, err := part.bags(password)
		if err != nil {
			return nil, err
		}
		bags = append(bags, more...)
	}
	return storeOf(bags, password), nil
}

// bags returns the entries in one part of a store.
func (c *contentInfo) bags(password *Password) (bags []bag, err error) {
	switch c.Type.String() {
	case oidData:
		var plain []byte
		if err := unmarshal(c.Content.Bytes, &plain); err != nil {
			return nil, err
		}
		err = unmarshal(plain, &bags)
	case oidEncryptedData:
		var e encryptedData
		if err := unmarshal(c.Content.Bytes, &e); err != nil {
			return nil, err
		}
		var encrypted []byte
		encrypted, err = joinPieces(e.Info.Content)
		if err == nil {
			err = decrypt(e.Info.Algorithm, encrypted, password, &bags)
		}
	default:
		err = unsupported("content", c.Type)
	}
	return bags, err
}

func storeOf(bags []bag, password *Password) *Store {
	s := &Store{}
	var keyIDs, certIDs []string
	for _, b := range bags {
		key := Key{Alias: b.alias()}
		switch b.Type.String() {
		case oidCertBag:
			if der, ok := b.certificate(); ok {
				_, trusted := b.attribute(oidJavaTrust)
				s.Certs = append(s.Certs, Cert{Alias: key.Alias, DER: der, Trusted: trusted})
				certIDs = append(certIDs, b.keyID())
			}
			continue
		case oidKeyBag:
			key.PKCS8 = b.Value.Bytes
		case oidShroudedBag:
			key.PKCS8, key.Err = DecryptKey(b.Value.Bytes, password)
		default:
			continue
		}
		s.Keys, keyIDs = append(s.Keys, key), append(keyIDs, b.keyID())
	}
	for i, id := range keyIDs {
		if own := slices.Index(certIDs, id); own >= 0 && id != "" {
			s.Keys[i].Chain = []int{own}
		}
	}
	return s
}

// certificate returns false if the bag has another kind of certificate than X.509. It returns no
// bytes if the bag is malformed.
func (b *bag) certificate() (der []byte, ok bool) {
	var cert contentInfo
	if err := unmarshal(b.Value.Bytes, &cert); err != nil {
		return nil, true
	}
	if err := unmarshal(cert.Content.Bytes, &der); err != nil {
		der = nil
	}
	return der, cert.Type.String() == oidX509
}

// attribute returns the first value of an attribute, in DER.
func (b *bag) attribute(oid string) ([]byte, bool) {
	for _, a := range b.Attributes {
		if a.Type.String() == oid {
			return a.Values.Bytes, true
		}
	}
	return nil, false
}

// keyID returns the value that a key and its certificate have in common, or "".
func (b *bag) keyID() string {
	id, _ := b.attribute(oidLocalKeyID)
	return string(id)
}

func (b *bag) alias() (alias string) {
	der, _ := b.attribute(oidFriendlyName)
	if err := unmarshal(der, &alias); err != nil {
		return ""
	}
	return alias
}

// DecryptKey decrypts a private key in the form of PKCS#8.
func DecryptKey(der []byte, password *Password) ([]byte, error) {
	var info encryptedKey
	if err := unmarshal(der, &info); err != nil {
		return nil, err
	}
	var key struct {
		Raw       asn1.RawContent
		Version   int
		Algorithm pkix.AlgorithmIdentifier
	}
	err := decrypt(info.Algorithm, info.Data, password, &key)
	return key.Raw, err
}
