package znode

import "zebu/proto"

// Origin returns the zxid of the state with which a recovery or an import has begun this history.
// It is 0 if the history began empty.
//
// The origin is the czxid of /zookeeper/config. No client can change that, the digest does not
// cover it, and every version of ZooKeeper and zebu keeps it in snapshots.
func (t *Tree) Origin() proto.Zxid { return t.Lookup(configPath).czxid }

// SetOrigin sets the result of [Tree.Origin].
func (t *Tree) SetOrigin(z proto.Zxid) { t.writable(t.resolve(configPath)).czxid = z }
