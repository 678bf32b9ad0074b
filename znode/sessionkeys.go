package znode

import (
	"slices"
	"strings"

	"zebu/proto"
)

// The keys of session passwords are two hidden entries at the end of the ACL of /zookeeper/config
// (docs/protocol/sessions.md#secret-passwords). No client can delete that node, and every version
// of ZooKeeper and zebu replicates and stores its ACL. The entries grant nothing.
//
// The first has the keys in a digest id, which older servers mask. The second has the scheme super,
// which no server accepts from a client. So a client cannot plant keys under an older leader.

// OpSessionKeys is the type of the server's own request whose body replaces the keys. It appears in
// no packet or file.
const OpSessionKeys proto.OpCode = -1000

const sessionKeysPrefix = "sessions:"

var sessionKeysEnd = proto.ACL{ID: proto.ID{Scheme: "super", ID: "sessions"}}

// WithoutSessionKeys returns the visible entries of an ACL from a snapshot or a transaction.
func WithoutSessionKeys(acl []proto.ACL) []proto.ACL {
	if n := len(acl) - 2; n >= 0 && acl[n+1] == sessionKeysEnd {
		return acl[:n:n]
	}
	return acl
}

// SessionKeys returns the encoded keys of session passwords, or "". They are secret.
func (t *Tree) SessionKeys() string {
	acl := t.acls.entries[t.Lookup(proto.ConfigPath).acl].list
	if n := len(WithoutSessionKeys(acl)); n < len(acl) {
		return strings.TrimPrefix(acl[n].ID.ID, sessionKeysPrefix)
	}
	return ""
}

// SessionKeys is [Tree.SessionKeys] after the outstanding transactions.
func (p *Planner) SessionKeys() string { return p.sessionKeys }

// planSessionKeys plans a setACL that changes neither the visible entries nor their version.
func (p *Planner) planSessionKeys(
	dst []byte, d *proto.Decoder,
) ([]byte, proto.OpCode, proto.ErrCode) {
	if !p.req.isOwn() {
		return dst, OpSessionKeys, proto.ErrUnimplemented
	}
	p.sessionKeys = string(d.Rest())
	var node state
	p.o.readState(proto.ConfigPath, &node)
	acl := p.storedACL(proto.ConfigPath, node.acl)
	t := proto.SetACLTxn{Path: proto.ConfigPath, ACL: acl, Version: node.aversion}
	return t.Append(dst), proto.OpSetACL, proto.OK
}

// storedACL returns the ACL to store for a node with the given visible entries.
func (p *Planner) storedACL(path string, visible []proto.ACL) []proto.ACL {
	if path != proto.ConfigPath || p.sessionKeys == "" {
		return visible
	}
	keys := proto.ACL{ID: proto.ID{Scheme: "digest", ID: sessionKeysPrefix + p.sessionKeys}}
	return append(slices.Clip(visible), keys, sessionKeysEnd)
}
