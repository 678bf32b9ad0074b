package keystore

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/des"
	"crypto/hmac"
	"crypto/md5"
	"crypto/pbkdf2"
	"crypto/rc4"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"hash"
	"slices"
)

// This file derives keys from passwords, and uses them for checksums and to decrypt: RFC 7292
// (appendix B), RFC 8018 (PBES1 and PBES2) and RFC 9579 (PBMAC1).

// maxIterations limits the work for one file. It is enough for a checksum, certificates and two
// keys that each have the 5,000,000 iterations that Java allows.
const maxIterations = 20_000_000

// Password opens the parts of one file.
type Password struct {
	Text       string
	iterations int // of all derivations so far
}

// spend counts the iterations of a derivation, or returns an error if they are too many.
func (p *Password) spend(iterations int) error {
	if iterations > maxIterations-p.iterations {
		return fmt.Errorf("it has too many iterations, expected at most %d in total", maxIterations)
	}
	p.iterations += max(iterations, 1)
	return nil
}

const (
	oidPBKDF2 = "1.2.840.113549.1.5.12"
	oidPBES2  = "1.2.840.113549.1.5.13"
	oidPBMAC1 = "1.2.840.113549.1.5.14"
)

// digests are the hash functions by their identifiers.
var digests = map[string]func() hash.Hash{
	"1.2.840.113549.2.5":     md5.New,
	"1.3.14.3.2.26":          sha1.New,
	"2.16.840.1.101.3.4.2.1": sha256.New,
	"2.16.840.1.101.3.4.2.2": sha512.New384,
	"2.16.840.1.101.3.4.2.3": sha512.New,
	"2.16.840.1.101.3.4.2.4": sha256.New224,
	"2.16.840.1.101.3.4.2.5": sha512.New512_224,
	"2.16.840.1.101.3.4.2.6": sha512.New512_256,
}

// hmacs are the hash functions by the identifiers of their HMACs.
var hmacs = map[string]func() hash.Hash{
	"":                    sha1.New, // the default
	"1.2.840.113549.2.7":  sha1.New,
	"1.2.840.113549.2.8":  sha256.New224,
	"1.2.840.113549.2.9":  sha256.New,
	"1.2.840.113549.2.10": sha512.New384,
	"1.2.840.113549.2.11": sha512.New,
	"1.2.840.113549.2.12": sha512.New512_224,
	"1.2.840.113549.2.13": sha512.New512_256,
}

// encryption is a block cipher in the mode CBC, or RC4 if newBlock is nil.
type encryption struct {
	keySize  int
	newBlock func(key []byte) (cipher.Block, error)
}

var pkcs12Ciphers = map[string]encryption{
	"1.2.840.113549.1.12.1.1": {16, nil},
	"1.2.840.113549.1.12.1.2": {5, nil},
	"1.2.840.113549.1.12.1.3": {24, des.NewTripleDESCipher},
	"1.2.840.113549.1.12.1.4": {16, newTwoKeyDES},
	"1.2.840.113549.1.12.1.5": {16, newRC2},
	"1.2.840.113549.1.12.1.6": {5, newRC2},
}

// pbes1Digests are the hash functions of the schemes with DES.
var pbes1Digests = map[string]func() hash.Hash{
	"1.2.840.113549.1.5.3":  md5.New,
	"1.2.840.113549.1.5.10": sha1.New,
}

var pbes2Ciphers = map[string]encryption{
	"1.2.840.113549.3.7":      {24, des.NewTripleDESCipher},
	"2.16.840.1.101.3.4.1.2":  {16, aes.NewCipher},
	"2.16.840.1.101.3.4.1.22": {24, aes.NewCipher},
	"2.16.840.1.101.3.4.1.42": {32, aes.NewCipher},
}

func newTwoKeyDES(key []byte) (cipher.Block, error) {
	return des.NewTripleDESCipher(slices.Concat(key, key[:8]))
}

func unsupported(what string, oid asn1.ObjectIdentifier) error {
	const text = "its %s (%v) is not supported: export it again with AES and SHA-256"
	return fmt.Errorf(text, what, oid)
}

// salting has the parameters of a derivation. Only PBKDF2 has the last two.
type salting struct {
	Salt       []byte
	Iterations int
	KeySize    int                      `asn1:"optional"`
	HMAC       pkix.AlgorithmIdentifier `asn1:"optional"`
}

func readSalting(a pkix.AlgorithmIdentifier, password *Password) (s salting, err error) {
	if err := unmarshal(a.Parameters.FullBytes, &s); err != nil {
		return s, err
	}
	return s, password.spend(s.Iterations)
}

// The purposes for which [salting.derive] makes bytes.
const (
	forKey = 1 + iota
	forIV
	forMAC
)

// derive is the derivation of PKCS#12.
func (s *salting) derive(h hash.Hash, secret []byte, purpose byte, size int) []byte {
	v := h.BlockSize()
	fill := func(b []byte) []byte { // repeats b up to a multiple of v
		size := (len(b) + v - 1) / v * v
		return bytes.Repeat(b, size/max(len(b), 1)+1)[:size]
	}
	input := slices.Concat(fill(s.Salt), fill(secret))
	var out []byte
	for len(out) < size {
		sum := s.iterate(h, slices.Concat(fill([]byte{purpose}), input))
		out = append(out, sum...)
		addend := fill(sum)
		for block := range slices.Chunk(input, v) {
			carry := 1
			for i := v - 1; i >= 0; i-- {
				carry += int(block[i]) + int(addend[i])
				block[i], carry = byte(carry), carry>>8
			}
		}
	}
	return out[:size]
}

