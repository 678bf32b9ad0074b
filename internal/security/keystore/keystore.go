// Package keystore takes Java's stores apart: JKS, and PKCS#12 in all encodings and with all
// algorithms that Java reads. It returns certificates and keys as bytes, so that one that Go cannot
// parse does not affect the others.
//
// The libraries keystore-go and go-pkcs12 only write the stores of tests. The first mangles
// passwords beyond ISO-8859-1. The second reads neither BER, several keys nor some of Java's
// algorithms, hides which certificates are marked as trusted, and fails a whole store for one
// certificate.
//
// The weak algorithms in this package only open files that other programs have written.
package keystore

import (
	"encoding/binary"
	"errors"
	"unicode/utf16"
)

// Store is the content of a file, in the order of the file.
type Store struct {
	Keys  []Key
	Certs []Cert
}

// Key is a private key.
type Key struct {
	Alias string
	PKCS8 []byte
	Err   error // why the key cannot be decrypted
	// Chain has the indexes of the certificates that the store assigns to the key, its own first.
	// It can be incomplete or empty.
	Chain []int
}

// Cert is an X.509 certificate.
type Cert struct {
	Alias   string
	DER     []byte
	Trusted bool // Java trusts it if the store is a trust store
}

// ErrPassword means that a checksum or a decryption has failed.
var ErrPassword = errors.New("the password is wrong, or the file is corrupt")

// utf16Bytes returns a password as Java has it in memory.
func utf16Bytes(password string) []byte {
	var b []byte
	for _, unit := range utf16.Encode([]rune(password)) {
		b = binary.BigEndian.AppendUint16(b, unit)
	}
	return b
}
