package conf

import (
	"cmp"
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

// SuperDigestProblem says why no password can match SuperDigest, and how to correct that. It
// returns "" if the setting is valid or absent. The text omits the value, which may be a password.
func (a *Auth) SuperDigestProblem() string {
	encoded, isSuper := strings.CutPrefix(a.SuperDigest, "super:")
	sum, err := base64.StdEncoding.Strict().DecodeString(encoded)
	switch {
	case a.SuperDigest == "":
		return ""
	case !isSuper:
		return `does not start with "super:", so no user can match it. ` + a.SuperDigestAdvice()
	case err != nil || len(sum) != a.newHash().Size():
		return "is not a hash, so no password can match it. " + a.SuperDigestAdvice()
	}
	return ""
}

// SuperDigestAdvice says how to make a value for SuperDigest.
func (a *Auth) SuperDigestAdvice() string {
	algorithm := strings.NewReplacer("sha-", "sha", "/", "-").Replace(strings.ToLower(a.DigestAlg))
	return "Set it to super:HASH, where HASH is the output of: printf %s 'super:PASSWORD' | " +
		"openssl dgst -" + cmp.Or(algorithm, "sha1") + " -binary | openssl base64 -A"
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
