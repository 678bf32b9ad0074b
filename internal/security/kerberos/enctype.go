package kerberos

import (
	"errors"
	"fmt"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/types"
)

// encryptionType is a number of Kerberos' registry.
type encryptionType int32

// encryptionTypes has the types that clients and keytabs may use. keySize is 0 for those that this
// package refuses: they are broken, or use tokens of an older form.
var encryptionTypes = map[encryptionType]struct {
	name    string
	keySize int
}{
	1:  {"des-cbc-crc", 0},
	2:  {"des-cbc-md4", 0},
	3:  {"des-cbc-md5", 0},
	16: {"des3-cbc-sha1", 0},
	17: {"aes128-cts-hmac-sha1-96", 16},
	18: {"aes256-cts-hmac-sha1-96", 32},
	19: {"aes128-cts-hmac-sha256-128", 16},
	20: {"aes256-cts-hmac-sha384-192", 32},
	23: {"arcfour-hmac (RC4)", 0},
	24: {"arcfour-hmac-exp", 0},
	25: {"camellia128-cts-cmac", 0},
	26: {"camellia256-cts-cmac", 0},
}

func (t encryptionType) String() string {
	if known, ok := encryptionTypes[t]; ok {
		return known.name
	}
	return fmt.Sprintf("encryption type %d", int32(t))
}

func (t encryptionType) supported() bool { return encryptionTypes[t].keySize > 0 }

// checkKey returns an error if the key cannot be used.
func checkKey(key types.EncryptionKey) error {
	t := encryptionType(key.KeyType)
	if !t.supported() {
		return fmt.Errorf("uses %v, which is not supported: allow AES (aes256-cts) in the "+
			"client's krb5.conf and for the principals in the KDC", t)
	}
	if size := encryptionTypes[t].keySize; len(key.KeyValue) != size {
		return fmt.Errorf("has a key of %d bytes for %v, expected %d", len(key.KeyValue), t, size)
	}
	return nil
}

// minCiphertext is the length of the random prefix and the longest checksum. gokrb5 does not check
// the length.
const minCiphertext = 16 + 24

var errDecrypt = errors.New("cannot be decrypted")

// decrypt decrypts and authenticates data. The key must have passed checkKey.
func decrypt(data types.EncryptedData, key types.EncryptionKey, usage uint32) ([]byte, error) {
	if data.EType != key.KeyType || len(data.Cipher) < minCiphertext {
		return nil, errDecrypt
	}
	plain, err := crypto.DecryptEncPart(data, key, usage)
	if err != nil {
		return nil, errDecrypt
	}
	return plain, nil
}
