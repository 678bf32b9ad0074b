package keystore

import (
	"bytes"
	"crypto/sha1"
	"crypto/subtle"
	"errors"
	"slices"

	"golang.org/x/crypto/cryptobyte"
)

// The kinds of entries.
const (
	jksKey  = 1
	jksCert = 2
)

var errJKS = errors.New("the JKS store is malformed")

// DecodeJKS reads Java's old format of stores.
func DecodeJKS(data []byte, password string) (*Store, error) {
	secret := utf16Bytes(password)
	end := max(len(data)-sha1.Size, 0)
	sum := sha1.Sum(slices.Concat(secret, []byte("Mighty Aphrodite"), data[:end]))
	if subtle.ConstantTimeCompare(sum[:], data[end:]) != 1 {
		return nil, ErrPassword
	}
	r := jksReader{in: data[:end], secret: secret}
	var count uint32
	if !r.in.Skip(4) || !r.in.ReadUint32(&r.version) || !r.in.ReadUint32(&count) {
		return nil, errJKS
	}
	for range count {
		if !r.readEntry() {
			return nil, errJKS
		}
	}
	return &r.store, nil
}

// jksReader reads the entries of a store. Its methods report whether they have succeeded.
type jksReader struct {
	in      cryptobyte.String
	version uint32
	secret  []byte
	store   Store
}

func (r *jksReader) readEntry() bool {
	const dateSize = 8
	var kind, count uint32
	var alias cryptobyte.String
	if !r.in.ReadUint32(&kind) || !r.in.ReadUint16LengthPrefixed(&alias) || !r.in.Skip(dateSize) {
		return false
	}
	if kind == jksCert {
		return r.readCert(Cert{Alias: string(alias), Trusted: true})
	}
	var encrypted []byte
	if kind != jksKey || !r.readBytes(&encrypted) || !r.in.ReadUint32(&count) {
		return false
	}
	key := Key{Alias: string(alias)}
	key.PKCS8, key.Err = decryptJKSKey(encrypted, r.secret)
	for range count {
		key.Chain = append(key.Chain, len(r.store.Certs))
		if !r.readCert(Cert{Alias: key.Alias}) {
			return false
		}
	}
	r.store.Keys = append(r.store.Keys, key)
	return true
}

func (r *jksReader) readCert(cert Cert) bool {
	var format cryptobyte.String
	if r.version > 1 && !r.in.ReadUint16LengthPrefixed(&format) {
		return false
	}
	ok := r.readBytes(&cert.DER)
	r.store.Certs = append(r.store.Certs, cert)
	return ok
}

func (r *jksReader) readBytes(out *[]byte) bool {
	var size uint32
	return r.in.ReadUint32(&size) && r.in.ReadBytes(out, int(size))
}

// decryptJKSKey decrypts a key. It consists of a salt, the key combined with a stream of hashes,
// and a checksum.
func decryptJKSKey(der, secret []byte) ([]byte, error) {
	var info encryptedKey
	if err := unmarshal(der, &info); err != nil || len(info.Data) < 2*sha1.Size {
		return nil, errJKS
	}
	end := len(info.Data) - sha1.Size
	stream, key := info.Data[:sha1.Size], bytes.Clone(info.Data[sha1.Size:end])
	for part := range slices.Chunk(key, sha1.Size) {
		sum := sha1.Sum(slices.Concat(secret, stream))
		stream = sum[:]
		subtle.XORBytes(part, part, stream)
	}
	sum := sha1.Sum(slices.Concat(secret, key))
	if subtle.ConstantTimeCompare(sum[:], info.Data[end:]) != 1 {
		return nil, ErrPassword
	}
	return key, nil
}