// iterate hashes b repeatedly. It overwrites b.
func (s *salting) iterate(h hash.Hash, b []byte) []byte {
	for range max(s.Iterations, 1) {
		h.Reset()
		h.Write(b)
		b = h.Sum(b[:0])
	}
	return b
}

// secrets returns the forms of a password for [salting.derive]. Programs disagree about the empty
// one.
func secrets(password string) [][]byte {
	if password == "" {
		return [][]byte{{0, 0}, nil}
	}
	return [][]byte{append(utf16Bytes(password), 0, 0)}
}

// scheme has the parameters of PBES2 and PBMAC1.
type scheme struct{ Derivation, Use pkix.AlgorithmIdentifier }

// key derives a key. If size is 0, the parameters have the size.
func (p *scheme) key(password *Password, size int) ([]byte, error) {
	const maxKeySize = 128
	if p.Derivation.Algorithm.String() != oidPBKDF2 {
		return nil, unsupported("key derivation", p.Derivation.Algorithm)
	}
	s, err := readSalting(p.Derivation, password)
	if err != nil {
		return nil, err
	}
	h := hmacs[s.HMAC.Algorithm.String()]
	if h == nil {
		return nil, unsupported("key derivation", s.HMAC.Algorithm)
	}
	if size == 0 {
		size = s.KeySize
		if size < sha1.Size || size > maxKeySize {
			return nil, errBER
		}
	}
	return pbkdf2.Key(h, password.Text, s.Salt, s.Iterations, size)
}

// macData is the checksum of a store.
type macData struct {
	Digest struct {
		Algorithm pkix.AlgorithmIdentifier
		Sum       []byte
	}
	Salt       []byte
	Iterations int `asn1:"optional,default:1"`
}

func (m *macData) verify(content []byte, password *Password) error {
	if m.Digest.Algorithm.Algorithm == nil {
		return nil
	}
	h, keys, err := m.keys(password)
	if err != nil {
		return err
	}
	for _, key := range keys {
		mac := hmac.New(h, key)
		mac.Write(content)
		if hmac.Equal(mac.Sum(nil), m.Digest.Sum) {
			return nil
		}
	}
	return ErrPassword
}

// keys returns the hash function of the checksum, and the keys that it may have.
func (m *macData) keys(password *Password) (h func() hash.Hash, keys [][]byte, err error) {
	a := m.Digest.Algorithm
	if a.Algorithm.String() == oidPBMAC1 {
		var p scheme
		if err := unmarshal(a.Parameters.FullBytes, &p); err != nil {
			return nil, nil, err
		}
		h = hmacs[p.Use.Algorithm.String()]
		if h == nil {
			return nil, nil, unsupported("checksum", p.Use.Algorithm)
		}
		key, err := p.key(password, 0)
		return h, [][]byte{key}, err
	}
	h = digests[a.Algorithm.String()]
	if h == nil {
		return nil, nil, unsupported("checksum", a.Algorithm)
	}
	s := salting{Salt: m.Salt, Iterations: m.Iterations}
	if err := password.spend(s.Iterations); err != nil {
		return nil, nil, err
	}
	for _, secret := range secrets(password.Text) {
		keys = append(keys, s.derive(h(), secret, forMAC, h().Size()))
	}
	return h, keys, nil
}

// decrypt decrypts data, and unmarshals the result into out.
func decrypt(a pkix.AlgorithmIdentifier, data []byte, password *Password, out any) error {
	if a.Algorithm.String() == oidPBES2 {
		return decryptPBES2(a, data, password, out)
	}
	h := pbes1Digests[a.Algorithm.String()]
	e, known := pkcs12Ciphers[a.Algorithm.String()]
	if h == nil && !known {
		return unsupported("encryption", a.Algorithm)
	}
	s, err := readSalting(a, password)
	if err != nil {
		return err
	}
	const blockSize = 8
	if h != nil {
		sum := s.iterate(h(), slices.Concat([]byte(password.Text), s.Salt))
		e = encryption{blockSize, des.NewCipher}
		return e.decrypt(sum[:blockSize], sum[blockSize:2*blockSize], data, out)
	}
	for _, secret := range secrets(password.Text) {
		key := s.derive(sha1.New(), secret, forKey, e.keySize)
		err = e.decrypt(key, s.derive(sha1.New(), secret, forIV, blockSize), data, out)
		if !errors.Is(err, ErrPassword) {
			break
		}
	}
	return err
}

func decryptPBES2(a pkix.AlgorithmIdentifier, data []byte, password *Password, out any) error {
	var p scheme
	if err := unmarshal(a.Parameters.FullBytes, &p); err != nil {
		return err
	}
	e, known := pbes2Ciphers[p.Use.Algorithm.String()]
	if !known {
		return unsupported("encryption", p.Use.Algorithm)
	}
	key, err := p.key(password, e.keySize)
	if err != nil {
		return err
	}
	return e.decrypt(key, p.Use.Parameters.Bytes, data, out)
}

// decrypt recognises a wrong key by a result that does not fit out.
func (e encryption) decrypt(key, iv, data []byte, out any) error {
	plain := make([]byte, len(data))
	if e.newBlock == nil {
		stream, err := rc4.NewCipher(key)
		if err != nil {
			return err
		}
		stream.XORKeyStream(plain, data)
	} else {
		block, err := e.newBlock(key)
		if err != nil {
			return err
		}
		if len(iv) != block.BlockSize() || len(data)%block.BlockSize() != 0 {
			return errBER
		}
		cipher.NewCBCDecrypter(block, iv).CryptBlocks(plain, data)
	}
	// Random bytes can begin with a short value, such as an empty list.
	_, padding, err := toDER(plain, 0)
	if err != nil || len(padding) > len(iv) || unmarshal(plain, out) != nil {
		return ErrPassword
	}
	return nil
}
