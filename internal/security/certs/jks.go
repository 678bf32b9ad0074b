package certs

import (
	"bytes"
	"crypto"
	"crypto/sha1"
	"crypto/subtle"
	"crypto/x509"
	"fmt"
	"unicode/utf16"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
)

// decodeJKS reads Java's old format of stores.
func decodeJKS(text []byte, password string) (*contents, error) {
	// The library trusts the lengths in the file, so the digest is checked first.
	if !hasValidDigest(text, password) {
		return nil, errPassword
	}
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	if err := store.Load(bytes.NewReader(text), []byte(password)); err != nil {
		return nil, err
	}
	c := &contents{}
	for _, alias := range store.Aliases() {
		if store.IsTrustedCertificateEntry(alias) {
			entry, err := store.GetTrustedCertificateEntry(alias)
			if err != nil {
				return nil, fmt.Errorf("entry %s: %w", alias, err)
			}
			cert, err := x509.ParseCertificate(entry.Certificate.Content)
			if err != nil {
				return nil, fmt.Errorf("entry %s: %w", alias, err)
			}
			c.certs, c.trusted = append(c.certs, cert), append(c.trusted, cert)
			continue
		}
		key, err := jksKey(store, alias, password)
		c.keys = append(c.keys, privateKey{alias: alias, key: key, err: err})
		chain, err := store.GetPrivateKeyEntryCertificateChain(alias)
		if err != nil {
			return nil, fmt.Errorf("entry %s: %w", alias, err)
		}
		for _, link := range chain {
			cert, err := x509.ParseCertificate(link.Content)
			if err != nil {
				return nil, fmt.Errorf("entry %s: %w", alias, err)
			}
			c.certs = append(c.certs, cert)
		}
	}
	return c, nil
}

func jksKey(store keystore.KeyStore, alias, password string) (crypto.Signer, error) {
	entry, err := store.GetPrivateKeyEntry(alias, []byte(password))
	if err != nil {
		return nil, fmt.Errorf("%s must have the password of the store: %w", alias, err)
	}
	return parseKey(entry.PrivateKey)
}

// hasValidDigest checks the digest at the end of a JKS store, which also depends on the password.
func hasValidDigest(text []byte, password string) bool {
	end := len(text) - sha1.Size
	if end < 12 { // the header
		return false
	}
	h := sha1.New()
	for _, unit := range utf16.Encode([]rune(password)) {
		h.Write([]byte{byte(unit >> 8), byte(unit)})
	}
	h.Write([]byte("Mighty Aphrodite"))
	h.Write(text[:end])
	return subtle.ConstantTimeCompare(h.Sum(nil), text[end:]) == 1
}
