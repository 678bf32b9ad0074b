package znode

import (
	"unsafe"

	"zebu/proto"
)

// meta is a node's metadata, as snapshots store it (docs/protocol/client.md#stat). The digest
// covers it. cversion counts only the creations of children, and owner is the raw ephemeral owner.
type meta struct {
	czxid, mzxid, pzxid         proto.Zxid
	ctime, mtime                proto.Millis
	owner                       proto.SessionID
	version, cversion, aversion int32
	prefix                      uint32 // CRC-32 of path and data; the digest continues from it
}

// childCreated updates the parent of a child that transaction z created. pcv is the parent's new
// cversion from the transaction. If the parent already has it, the transaction is being replayed
// and changes nothing (docs/protocol/client.md#stat). pcv is -1 if the transaction has an old
// format without it.
func (m *meta) childCreated(pcv int32, z proto.Zxid) {
	if pcv == -1 {
		pcv = m.cversion + 1
	}
	if pcv > m.cversion {
		m.cversion = pcv
		m.pzxid = z
	}
}

// childDeleted updates the parent of a child that transaction z deleted.
func (m *meta) childDeleted(z proto.Zxid) { m.pzxid = max(m.pzxid, z) }

func (m *meta) created(z proto.Zxid, now proto.Millis, owner proto.SessionID) {
	*m = meta{czxid: z, mzxid: z, pzxid: z, ctime: now, mtime: now, owner: owner}
}

// dataSet updates the metadata after a change of the data.
func (m *meta) dataSet(z proto.Zxid, now proto.Millis, version int32) {
	m.mzxid, m.mtime, m.version = z, now, version
}

// Flags in Node.flagsLen. The lower bits are the length of the name.
const (
	flagNull   = 1 << 31 // the data is null, not empty
	flagSystem = 1 << 30 // below /zookeeper, so not in the digest
	lenMask    = flagSystem - 1
)

// Node is one znode. A pointer to a Node is valid until the next change of the tree. The children
// of a node form a doubly linked list, in which prev of the first child is the last child.
type Node struct {
	payload string // name and data in one allocation
	meta
	// Node numbers, 0 for none. In a free node, next is the next free node.
	parent, firstChild, next, prev uint32
	numChildren                    uint32
	acl                            uint32 // index in Tree.acls
	flagsLen                       uint32
	digest                         uint32 // 0 with flagSystem
}

func stringBytes(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }

// makePayload joins name and data. It returns the length of the name with flagNull set if data is
// nil.
func makePayload(name string, data []byte) (string, uint32) {
	b := make([]byte, len(name)+len(data))
	copy(b[copy(b, name):], data)
	l := uint32(len(name))
	if data == nil {
		l |= flagNull
	}
	return unsafe.String(unsafe.SliceData(b), len(b)), l
}

// Name returns the last component of the node's path, "" for the root.
func (n *Node) Name() string { return n.payload[:n.flagsLen&lenMask] }

// Data returns the node's data, or nil if it is null. The caller must not modify it.
func (n *Node) Data() []byte {
	if n.flagsLen&flagNull != 0 {
		return nil
	}
	if d := n.payload[n.flagsLen&lenMask:]; d != "" {
		return stringBytes(d)
	}
	return []byte{}
}

func (n *Node) dataLen() int { return len(n.payload) - int(n.flagsLen&lenMask) }

func (n *Node) isSystem() bool { return n.flagsLen&flagSystem != 0 }

// Czxid returns the zxid of the transaction that created the node.
func (n *Node) Czxid() proto.Zxid { return n.czxid }

// Mzxid returns the zxid of the transaction that last changed the node's data.
func (n *Node) Mzxid() proto.Zxid { return n.mzxid }

// Pzxid returns the zxid of the transaction that last created or deleted a child.
func (n *Node) Pzxid() proto.Zxid { return n.pzxid }

// Owner returns the raw ephemeral owner (docs/protocol/client.md#node-types).
func (n *Node) Owner() proto.SessionID { return n.owner }

// NumChildren returns the number of the node's children.
func (n *Node) NumChildren() int { return int(n.numChildren) }

func (n *Node) persisted(st *proto.StatPersisted) {
	*st = proto.StatPersisted{
		Czxid:          n.czxid,
		Mzxid:          n.mzxid,
		Ctime:          n.ctime,
		Mtime:          n.mtime,
		Version:        n.version,
		Cversion:       n.cversion,
		Aversion:       n.aversion,
		EphemeralOwner: n.owner,
		Pzxid:          n.pzxid,
	}
}
