package znode

import (
	"slices"
	"strings"

	"zebu/proto"
)

// Permits reports whether a connection with the identities ids has permission perm under acl
// (docs/protocol/authentication.md#permissions). If perm has several bits, one of them is enough.
func (t *Tree) Permits(acl []proto.ACL, perm int32, ids []proto.ID) bool {
	if t.opts.SkipACL || len(acl) == 0 {
		return true
	}
	for i := range ids {
		if ids[i].Scheme == "super" {
			return true
		}
	}
	for i := range acl {
		if acl[i].Perms&perm != 0 && t.matches(&acl[i].ID, ids) {
			return true
		}
	}
	return false
}

// matches reports whether the identity in an ACL entry matches one of ids
// (docs/protocol/authentication.md#schemes).
func (t *Tree) matches(id *proto.ID, ids []proto.ID) bool {
	if *id == worldAnyone {
		return true
	}
	for i := range ids {
		if ids[i].Scheme != id.Scheme {
			continue
		}
		client := ids[i].ID
		ok := false
		switch id.Scheme {
		case "digest":
			ok = !t.opts.NoDigestACL && client == id.ID
		case "ip":
			ok = matchIP(client, id.ID)
		case "sasl":
			anyUser := t.opts.LetAnySASLUser != "" && id.ID == t.opts.LetAnySASLUser
			ok = t.opts.SASL && (client == id.ID || client == "super" || anyUser)
		case "x509":
			isSuper := t.opts.X509SuperUser != "" && client == t.opts.X509SuperUser
			ok = t.opts.X509 && (client == id.ID || isSuper)
		}
		if ok {
			return true
		}
	}
	return false
}

var worldAnyone = proto.ID{Scheme: "world", ID: "anyone"}

// FixupACL appends to dst the list that the acl of a request means for a connection with the
// identities ids (docs/protocol/authentication.md#acls). It returns ErrInvalidACL if acl is not
// valid. Strings in the result alias those of acl and ids.
func (t *Tree) FixupACL(dst, acl []proto.ACL, ids []proto.ID) ([]proto.ACL, proto.ErrCode) {
	if len(acl) == 0 {
		return dst, proto.ErrInvalidACL
	}
	var seen map[proto.ACL]struct{} // for long lists, which would need too many comparisons
	if len(acl) > 32 {
		seen = make(map[proto.ACL]struct{}, len(acl))
	}
	for i, a := range acl {
		if seen != nil {
			if _, dup := seen[a]; dup {
				continue
			}
			seen[a] = struct{}{}
		} else if slices.Contains(acl[:i], a) {
			continue
		}
		switch {
		case a.ID == worldAnyone:
			dst = append(dst, a)
		case a.ID.Scheme == "auth":
			n := len(dst)
			for _, id := range ids {
				if t.authenticated(id.Scheme) {
					dst = append(dst, proto.ACL{Perms: a.Perms, ID: id})
				}
			}
			if len(dst) == n {
				return dst, proto.ErrInvalidACL
			}
		case t.validID(a.ID):
			dst = append(dst, a)
		default:
			return dst, proto.ErrInvalidACL
		}
	}
	return dst, proto.OK
}

// authenticated reports whether scheme proves the identity of a client. An ACL of scheme "auth"
// stands for these identities.
func (t *Tree) authenticated(scheme string) bool {
	switch scheme {
	case "digest":
		return !t.opts.NoDigestACL
	case "sasl":
		return t.opts.SASL
	case "x509":
		return t.opts.X509
	}
	return false
}

// validID reports whether id is valid in an ACL.
func (t *Tree) validID(id proto.ID) bool {
	switch id.Scheme {
	case "ip":
		return validIP(id.ID)
	case "digest":
		return !t.opts.NoDigestACL && validDigest(id.ID)
	case "sasl":
		return t.opts.SASL && validKerberos(id.ID)
	case "x509":
		return t.opts.X509 && validDN(id.ID)
	}
	return false
}

// validDigest reports whether id has exactly two parts separated by a colon. Empty parts at the end
// do not count.
func validDigest(id string) bool {
	id = strings.TrimRight(id, ":")
	return strings.Count(id, ":") == 1
}

// validKerberos reports whether id is a plain name or a Kerberos principal: service[/host]@realm.
func validKerberos(id string) bool {
	client, realm, ok := strings.Cut(id, "@")
	if !ok {
		return true
	}
	return !strings.ContainsAny(realm, "/@") && strings.Count(client, "/") <= 1
}

// MaskACL appends acl to dst and masks the secrets of digest ids. getACL returns this list to
// clients without ADMIN permission (docs/protocol/client.md#reads).
func MaskACL(dst, acl []proto.ACL) []proto.ACL {
	for _, a := range acl {
		if user, _, ok := strings.Cut(a.ID.ID, ":"); ok && a.ID.Scheme == "digest" {
			a.ID.ID = user + ":x"
		}
		dst = append(dst, a)
	}
	return dst
}
