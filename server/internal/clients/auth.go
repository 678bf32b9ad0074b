package clients

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"hash"
	"net/netip"
	"slices"
	"strings"

	"zebu/conf"
	"zebu/proto"
)

// authenticator checks auth packets (docs/protocol/authentication.md#schemes).
type authenticator struct {
	cfg     *conf.Auth
	newHash func() hash.Hash // is used by the digest scheme
}

func newAuthenticator(cfg *conf.Auth) authenticator {
	a := authenticator{cfg: cfg, newHash: sha1.New}
	switch strings.ToUpper(cfg.DigestAlg) {
	case "MD5":
		a.newHash = md5.New
	case "SHA-224":
		a.newHash = sha256.New224
	case "SHA-256":
		a.newHash = sha256.New
	case "SHA-384":
		a.newHash = sha512.New384
	case "SHA-512":
		a.newHash = sha512.New
	case "SHA-512/224":
		a.newHash = sha512.New512_224
	case "SHA-512/256":
		a.newHash = sha512.New512_256
	case "SHA3-224":
		a.newHash = func() hash.Hash { return sha3.New224() }
	case "SHA3-256":
		a.newHash = func() hash.Hash { return sha3.New256() }
	case "SHA3-384":
		a.newHash = func() hash.Hash { return sha3.New384() }
	case "SHA3-512":
		a.newHash = func() hash.Hash { return sha3.New512() }
	}
	return a
}

// authenticate returns the identities that a client proves with the data of an auth packet. The
// code is OK or ErrAuthFailed. If closeConn is true, the connection must be closed without an
// answer, as ZooKeeper does.
func (a authenticator) authenticate(
	scheme string, auth []byte, remote netip.Addr,
) (ids []proto.ID, code proto.ErrCode, closeConn bool) {
	switch scheme {
	case "digest":
		if !a.cfg.Digest {
			break
		}
		digest := a.digestOf(string(auth))
		ids = []proto.ID{{Scheme: "digest", ID: digest}}
		super := a.cfg.SuperDigest
		if super != "" && subtle.ConstantTimeCompare([]byte(super), []byte(digest)) == 1 {
			ids = append([]proto.ID{{Scheme: "super"}}, ids...)
		}
		return ids, proto.OK, false
	case "ip":
		return []proto.ID{{Scheme: "ip", ID: remote.WithZone("").String()}}, proto.OK, false
	case "ensemble":
		if !slices.Contains(a.cfg.Schemes, scheme) {
			break
		}
		names := a.cfg.EnsembleNames
		if len(names) == 0 || len(auth) == 0 || slices.Contains(names, string(auth)) {
			return nil, proto.OK, false
		}
		return nil, proto.ErrAuthFailed, true
	}
	return nil, proto.ErrAuthFailed, false
}

// digestOf returns the id of scheme digest for "user:password". It consists of the user name and
// the base64 form of the hash of userPassword.
func (a authenticator) digestOf(userPassword string) string {
	user, _, _ := strings.Cut(userPassword, ":")
	h := a.newHash()
	h.Write([]byte(userPassword))
	return user + ":" + base64.StdEncoding.EncodeToString(h.Sum(nil))
}

// certIDs returns the identities of a client whose certificate has this subject.
func (a authenticator) certIDs(name string) []proto.ID {
	ids := []proto.ID{{Scheme: "x509", ID: name}}
	// The subject is empty if a certificate has only alternative names.
	if name != "" && name == a.cfg.X509SuperUser {
		ids = slices.Insert(ids, 0, proto.ID{Scheme: "super"})
	}
	return ids
}
