package audit

import (
	"crypto"
	_ "crypto/md5" // these register digestHashes
	_ "crypto/sha1"
	_ "crypto/sha256"
	_ "crypto/sha3"
	_ "crypto/sha512"
	"encoding/base64"
	"slices"
	"strings"

	"zebu/proto"
)

// unnamed stands for the user of a digest credential without a colon.
const unnamed = "<unnamed>"

// digestHashes are the algorithms that a server can use for the scheme digest.
var digestHashes = []crypto.Hash{
	crypto.SHA1, crypto.MD5, crypto.SHA224, crypto.SHA256, crypto.SHA384, crypto.SHA512,
	crypto.SHA512_224, crypto.SHA512_256,
	crypto.SHA3_224, crypto.SHA3_256, crypto.SHA3_384, crypto.SHA3_512,
}

// UserName returns the name of an identity, without any secret. If a digest credential has no
// colon, all of it is both the name and the password, so the name is hidden.
func UserName(id proto.ID) string {
	if id.Scheme != "digest" {
		return id.ID
	}
	name, digest, hasColon := strings.Cut(id.ID, ":")
	isHashOfName := func(algorithm crypto.Hash) bool {
		if base64.StdEncoding.EncodedLen(algorithm.Size()) != len(digest) {
			return false
		}
		h := algorithm.New()
		h.Write([]byte(name))
		return base64.StdEncoding.EncodeToString(h.Sum(nil)) == digest
	}
	if !hasColon || slices.ContainsFunc(digestHashes, isHashOfName) {
		return unnamed
	}
	return name
}
