package server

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
	"zebu/replica"
)

// authenticator checks auth packets (docs/protocol/authentication.md#schemes).
type authenticator struct {
	cfg     *conf.Auth
	newHash func() hash.Hash // of the digest scheme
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
func (a authenticator) authenticate(scheme string, auth []byte, remote netip.Addr) (ids []proto.ID, code proto.ErrCode, closeConn bool) {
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
		if len(a.cfg.EnsembleNames) == 0 || len(auth) == 0 || slices.Contains(a.cfg.EnsembleNames, string(auth)) {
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

// maxIdentities is the largest number of identities of one connection. ZooKeeper has no limit, so a
// client could send passwords until the server has no memory left.
const maxIdentities = 1000

// auth handles an auth packet at once, before requests that are still in flight, as ZooKeeper does.
func (c *conn) auth(req *replica.Request) error {
	var p proto.AuthPacket
	d := proto.NewDecoder(req.Body)
	if p.Decode(&d); d.Err() != nil {
		return errClose
	}
	ids, code, closeConn := c.s.auth.authenticate(p.Scheme, p.Auth, c.remote.Addr())
	if p.Scheme == "x509" && len(c.certIDs) > 0 {
		ids, code = c.certIDs, proto.OK
	}
	if closeConn {
		c.s.metrics.EnsembleAuthFail.Inc()
		return errClose
	}
	if code == proto.OK && len(c.rc.IDs) >= maxIdentities {
		code = proto.ErrAuthFailed
	}
	if code != proto.OK {
		c.s.authFailed.Add(1)
		c.reply(req, code, nil)
		return errClose
	}
	c.addIDs(ids)
	c.reply(req, proto.OK, nil)
	return nil
}

// addIDs adds identities to those of the connection.
func (c *conn) addIDs(ids []proto.ID) {
	all := slices.Clone(c.rc.IDs)
	for _, id := range ids {
		if !slices.Contains(all, id) {
			all = append(all, id)
		}
		if slices.Contains(c.s.cfg.Auth.EnforceSchemes, id.Scheme) {
			c.authenticated = true
		}
	}
	c.s.state.RLock() // the loop reads IDs with the write lock held
	c.rc.IDs = all
	c.s.state.RUnlock()
}

// enforcesAuth reports whether clients must authenticate before they send other requests. They need
// not if the scheme ip is sufficient, because every connection has an identity of that scheme.
func enforcesAuth(cfg *conf.Auth) bool {
	return cfg.Enforce && !slices.Contains(cfg.EnforceSchemes, "ip")
}

// allowedWithoutAuth reports whether a request is allowed before the client has authenticated as
// enforce.auth requires.
func (c *conn) allowedWithoutAuth(op proto.OpCode) bool {
	return op == proto.OpAuth || op == proto.OpSASL || op == proto.OpCloseSession
}
