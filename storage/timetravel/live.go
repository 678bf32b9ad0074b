package timetravel

import (
	"os"
	"strings"

	"zebu/proto"
	"zebu/storage"
)

// Live has the limits under which a server reads its own directory. The zero value has none.
type Live struct {
	// Committed is the last transaction to read.
	Committed proto.Zxid
	// Pace is called for each transaction and each node of a snapshot. It may wait. An error ends
	// the reading.
	Pace func() error
	// Subtree is the znode for which states are needed. They lack most other znodes, so that the
	// server does not need the memory for a second tree.
	Subtree string
	// MaxBytes makes the loading of a larger state fail with [ErrTooLarge].
	MaxBytes int

	only map[string]bool // if set, the needed znodes, instead of Subtree
}

// OpenLive opens the directories of this process's server.
func OpenLive(dir, logDir string, l Live) (Source, error) {
	d, err := openDataDir(dir, logDir)
	if err != nil {
		return nil, err
	}
	d.live, d.lacksTempDir = l, !hasTempDir()
	return d, nil
}

// hasTempDir reports whether there is a place for a copy of the etcd keys. Containers may lack it.
func hasTempDir() bool {
	dir, err := os.MkdirTemp("", "zebu-")
	return err == nil && os.Remove(dir) == nil
}

func (l *Live) pace() error {
	if l.Pace == nil {
		return nil
	}
	return l.Pace()
}

// needs reports whether a state needs a znode: the subtree, and the znodes above it.
func (l *Live) needs(path string) bool {
	if l.only != nil {
		return l.only[path]
	}
	root := strings.TrimSuffix(l.Subtree, "/") // in a snapshot, the path of / is ""
	return isAtOrBelow(path, root) || isAtOrBelow(root, path)
}

// trim returns the body of a transaction without the data of new znodes that are not needed. Even
// as garbage, copies of that data would grow the server's heap.
func (l *Live) trim(op proto.OpCode, body []byte) []byte {
	d := proto.NewDecoder(body)
	switch op {
	case proto.OpMulti:
		var multi proto.MultiTxn
		multi.Decode(&d)
		for i, sub := range multi.Txns {
			multi.Txns[i].Data = l.trim(sub.Type, sub.Data)
		}
		if d.Err() == nil {
			return multi.Append(nil)
		}
	case proto.OpCreate, proto.OpCreate2, proto.OpCreateContainer, proto.OpCreateTTL:
		path, data := d.Buf(), d.Buf()
		if d.Err() == nil && len(data) > 0 && !l.needs(string(path)) {
			head := proto.AppendBuf(proto.AppendBuf(nil, path), nil)
			return append(head, body[len(body)-d.Remaining():]...)
		}
	}
	return body
}

func isAtOrBelow(path, root string) bool {
	rest, ok := strings.CutPrefix(path, root)
	return ok && (rest == "" || rest[0] == '/')
}

// readSnapshot is [file.readSnapshot] at the pace of d.
func (d *dataDir) readSnapshot(f file, b storage.Builder) (proto.Zxid, error) {
	return f.readSnapshot(pacedBuilder{b, &d.live})
}

type pacedBuilder struct {
	storage.Builder
	live *Live
}

func (b pacedBuilder) AddNode(path string, data []byte, acl int64, st *proto.StatPersisted) error {
	if err := b.live.pace(); err != nil {
		return err
	}
	return b.Builder.AddNode(path, data, acl, st)
}
