package clients

import (
	"crypto/subtle"
	"net/netip"
	"slices"

	"zebu/conf"
	"zebu/proto"
)

// authenticator checks auth packets (docs/protocol/authentication.md#schemes).
type authenticator struct{ cfg *conf.Auth }

func newAuthenticator(cfg *conf.Auth) authenticator { return authenticator{cfg} }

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
		digest := a.cfg.DigestID(string(auth))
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

// certIDs returns the identities of a client whose certificate has this subject.
func (a authenticator) certIDs(name string) []proto.ID {
	ids := []proto.ID{{Scheme: "x509", ID: name}}
	// The subject is empty if a certificate has only alternative names.
	if name != "" && name == a.cfg.X509SuperUser {
		ids = slices.Insert(ids, 0, proto.ID{Scheme: "super"})
	}
	return ids
}
