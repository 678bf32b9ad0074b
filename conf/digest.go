package conf

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"encoding/base64"
	"hash"
	"strings"
)

// DigestID returns the id of scheme digest for "user:password". It consists of the user name and
// the base64 form of the hash of userPassword.
func (a *Auth) DigestID(userPassword string) string {
	user, _, _ := strings.Cut(userPassword, ":")
	h := a.newHash()
	h.Write([]byte(userPassword))
	return user + ":" + base64.StdEncoding.EncodeToString(h.Sum(nil))
}

func (a *Auth) newHash() hash.Hash {
	switch strings.ToUpper(a.DigestAlg) {
	case "MD5":
		return md5.New()
	case "SHA-224":
		return sha256.New224()
	case "SHA-256":
		return sha256.New()
	case "SHA-384":
		return sha512.New384()
	case "SHA-512":
		return sha512.New()
	case "SHA-512/224":
		return sha512.New512_224()
	case "SHA-512/256":
		return sha512.New512_256()
	case "SHA3-224":
		return sha3.New224()
	case "SHA3-256":
		return sha3.New256()
	case "SHA3-384":
		return sha3.New384()
	case "SHA3-512":
		return sha3.New512()
	}
	return sha1.New()
}
