package znode

import "zebu/proto"

// Origin returns the zxid of the state with which a recovery or an import has begun this history.
// It is 0 if the history began empty.
//
// The origin is the czxid of /zookeeper/config. No client can change that, the digest does not
// cover it, and every version of ZooKeeper and zebu keeps it in snapshots.
func (t *Tree) Origin() proto.Zxid { return t.Lookup(proto.ConfigPath).czxid }

// SetOrigin sets the result of [Tree.Origin]. The new history has no basis.
func (t *Tree) SetOrigin(z proto.Zxid) {
	config := t.writable(t.resolve(proto.ConfigPath))
	config.czxid, config.ctime = z, 0
}

// The ctime of /zookeeper/config has one of these values if the history has a basis.
const (
	wholeBasis proto.Millis = iota + 1
	basisWithLostKeys
)

// Basis returns the state of an earlier history from which 'zebu recover --accept-loss' has made
// this one. ok is false if it has begun in any other way.
//
// Like the origin, the basis is in fields of built-in nodes that never change: the ctime of
// /zookeeper/config, and the czxid and the ctime of /zookeeper/quota.
func (t *Tree) Basis() (basis proto.Position, ok bool) {
	kind, quota := t.Lookup(proto.ConfigPath).ctime, t.Lookup(proto.QuotaPath)
	if t.Origin() == 0 || quota == nil || (kind != wholeBasis && kind != basisWithLostKeys) {
		return basis, false
	}
	basis.Origin, basis.Zxid = proto.Zxid(quota.ctime), quota.czxid
	basis.LostKeys = kind == basisWithLostKeys
	return basis, true
}

// SetBasis sets the result of [Tree.Basis]. It must follow [Tree.SetOrigin].
func (t *Tree) SetBasis(basis proto.Position) {
	kind := wholeBasis
	if basis.LostKeys {
		kind = basisWithLostKeys
	}
	t.writable(t.resolve(proto.ConfigPath)).ctime = kind
	quota := t.writable(t.resolve(proto.QuotaPath))
	quota.czxid, quota.ctime = basis.Zxid, proto.Millis(basis.Origin)
}
