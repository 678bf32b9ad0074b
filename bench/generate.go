package main

import (
	"math/rand/v2"
	"sync/atomic"

	"zebu/proto"
)

// The nodes of the generator have paths such as /bench/d00001/n00001234. Each directory has perDir
// nodes. Nodes are numbered across directories.
const (
	root        = "/bench"
	perDir      = 1000
	dirDigits   = 5
	nodeDigits  = 8
	dirPathLen  = len(root) + 2 + dirDigits
	nodePathLen = dirPathLen + 2 + nodeDigits
)

var (
	openACL      = []proto.ACL{{Perms: proto.PermAll, ID: proto.ID{Scheme: "world", ID: "anyone"}}}
	openACLBytes = appendACL(nil, openACL)
)

func appendACL(b []byte, acl []proto.ACL) []byte {
	b = proto.AppendInt32(b, int32(len(acl)))
	for i := range acl {
		b = acl[i].Append(b)
	}
	return b
}

func appendDigits(b []byte, v, digits int) []byte {
	for range digits {
		b = append(b, '0')
	}
	for i := len(b) - 1; v > 0 && digits > 0; i-- {
		b[i] = byte('0' + v%10)
		v /= 10
		digits--
	}
	return b
}

// appendDirPath appends the path of a directory, without the length of the Jute string.
func appendDirPath(b []byte, dir int) []byte {
	return appendDigits(append(append(b, root...), "/d"...), dir, dirDigits)
}

func appendNodePath(b []byte, key int) []byte {
	return appendDigits(append(appendDirPath(b, key/perDir), "/n"...), key, nodeDigits)
}

func appendDir(b []byte, dir int) []byte {
	return appendDirPath(proto.AppendInt32(b, int32(dirPathLen)), dir)
}

func appendNode(b []byte, key int) []byte {
	return appendNodePath(proto.AppendInt32(b, int32(nodePathLen)), key)
}

// space allocates directories. All connections to a server share it.
type space struct{ dirs atomic.Int64 }

func (s *space) takeDir() int { return int(s.dirs.Add(1) - 1) }

// ownership has the nodes that a connection has created. Only this connection deletes them, so that
// no delete fails because another connection was faster.
type ownership struct {
	created []int // numbers of the nodes, the newest last
	next    int   // number of the next node, if left > 0
	left    int   // number of nodes that still fit into the current directory
}

// source generates requests. next appends a request to c.out. It returns false if there are no
// more.
type source interface {
	next(c *conn) bool
}

// mixed generates random operations from a mix. Their nodes are chosen with equal probability.
type mixed struct {
	mix  Mix
	keys int // nodes 0 to keys-1 exist
	data []byte
	tree *space
	rng  *rand.PCG
}

func (m *mixed) next(c *conn) bool {
	switch m.mix.pick(m.rng) {
	case opGet:
		m.path(c, proto.OpGetData)
	case opExists:
		m.path(c, proto.OpExists)
	case opChildren:
		mark := c.begin(proto.OpGetChildren)
		c.out = appendDir(c.out, m.key()/perDir)
		c.out = proto.AppendBool(c.out, false)
		c.end(mark)
	case opSet:
		mark := c.begin(proto.OpSetData)
		c.out = appendNode(c.out, m.key())
		c.out = proto.AppendBuf(c.out, m.data)
		c.out = proto.AppendInt32(c.out, -1)
		c.end(mark)
	case opCreate:
		m.create(c)
	case opDelete:
		return m.remove(c)
	}
	return true
}

func (m *mixed) key() int { return int(m.rng.Uint64() % uint64(m.keys)) }

func (m *mixed) path(c *conn, op proto.OpCode) {
	mark := c.begin(op)
	c.out = appendNode(c.out, m.key())
	c.out = proto.AppendBool(c.out, false)
	c.end(mark)
}

// create creates the connection's next node. If the directory is full, it creates a new directory
// instead.
func (m *mixed) create(c *conn) {
	own := &c.ownership
	if own.left == 0 {
		dir := m.tree.takeDir()
		own.next, own.left = dir*perDir, perDir
		createDir(c, dir)
		return
	}
	createNode(c, own.next, m.data)
	own.created = append(own.created, own.next)
	own.next++
	own.left--
}

// remove deletes the newest node of the connection. If there is none, it creates one, provided that
// the mix contains creates.
func (m *mixed) remove(c *conn) bool {
	own := &c.ownership
	if len(own.created) == 0 {
		if m.mix.weight[opCreate] == 0 {
			return false
		}
		m.create(c)
		return true
	}
	mark := c.begin(proto.OpDelete)
	c.out = appendNode(c.out, own.created[len(own.created)-1])
	c.out = proto.AppendInt32(c.out, -1)
	c.end(mark)
	own.created = own.created[:len(own.created)-1]
	return true
}

func createDir(c *conn, dir int) {
	mark := c.begin(proto.OpCreate)
	c.out = appendDir(c.out, dir)
	endCreate(c, mark, nil)
}

func createNode(c *conn, key int, data []byte) {
	mark := c.begin(proto.OpCreate)
	c.out = appendNode(c.out, key)
	endCreate(c, mark, data)
}

func endCreate(c *conn, mark int, data []byte) {
	c.out = proto.AppendBuf(c.out, data)
	c.out = append(c.out, openACLBytes...)
	c.out = proto.AppendInt32(c.out, int32(proto.Persistent))
	c.end(mark)
}

// createSource creates the nodes 0 to keys-1. Each connection fills one directory after the other.
type createSource struct {
	keys      int
	data      []byte
	tree      *space
	key, stop int // remaining nodes of the current directory
}

func (s *createSource) next(c *conn) bool {
	if s.key < s.stop {
		createNode(c, s.key, s.data)
		s.key++
		return true
	}
	dir := s.tree.takeDir()
	if dir*perDir >= s.keys {
		return false
	}
	s.key, s.stop = dir*perDir, min((dir+1)*perDir, s.keys)
	createDir(c, dir)
	return true
}

// watcher sets exists watches on nodes that do not exist. Then the server's memory grows only by
// the watches, not by nodes.
type watcher struct{ key, stop int }

func (w *watcher) next(c *conn) bool {
	if w.key == w.stop {
		return false
	}
	mark := c.begin(proto.OpExists)
	c.out = appendNode(c.out, w.key)
	c.out = proto.AppendBool(c.out, true)
	c.end(mark)
	w.key++
	return true
}
